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
	"github.com/metrixml/metrix/internal/devices"
	"github.com/metrixml/metrix/internal/embeddings/evalset"
	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/models/trained"
	"github.com/metrixml/metrix/internal/numeric/processors"
	"github.com/metrixml/metrix/retrieval"
)

// evalReport is what metrix eval prints for a model and a dataset.
type evalReport struct {
	Checkpoint string              `json:"checkpoint"`
	Step       int64               `json:"step"`
	Data       string              `json:"data"`
	Split      string              `json:"split"`
	Images     int                 `json:"images"`
	Classes    int                 `json:"classes"`
	Note       string              `json:"note,omitempty"` // remarks on how the images were chosen
	Geometry   *retrieval.Geometry `json:"geometry,omitempty"`
	scores                         // the metrics, and Gallery, which says in words what was searched

	notes     []event.Event // notes are the lines of Note.
	published bool          // The model is a pretrained one or an export, and so has no Step.
}

// evalOptions are the flags of metrix eval. The embedded encoding has the flags of all commands that embed images: engine, precision,
// fit, threads, devices and threshold.
type evalOptions struct {
	encoding
	checkpoint, data, split  string
	reading                  dataset.Reading // --layout, --pattern and --label
	embeddings, gallery      string          // files of stored embeddings
	index, predictions       string
	recall                   []int     // the K of Recall@K
	far                      []float64 // false accept rates (FAR) at which the true accept rate (TAR) is reported
	mAP, nmi, geometry, json bool
	rerank, calibrate        bool
	verbose                  bool

	facts [][2]string // keys and values that the method announce has passed to the Python package
}

// newEval builds the command metrix eval.
func newEval() *cobra.Command {
	var o evalOptions
	cmd := &cobra.Command{
		Use:   "eval CHECKPOINT DATA",
		Short: "Evaluate a checkpoint or stored embeddings: Recall@K, MAP@R, mAP, TAR at FAR, NMI",
		Long: `eval embeds images and computes retrieval metrics. Each image is a query against all others, or against the
gallery if the dataset has one (In-Shop). The search is exact, and ties go to the lower index. Images that are alone in
their class are not used as queries.

CHECKPOINT is a run's folder, or a pretrained model such as facebook/dinov2-small for a zero-shot evaluation. eval scores
the test split; if that has the training classes, the training images are the gallery. Without splits it scores the
images that the run held out, with the model from before the refit, or else all images. Images that the model was fitted
on are no queries, unless --split asks for them. Matches of the same camera or group, and identical files, are ignored.
docs/guides/search.md explains TAR, FAR and the threshold.

--index instead searches the labelled images of DATA in an index, as search and serve do. It prints the accuracy of the
predicted classes, and the errors at the model's threshold for "unknown". --calibrate also calibrates the threshold on
these queries, and stores it in the run's checkpoint, unless it would accept over two thirds of the impostors. With
--threshold, it stores that one.

--embeddings scores precomputed embeddings instead: a file of metrix embed, or a safetensors file with the tensors
"embeddings" (N x d, normalised if necessary) and "labels" (N integers). --gallery names a second such file to search
in, which must not contain the queries.`,
		Example: `  metrix eval runs/demo photos --recall 1,10,100,1000
  metrix eval runs/photos new-photos --index photos.npy --calibrate
  metrix eval --embeddings query.safetensors --gallery gallery.safetensors --json`,
		Args: cobra.MaximumNArgs(2),
		RunE: cli.Interruptible(func(cmd *cobra.Command, args []string) error {
			// The arguments stand for --checkpoint and --data. If the model is among them, it must come first: checkModelFirst refuses the
			// other order. takeArgs then sets the two flags from the arguments.
			if o.checkpoint == "" && o.embeddings == "" {
				if err := checkModelFirst(cmd, args); err != nil {
					return cli.Usage(err)
				}
			}
			if err := takeArgs(cmd, args, "checkpoint", "data"); err != nil {
				return cli.Usage(err)
			}
			return o.evaluateOnce(cmd) // It calls evaluate, in only one of a launcher's tasks.
		}),
	}
	f := cmd.Flags()
	f.StringVar(&o.checkpoint, "checkpoint", "", checkpointUsage)
	f.StringVar(&o.data, "data", "", "dataset, folder or table of images")
	f.StringVar(&o.embeddings, "embeddings", "", "file of embeddings to score, instead of a checkpoint and data")
	f.StringVar(&o.gallery, "gallery", "", "file of embeddings to search in (default: the file of --embeddings)")
	f.StringVar(&o.index, "index", "", "search the images in this file of metrix embed, and not among each other")
	f.BoolVar(&o.calibrate, "calibrate", false, "with --index, calibrate the threshold on the images and store it in the model")
	f.StringVar(&o.predictions, "predictions", "", "write every query with its label, predicted class, similarity and nearest image to this CSV `file`")
	o.thresholdFlag(f)
	f.StringVar(&o.split, "split", "", "images to evaluate: test, val, train or all; on a run's own data, as that run split it (default: test, or else all that the model was not fitted on)")
	readingFlags(f, &o.reading)
	f.Float64SliceVar(&o.far, "far", nil, "false accept `rates` at which to report the TAR (default: 0.001,0.01,0.1 if the model has a threshold)")
	f.Lookup("far").DefValue = "" // The help would otherwise show "[]".
	f.BoolVar(&o.mAP, "map", false, "also measure mAP over the whole ranking (default: if the images have cameras)")
	f.BoolVar(&o.rerank, "rerank", false, "also report the scores after k-reciprocal re-ranking")
	f.IntSliceVar(&o.recall, "recall", nil, "the K of Recall@K (default: the recipe's, or 1,10,100,1000)")
	o.flags(f) // This method and the next two add the flags of the embedded encoding.
	o.fitFlag(f)
	o.devicesFlag(f, "1") // "1" is the default that the help shows.
	f.BoolVar(&o.nmi, "nmi", false, "also cluster the embeddings and measure the normalised mutual information")
	f.BoolVar(&o.geometry, "geometry", false, "also embed the training split and measure alignment, uniformity and utilisation")
	f.BoolVar(&o.json, "json", false, "print one JSON object")
	verboseFlag(f, &o.verbose)
	return cmd
}

