package command

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/recipe"
)

// This file has metrix data and its subcommands synth, verify and info. They share these helpers:
//
//   - cli.Interruptible lets a signal cancel the command's context, and watching returns that context with progress on standard error.
//   - readingFlags adds --layout, --pattern and --label.
//   - show prints a report as JSON or as its own text, and quote writes an argument as a shell takes it.

// newData builds metrix data, which only groups its subcommands.
func newData() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "data",
		Short: "Generate, verify, list, pack and describe datasets",
		Long: `A dataset is a folder in the layout of a public benchmark or with one folder per class, or a table:

  sop      Stanford Online Products: Ebay_train.txt and Ebay_test.txt
  cub      CUB-200-2011: images.txt, image_class_labels.txt, images/; classes 1 to 100 train
  cars     Cars196: cars_annos.mat and car_ims/; classes 1 to 98 train
  inshop   In-Shop Clothes Retrieval: Eval/list_eval_partition.txt and Img/img/; queries and gallery
  market   Market-1501: bounding_box_train/, query/ and bounding_box_test/; identity and camera in file names
  omniglot images_background/ with the one-shot runs or images_evaluation/
  folder   one folder per class: all together, or in train/, val/ and test/, or query/ and gallery/
  nested   the same, but each folder that holds images is a class, such as animals/koala
  names    the same, but the class is in the file name, such as boots_3.jpg; --pattern says where
  pack     written by metrix data pack from any of the others
  table    a CSV, JSON Lines or Parquet file with the columns path and label, and optionally split, camera, super_class and a bounding box

Zip archives, tar archives, WebDataset shards and Hugging Face Parquet files are read in place: give the file, or the
folder of the download. The layout is detected. docs/reference/datasets.md says where to get the public datasets.`,
	}
	cmd.AddCommand(newDataSynth(), newDataVerify(), newDataInfo(), newDataTable(), newDataPack())
	return onlyCommands(cmd)
}

// onlyCommands sets up a command that only groups subcommands: it prints its help, and refuses unknown subcommands.
func onlyCommands(cmd *cobra.Command) *cobra.Command {
	cmd.SuggestionsMinimumDistance = 2 // A subcommand is suggested if it is within two edits of the unknown word.
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return cmd.Help()
		}
		advice := fmt.Sprintf("see '%s --help'", cmd.CommandPath())
		if names := cmd.SuggestionsFor(args[0]); len(names) > 0 {
			advice = fmt.Sprintf("did you mean %s?", strings.Join(names, " or "))
		}
		return cli.Usage(fmt.Errorf("unknown command %q for %q; %s", args[0], cmd.CommandPath(), advice))
	}
	return cmd
}

// newDataSynth builds metrix data synth.
func newDataSynth() *cobra.Command {
	cfg := dataset.SynthConfig{Classes: 120, Images: 8, Side: 64, Seed: 1}
	cmd := &cobra.Command{
		Use:   "synth DIR",
		Short: "Generate a synthetic dataset, in class folders or a benchmark's layout",
		Example: "  metrix data synth images\n" +
			"  metrix data synth cars-fixture --layout cars --classes 8 --images 6 --side 64",
		Args: cobra.ExactArgs(1),
		RunE: cli.Interruptible(func(cmd *cobra.Command, args []string) error {
			if err := dataset.Synth(watching(cmd), args[0], cfg); err != nil {
				return cli.Usage(err)
			}
			fmt.Fprintf(cmd.OutOrStdout(), "%s is ready; describe it with: metrix data info %s\n", args[0], quote(args[0]))
			return nil
		}),
	}
	flags := cmd.Flags()
	flags.IntVar(&cfg.Classes, "classes", cfg.Classes, "training classes")
	flags.IntVar(&cfg.TestClasses, "test-classes", 0, "test classes (default: as many as --classes)")
	flags.IntVar(&cfg.Images, "images", cfg.Images, "maximum number of images per class")
	flags.IntVar(&cfg.Side, "side", cfg.Side, "width and height in pixels")
	flags.Uint64Var(&cfg.Seed, "seed", cfg.Seed, "seed of the generated images")
	flags.StringVar(&cfg.Kind, "kind", dataset.SynthProducts, "what the images show: products or characters")
	flags.StringVar(&cfg.Layout, "layout", dataset.LayoutSOP, "layout of the files: folder, sop, cub, cars or inshop")
	return cmd
}

