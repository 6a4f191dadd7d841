package app

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/cli"
)

func newDataPack() *cobra.Command {
	var reading dataset.Reading
	opt := dataset.PackOptions{Delivery: dataset.Delivery{Store: 256, Decoder: dataset.DecoderGo, ExifRotation: dataset.RotationAuto}}
	cmd := &cobra.Command{
		Use:   "pack DIR PACK",
		Short: "Decode and resize every image once, and store the pixels for training",
		Long: `Decodes every image of the dataset DIR, resizes it and writes the pixels to the folder PACK. To
train on it, use --data PACK. A recipe that does not set data.store and data.decoder takes the values of --side and
--decoder. With those, the result is bitwise identical to that with --data DIR, and images load about ten times as fast.`,
		Args: cobra.ExactArgs(2),
	}
	f := cmd.Flags()
	f.IntVar(&opt.Store, "side", opt.Store, "length of the shorter side in pixels; smaller images keep their size, and with 0 all do (recipe: data.store)")
	f.StringVar(&opt.Decoder, "decoder", opt.Decoder, "decoder of JPEG files: go, or turbo for libjpeg-turbo, which gives the same pixels as Pillow (recipe: data.decoder)")
	f.StringVar(&opt.ExifRotation, "exif-rotation", opt.ExifRotation, "apply the EXIF orientation: on, off or auto (recipe: data.exif_rotation)")
	readingFlags(f, &reading)
	f.IntVar(&opt.Threads, "threads", 0, "number of images decoded in parallel (default: number of cores)")
	var namespace string
	namespaceFlag(cmd, &namespace)
	cmd.RunE = cli.Interruptible(func(cmd *cobra.Command, args []string) error {
		stop, err := reachSmallStore(cmd, namespace, args...)
		if err != nil {
			return err
		}
		defer stop()
		return runDataPack(cmd, args[0], args[1], reading, opt)
	})
	return cmd
}

func runDataPack(cmd *cobra.Command, from, to string, reading dataset.Reading, opt dataset.PackOptions) error {
	if err := opt.Validate(); err != nil {
		return cli.Usage(err)
	}
	set, err := reading.Open(from)
	if err != nil {
		return cli.Usage(err)
	}
	say := newPrinter(cmd, true)
	if text := set.LeftOut(); text != "" {
		say.line("%s", text)
	}
	warn(cmd, set.Faint())
	opt.Progress = (&counter{say: say, what: "images packed"}).Count
	if err := dataset.Pack(cmd.Context(), to, set, opt); err != nil {
		if dataset.Unusable(err) {
			err = fmt.Errorf("%w; fix the dataset: `metrix data verify` lists all such files", err)
		}
		return cli.Usage(err)
	}
	fmt.Fprintf(cmd.OutOrStdout(), "%s is ready; train on it with --data %s (this sets data.store: %d and data.decoder: %s)\n",
		to, quote(to), opt.Store, opt.Decoder)
	return nil
}