// check refuses values out of range, and combinations of flags that name nothing to evaluate, or two things. With --embeddings it
// also sets the default of --recall.
func (o *evalOptions) check(cmd *cobra.Command) error {
	if len(o.recall) > 0 && slices.Min(o.recall) < 1 {
		return fmt.Errorf("--recall holds %d; each K must be at least 1", slices.Min(o.recall))
	}
	if i := slices.IndexFunc(o.far, func(far float64) bool { return !(far >= 0 && far <= 1) }); i >= 0 { // This refuses NaN too.
		return fmt.Errorf("--far holds %g; each rate must be from 0 to 1, such as 0.01 for 1 %%", o.far[i])
	}
	// The file of --predictions is checked before any work, and may replace only an earlier table of predictions.
	if err := o.checkPredictions(); err != nil {
		return err
	}
	// Each case may assume that the ones before it do not apply.
	switch {
	case o.embeddings != "":
		return o.checkEmbeddings(cmd)
	case o.gallery != "":
		return errors.New("--gallery needs --embeddings, whose embeddings are the queries; to search images in an index, write --index")
	case o.checkpoint == "" || o.data == "":
		return errors.New("nothing to evaluate: give a checkpoint and the folder of the images (metrix eval runs/demo photos), or --embeddings")
	case o.index != "":
		return o.checkIndexFlags()
	case o.calibrate:
		return errors.New("--calibrate needs --index, because a threshold holds only for the index that is searched")
	}
	return nil
}

// evaluate is metrix eval, in one of its three modes: on stored embeddings, on images that are searched in an index, or on a dataset.
func (o *evalOptions) evaluate(cmd *cobra.Command) error {
	ctx := watching(cmd) // Work under this context shows its progress on standard error.
	if err := o.check(cmd); err != nil {
		return cli.Usage(err)
	}
	if o.embeddings != "" {
		return o.measureEmbeddings(ctx, cmd)
	}
	defer processors.Spare(o.threads)()
	if o.index != "" {
		return o.measureIndex(ctx, cmd)
	}
	return o.measureDataset(ctx, cmd)
}