// newDataVerify builds metrix data verify; see verify.
func newDataVerify() *cobra.Command {
	var reading dataset.Reading
	var benchmark, tableFile string
	var asJSON bool
	cmd := &cobra.Command{
		Use: "verify DIR", SuggestFor: []string{"check", "validate", "test"},
		Short: "Read every image and report missing, corrupt and duplicate ones",
		Long: `Reads and decodes every image, with or without a label; in a pack, compares the checksums. With --as, also compares the
numbers of images and classes with the published ones. The exit code is 1 if the dataset cannot be used or differs
from the published one. With --out, writes a table of the images that can be used, with all their columns, for metrix train;
missing and corrupt files then leave the exit code at 0, since the table omits them.`,
		Example: "  metrix data verify CUB_200_2011 --as cub\n" +
			"  metrix data verify photos --out clean.csv",
		Args: cobra.ExactArgs(1),
	}
	readingFlags(cmd.Flags(), &reading)
	cmd.Flags().StringVar(&benchmark, "as", "", "compare with the published counts of sop, cub, cars, inshop or market")
	cmd.Flags().StringVar(&tableFile, "out", "", "table to write, `FILE.csv`, without missing and corrupt images")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print one JSON object")
	cmd.RunE = cli.Interruptible(func(cmd *cobra.Command, args []string) error {
		return verify(cmd, args[0], reading, benchmark, tableFile, asJSON)
	})
	return cmd
}

// verify is metrix data verify. benchmark (--as) names the dataset whose published counts are compared, and tableFile (--out) the
// table of usable images to write. Either may be empty. A dataset without labels is verified too, and is refused only at the end.
func verify(cmd *cobra.Command, dir string, reading dataset.Reading, benchmark, tableFile string, asJSON bool) error {
	if benchmark != "" {
		if _, err := dataset.PublishedCounts(benchmark); err != nil { // An unknown name is refused before any image is read.
			return cli.Usage(err)
		}
		if reading.Layout == dataset.LayoutAuto {
			reading.Layout = benchmark // A benchmark's name is also that of its layout.
		}
	}
	set, refusal, err := openEvenUnlabelled(cmd.Context(), reading, dir)
	if err != nil {
		return cli.Usage(err)
	}
	defer set.Close()
	report, err := dataset.Verify(watching(cmd), set, benchmark)
	if err != nil {
		return err
	}
	if err := show(cmd, asJSON, report); err != nil {
		return err
	}
	if tableFile != "" {
		if err := writeUsableTable(cmd, set, report, tableFile); err != nil {
			return cli.Usage(err)
		}
		// The written table omits broken images, so only a leak still fails: a benchmark that has classes in both splits.
		report.OK = !report.Leaks()
	}
	switch {
	case refusal != nil:
		return cli.Usage(refusal)
	case !report.OK:
		return fmt.Errorf("%s cannot be used for training; the report above says why", dir)
	case len(report.Differences) > 0:
		return fmt.Errorf("%s differs from the published %s; the report above lists the differences (%d)",
			dir, report.Published, len(report.Differences))
	}
	return nil
}

