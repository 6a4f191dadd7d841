package command

import (
	"fmt"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/cluster/rendezvous"
	"github.com/metrixml/metrix/internal/storage/bucket"
)

func newDataPack() *cobra.Command {
	var reading dataset.Reading
	opt := dataset.PackOptions{Delivery: dataset.Delivery{Store: 256, Decoder: dataset.DecoderGo, ExifRotation: dataset.RotationAuto}}
	cmd := &cobra.Command{
		Use:   "pack DIR... PACK",
		Short: "Store a dataset in large files, for object stores and network disks",
		Long: `Checks every image of the dataset DIR and writes the original files to PACK, a folder or an s3:// URL.
To train on it, use --data PACK. The result is bitwise identical to that with --data DIR. The pack keeps the images
without a label, and the other columns of a table.

Several datasets become one pack, in which each keeps its own classes and splits. Each test set gets its own gallery and score.

The tasks of srun, a Slurm array, torchrun, mpirun or an Indexed Job share the work, and write the pack in parts. So does one task
for a large dataset. A repeated command keeps the finished parts. Tar and Parquet shards can be in a bucket.

With --side, --decoder or --exif-rotation, it writes a raw pack of decoded and resized pixels. That loads several times as
fast, but is about ten times as large. A recipe that does not set data.store and data.decoder takes the values of --side and
--decoder. So only --side 0 with the run's own decoder keeps the result.`,
		Args: cobra.MinimumNArgs(2),
	}
	f := cmd.Flags()
	f.IntVar(&opt.Store, "side", opt.Store, "raw pack: length of the shorter side in pixels; smaller images keep their size, and with 0 all do (recipe: data.store)")
	f.StringVar(&opt.Decoder, "decoder", opt.Decoder, "raw pack: decoder of JPEG files: go, or turbo for libjpeg-turbo, which gives the same pixels as Pillow (recipe: data.decoder)")
	f.StringVar(&opt.ExifRotation, "exif-rotation", opt.ExifRotation, "raw pack: apply the EXIF orientation: on, off or auto (recipe: data.exif_rotation)")
	readingFlags(f, &reading)
	f.Func("threads", "`number` of images decoded in parallel, at most 1024 (default: number of cores)", cli.Threads(&opt.Threads, 0))
	f.BoolVar(&opt.SkipBroken, "skip-broken", false, "leave out missing and corrupt images, and go on")
	var namespace string
	namespaceFlag(cmd, &namespace)
	cmd.RunE = cli.Interruptible(func(cmd *cobra.Command, args []string) error {
		stop, err := reachSmallStore(cmd, namespace, args...)
		if err != nil {
			return err
		}
		defer stop()
		// Without a flag for a raw pack, the pack holds the original files.
		opt.Encoded = !slices.ContainsFunc([]string{"side", "decoder", "exif-rotation"}, f.Changed)
		task := rendezvous.Task(os.Getenv)
		opt.Task, opt.Tasks = task.Rank, task.Count
		return runDataPack(cmd, args[:len(args)-1], args[len(args)-1], reading, opt)
	})
	return cmd
}

// runDataPack writes the datasets from into the pack to, or this task's parts of it, and says how to use the pack.
func runDataPack(cmd *cobra.Command, from []string, to string, reading dataset.Reading, opt dataset.PackOptions) error {
	if err := opt.Validate(); err != nil {
		return cli.Usage(err)
	}
	view := newPrinter(cmd, true)
	opt.Progress = (&counter{view: view, what: "images packed"}).Count
	opt.Note = func(text string) { view.events().Detailf("%s", text) }
	trainable, err := reading.Pack(watching(cmd), to, from, opt)
	if err != nil {
		return cli.Usage(withPackAdvice(err, from))
	}
	effect := fmt.Sprintf("this sets data.store: %d and data.decoder: %s", opt.Store, opt.Decoder)
	if opt.Encoded {
		effect = "it holds the original files"
	}
	use := "train on it with --data " + quote(to)
	if !trainable {
		use = "give it to metrix embed in place of " + quote(from[0])
	}
	fmt.Fprintf(cmd.OutOrStdout(), "%s is ready; %s (%s)\n", to, use, effect)
	return nil
}

// withPackAdvice adds a remedy to an error about missing or corrupt images in the datasets from. It leaves any other error as it is.
func withPackAdvice(err error, from []string) error {
	if !dataset.Unusable(err) {
		return err
	}
	if len(from) == 1 && bucket.Is(from[0]) {
		return fmt.Errorf("%w; repeat the command with --skip-broken to leave such images out, which reads no shard again", err)
	}
	return fmt.Errorf("%w; fix the dataset: `metrix data verify` lists all such files, and --skip-broken leaves them out", err)
}