// measureDataset embeds the chosen split of a dataset, and searches its queries among its own images.
func (o *evalOptions) measureDataset(ctx context.Context, cmd *cobra.Command) error {
	network, err := o.openNetwork(ctx, o.checkpoint, nil) // nil says that there is no index whose settings the model must match.
	if err != nil {
		return err
	}
	// choice embeds the split that is scored. Known counts its first queries, which are of classes that were trained on, and Train has
	// the training images for --geometry. Its Notes explain the choice.
	set, choice, err := evalset.Choose(ctx, network, o.data, o.reading, o.split, o.geometry)
	if err != nil {
		return cli.Usage(err)
	}
	defer set.Close()
	// The choice may replace a refitted model by the one from before the refit, which has not seen the held-out images.
	network = choice.Network
	r := network.Recipe
	// These notes name the images that the dataset leaves out, and those that are very faint.
	inform(cmd, set.LeftOut())
	inform(cmd, set.Faint())
	warnOfCrop(cmd, network, addSqueeze, choice.Split) // It warns if the centre crop discards much of the images. addSqueeze is the remedy.
	engines, placement, err := devices.OpenCount(r, o.engine, o.devices)
	if err != nil {
		return err
	}
	sayPlacement(cmd, placement) // names the engine and the device on standard error
	if len(o.recall) == 0 {
		o.recall = r.Eval.Recall
	}
	embedded, err := network.EmbedSplit(ctx, engines, choice.Split, o.threads)
	if err != nil {
		return err
	}
	// This adds warnings to choice.Notes if queries have near-identical images in the gallery or among the training images.
	if err := choice.NoteNearCopies(ctx, embedded, o.threads); err != nil {
		return err
	}
	queries, gallery := evaluate.Queries(choice.Split, embedded) // Both are all rows, unless the split has a gallery of its own.
	o.mAP = o.mAP || choice.HasCameras()                         // Cameras mean re-identification, which is scored by mAP.
	report := evalReport{
		Checkpoint: network.Path, Step: network.Manifest.Step, Data: choice.Root, Split: choice.Name, Images: choice.Count(), Classes: countClasses(embedded),
		Note: noteText(choice.Notes), notes: choice.Notes, published: network.Published,
	}
	threshold, source := o.thresholdOf(network) // --threshold, or else the model's; nil if there is neither
	// all and seed are for the clustering of --nmi. datasetOf divides the scores of a combined set, and rule predicts a query's class.
	searched := searchInput{
		queries: queries, gallery: gallery, all: embedded, seenQueries: choice.Known, datasetOf: choice.Dataset,
		threshold: threshold, thresholdSource: source, seed: r.Seed, predictionRule: r.Eval.Prediction,
	}
	if report.scores, err = o.measure(ctx, searched); err != nil {
		return err
	}
	if err := o.writePredictions(ctx, cmd, searched, evaluate.NamesOf(choice.Split)); err != nil {
		return err
	}
	view := o.printer(cmd)
	report.Gallery = choice.DescribeGallery(view.Terms())
	if o.geometry {
		trainEmbedded, err := network.EmbedSplit(ctx, engines, choice.Train, o.threads)
		if err != nil {
			return err
		}
		if report.Geometry, err = evaluate.Geometry(ctx, embedded, trainEmbedded, r, o.threads); err != nil {
			return err
		}
	}
	return o.printReport(cmd, view, network, report)
}

// printReport prints the report on a dataset, as JSON or with the command that would come next.
func (o *evalOptions) printReport(cmd *cobra.Command, view *printer, network *trained.Network, report evalReport) error {
	if o.json {
		// finishForJSON does the slow clustering of --nmi, which measure has put off. It first writes the recall to standard error.
		if err := report.finishForJSON(cmd.ErrOrStderr()); err != nil {
			return err
		}
		return printJSON(cmd.OutOrStdout(), report)
	}
	next := []string{"embed", o.checkpoint, o.data, "--out", job.RunName(o.data) + ".npy"}
	if network.HasNoRun() {
		next = []string{"train", o.data}
	}
	return report.show(view, view.next(next...))
}