// openEvenUnlabelled opens a dataset for training or, if that fails, tries to open its images for embedding. It has three outcomes:
//
//   - A set alone: the dataset can be trained on, or it is a pack, which may be good only for embedding.
//   - A set and a refusal: the files have no labels, and refusal says why they cannot be trained on.
//   - An error alone: any other failure to open the dataset for training.
//
// The caller closes the set.
func openEvenUnlabelled(ctx context.Context, reading dataset.Reading, path string) (set *dataset.Set, refusal, err error) {
	set, trainingErr := reading.OpenContext(ctx, path)
	if trainingErr == nil {
		return set, nil, nil
	}
	if bucket.Is(path) { // Opening a bucket's tar or Parquet files would copy them, so only a pack is tried.
		reading.Layout = dataset.LayoutPack
	}
	set, err = reading.OpenImagesContext(ctx, path)
	switch {
	case err != nil:
		return nil, nil, trainingErr
	case set.Layout == dataset.LayoutPack:
		return set, nil, nil
	case hasNoLabels(set):
		return set, trainingErr, nil
	}
	// The files have labels, so the reason against training is a real fault of the dataset.
	return nil, nil, errors.Join(trainingErr, set.Close())
}

// hasNoLabels reports whether no image of a set has a label. Its only class then has an empty name. Pool joins the splits.
func hasNoLabels(set *dataset.Set) bool { return slices.Equal(set.Pool().Classes, []string{""}) }

// writeUsableTable writes a table of a set's images, without those that the report calls missing or unreadable. It refuses an existing
// file. Its closing hint goes to standard error (the true of newPrinter), since standard output may hold the report as JSON.
func writeUsableTable(cmd *cobra.Command, set *dataset.Set, report *dataset.Report, file string) error {
	err := writeNewTable(file, func() ([]byte, error) { return set.Table(report) })
	if err != nil {
		return err
	}
	if hasNoLabels(set) {
		newPrinter(cmd, true).events().Detailf("%s lists the images that can be embedded", file)
		return nil
	}
	args := quote(file)
	if dataset.IsBenchmark(set.Layout) {
		// By default, a benchmark's images are not rotated by their EXIF orientation, but a table's are. The hint keeps them as they were.
		args = "RECIPE --data " + args + " --set data.exif_rotation=off"
	}
	newPrinter(cmd, true).events().Detailf("%s lists the images that can be used: metrix train %s", file, args)
	return nil
}

// newDataInfo builds metrix data info.
func newDataInfo() *cobra.Command {
	var reading dataset.Reading
	var asJSON bool
	cmd := &cobra.Command{
		Use: "info DIR", SuggestFor: []string{"describe", "show", "list", "stats"},
		Short: "Describe a dataset: splits, classes, images per class",
		Args:  cobra.ExactArgs(1),
	}
	readingFlags(cmd.Flags(), &reading)
	cmd.Flags().BoolVar(&asJSON, "json", false, "print one JSON object")
	cmd.RunE = cli.Interruptible(func(cmd *cobra.Command, args []string) error {
		set, refusal, err := openEvenUnlabelled(cmd.Context(), reading, args[0])
		if err != nil {
			return cli.Usage(err)
		}
		defer set.Close()
		if refusal != nil {
			return cli.Usage(refusal)
		}
		info, err := dataset.Describe(watching(cmd), set)
		if err != nil {
			return err
		}
		return show(cmd, asJSON, dataInfo{info, describeDefaultSplit(set)})
	})
	return cmd
}

// dataInfo is what data info prints.
type dataInfo struct {
	*dataset.Info
	Protocol string `json:"protocol"` // what metrix train would test on, or why it would refuse
}

func (i dataInfo) String() string { return i.Info.String() + "metrix train " + i.Protocol + "\n" }

// describeDefaultSplit says how metrix train DIR would split the dataset, in words that follow "metrix train". A run may move a few
// images, if it finds duplicates in the files.
func describeDefaultSplit(set *dataset.Set) string {
	if len(set.Train.Images) == 0 || len(set.Test.Images) == 0 || slices.Contains(slices.Concat(set.Train.Classes, set.Test.Classes), "") {
		return "refuses it: it lacks labels or a split, so it can only be embedded"
	}
	if set.CheckDraw() != nil { // The dataset may have a test split that was not recognised.
		return "refuses it, since no test split can be drawn; --protocol all needs none"
	}
	plan, err := split.New(set, recipe.Default())
	if err != nil {
		return "refuses it: " + usertext.Line(err.Error())
	}
	return "tests on " + plan.String()
}