// printer returns the printer of the report. With --json it is that of a pipe, so that the object's texts never depend on a terminal.
func (o *evalOptions) printer(cmd *cobra.Command) *printer {
	// false chooses standard output. fitToScreen(true) keeps the layout of a pipe, with all details, even on a terminal.
	return newPrinter(cmd, false).fitToScreen(o.verbose || o.json)
}

// noteText joins notes as the field "note" of a JSON object has them.
func noteText(notes []event.Event) string {
	var lines []string
	for _, e := range notes {
		lines = append(lines, e.Line())
	}
	return strings.Join(lines, "\n")
}

// countClasses returns the number of distinct labels of some rows.
func countClasses(rows retrieval.Rows) int {
	return len(slices.Compact(slices.Sorted(slices.Values(rows.Labels))))
}

// clusterSeed is the seed for the initial k-means centroids of NMI, where no recipe gives a seed.
const clusterSeed = 1

// embeddingsReport is what metrix eval --embeddings prints.
type embeddingsReport struct {
	Embeddings string   `json:"embeddings"`
	Gallery    string   `json:"gallery,omitempty"`
	Rows       int      `json:"rows"`
	Classes    int      `json:"classes"`
	Dim        int      `json:"dim"`
	Normalised []string `json:"normalised,omitempty"` // files whose rows were not of unit length
	Note       string   `json:"note,omitempty"`       // remarks on how the rows were chosen
	scores
}

// measureEmbeddings evaluates stored embeddings, which any program may have written.
func (o *evalOptions) measureEmbeddings(ctx context.Context, cmd *cobra.Command) error {
	// found has what was found out about the files. Its Network is the model that has made the embeddings, or nil if that is unknown.
	queries, gallery, found, err := evalset.Read(ctx, o.embeddings, o.gallery, o.split, o.threads)
	if err != nil {
		return cli.Usage(err)
	}
	stderrEvents(cmd).Send(found.Remarks...)
	o.mAP = o.mAP || found.Cameras
	report := embeddingsReport{
		Embeddings: o.embeddings, Gallery: o.gallery, Rows: queries.Len(), Classes: countClasses(queries), Dim: queries.Dim,
		Normalised: found.Normalised,
	}
	report.Note = noteText(found.Remarks)
	searched := searchInput{queries: queries, gallery: gallery, all: queries, seed: clusterSeed}
	network := found.Network
	if network != nil {
		searched.predictionRule = network.Recipe.Eval.Prediction
	}
	searched.threshold, searched.thresholdSource = o.thresholdOf(network)
	if report.scores, err = o.measure(ctx, searched); err != nil {
		return err
	}
	if err := o.writePredictions(ctx, cmd, searched, found.Names); err != nil {
		return err
	}
	report.scores.Gallery = found.Gallery // This is the description in words, whereas report.Gallery is the file.
	if o.json {
		if err := report.finishForJSON(cmd.ErrOrStderr()); err != nil {
			return err
		}
		return printJSON(cmd.OutOrStdout(), report)
	}
	return report.show(o.printer(cmd))
}

// checkEmbeddings refuses flags that do not apply to stored embeddings, and sets the default K values of Recall@K.
func (o *evalOptions) checkEmbeddings(cmd *cobra.Command) error {
	for _, name := range []string{"checkpoint", "data", "layout", "pattern", "label", "engine", "precision", "fit", "geometry"} {
		if cmd.Flags().Changed(name) {
			return fmt.Errorf("--%s has no effect with --embeddings, which measures stored embeddings: give only one of them", name)
		}
	}
	if o.index != "" || o.calibrate {
		return errors.New("--index and --calibrate take a model and images; stored embeddings are searched in a file with --gallery")
	}
	if o.nmi && o.gallery != "" {
		return errors.New("--nmi clusters a single set of embeddings: leave out --gallery or --nmi")
	}
	if len(o.recall) == 0 {
		o.recall = []int{1, 10, 100, 1000}
	}
	return nil
}
