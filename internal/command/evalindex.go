package command

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/embeddings/encoder"
	"github.com/metrixml/metrix/internal/embeddings/evalset"
	"github.com/metrixml/metrix/internal/embeddings/indexer"
	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/message/storedtext"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/models/trained"
	"github.com/metrixml/metrix/internal/results/scoring"
)

// indexReport is what metrix eval --index prints.
type indexReport struct {
	evalReport
	// Strangers is the number of impostors: queries whose class the index lacks. If there are none, impostors are simulated by
	// searching each query without its own class.
	Strangers int `json:"strangers"`
	// Errors has the error rates at the threshold. It is nil if there is no threshold.
	Errors   *scoring.Effect  `json:"errors,omitempty"`
	TradeOff []scoring.Effect `json:"trade_off,omitempty"` // the error rates at other thresholds
	// Calibrated is the checkpoint in which --calibrate has stored the threshold of Errors.
	Calibrated string `json:"calibrated,omitempty"`
	// Report is the path of the run's report, which was rewritten with the calibrated threshold.
	Report string `json:"report,omitempty"`
}

// simulatesImpostors reports whether the index has the classes of all queries, so that no query is a real impostor.
func (r *indexReport) simulatesImpostors() bool { return r.Strangers == 0 }

// impostorsWord returns the word for the report's impostors, which says whether they are simulated.
func (r *indexReport) impostorsWord() string {
	if r.simulatesImpostors() {
		return "simulated impostors"
	}
	return "impostors"
}

// checkIndexFlags refuses flags that say nothing about searches in an index, or that contradict --calibrate.
func (o *evalOptions) checkIndexFlags() error {
	switch {
	case o.geometry || o.nmi:
		return errors.New("--geometry and --nmi describe one dataset, and no search in an index: leave them out, or --index")
	case o.calibrate && len(o.far) > 0:
		return errors.New("--calibrate chooses the threshold that rejects a tenth of the correct matches: leave out --far; --calibrate --threshold X stores any other")
	}
	return nil
}

// measureIndex is metrix eval --index. It searches labelled queries in an index, as search and serve do, and prints the scores and
// the error rates of the threshold. With --calibrate, it first stores a new threshold in the model's checkpoint.
func (o *evalOptions) measureIndex(ctx context.Context, cmd *cobra.Command) error {
	// Without --devices, eval uses one GPU. For openIndex, 0 would mean all.
	if o.devices == 0 {
		o.devices = 1
	}
	embedder, index, err := o.openIndex(ctx, cmd, o.checkpoint, o.index)
	if err != nil {
		return err
	}
	defer embedder.Close()
	network := embedder.Network
	// Published says that the model is a pretrained one or an export, and not the checkpoint of a run.
	if o.calibrate && network.Published {
		return cli.Usage(fmt.Errorf("%s is no run, so it cannot store a threshold; calibrate the run and export it again, "+
			"or leave out --calibrate and pass one of the printed thresholds to search or serve as --threshold", o.checkpoint))
	}
	inform(cmd, index.Outdated(o.index)) // The text is empty unless this version would embed some of the images differently.
	q, err := o.openQueries(ctx, cmd, network, &index.Table)
	if err != nil {
		return cli.Usage(err)
	}
	defer q.Set.Close()
	noteQueries(cmd, network, q, index.Labels)
	input, err := o.searchIndex(ctx, embedder, q, index)
	if err != nil {
		return err
	}
	r := indexReport{Strangers: input.queries.Len() - input.indexedQueries, evalReport: evalReport{
		Checkpoint: network.Path, Step: network.Manifest.Step, Data: q.Root, Split: q.Name,
		Images: input.queries.Len(), Classes: countClasses(input.queries), Note: noteText(q.Notes), notes: q.Notes, published: network.Published,
	}}
	// A calibration comes before the scores, so that they are measured with the new threshold.
	var refusal error // why --calibrate stores nothing; returned after the scores, which explain it
	if o.calibrate {
		var newThreshold scoring.Calibration
		newThreshold, refusal = o.calibration(&r, input)
		if refusal == nil {
			if err := o.store(ctx, cmd, &r, network, newThreshold); err != nil {
				return err
			}
			input.threshold, input.thresholdSource = network.Threshold(), network.ThresholdSource()
		}
	}
	// Without --recall, the K of Recall@K are those of the model's recipe.
	if len(o.recall) == 0 {
		o.recall = network.Recipe.Eval.Recall
	}
	// If the index has the class of no query, there are no retrieval metrics, and the report has only the errors of the threshold.
	if matchableQueries := input.searches.Accuracy().Of; matchableQueries > 0 {
		if r.scores, err = o.measure(ctx, input); err != nil {
			return err
		}
	}
	// This writes the table of --predictions, if that flag is given.
	if err := o.writePredictions(ctx, cmd, input, q.Names(&index.Table)); err != nil {
		return err
	}
	r.Gallery = fmt.Sprintf("the index %s, with %s of %s", o.index,
		usertext.Count(input.gallery.Len(), "labelled image", "labelled images"), usertext.Count(countClasses(input.gallery), "class", "classes"))
	r.addThresholdErrors(input)
	return cmp.Or(o.printIndexReport(cmd, &r), cli.Usage(refusal))
}

// noteQueries tells the user which queries are left out or heavily cropped, and which class names are nearly the same.
func noteQueries(cmd *cobra.Command, network *trained.Network, queries *evalset.Queries, indexLabels []string) {
	inform(cmd, queries.Set.LeftOut()) // These are all notes of the queries' dataset.
	similarLabels := dataset.SimilarLabels(slices.Concat(indexLabels, queries.Classes))
	// The dataset's own notes may have named the same similar labels already.
	if !storedtext.Includes(queries.Set.Notes(), usertext.Line(similarLabels)) {
		inform(cmd, similarLabels)
	}
	// rebuildSqueeze is the remedy that the warning gives: to build the index again with --fit squeeze.
	warnOfCrop(cmd, network, rebuildSqueeze, queries.Split)
}

// searchIndex embeds the queries, and predicts their classes from the index. It returns all that the scores are computed from: the
// embeddings of both, the threshold, and the outcome of the searches.
func (o *evalOptions) searchIndex(ctx context.Context, embedder *encoder.Encoder, q *evalset.Queries, index *vectors.Set) (input searchInput, err error) {
	embeddings, err := embedder.EmbedSplit(ctx, q.Split)
	if err != nil {
		return input, err
	}
	search, err := q.Search(ctx, embeddings, index, o.threads)
	if err != nil {
		return input, cli.Usage(err)
	}
	o.mAP = o.mAP || search.Cameras // Images with cameras are a task of re-identification, for which mAP is the usual score.
	// Known counts the queries whose class the index has. The other queries are the impostors.
	input = searchInput{
		queries: search.Queries, gallery: search.Gallery, indexedQueries: search.Known,
		predictionRule: embedder.Network.Recipe.Eval.Prediction, inIndex: true,
	}
	input.threshold, input.thresholdSource = o.thresholdOf(embedder.Network) // --threshold takes precedence over the model's.
	// predict searches each query twice: with its class in the gallery, and without it, as a simulated impostor.
	input.searches, err = o.predict(ctx, input)
	return input, err
}

// addThresholdErrors adds the error rates of the searches, at the model's threshold and at others.
func (r *indexReport) addThresholdErrors(input searchInput) {
	r.ThresholdSource = input.thresholdSource
	// If no query is a real impostor, the searches of queries without their own class stand in for impostors.
	input.searches.UseStandIns()
	r.TradeOff = input.searches.TradeOff()
	if input.threshold != nil {
		r.Errors = input.searches.Effect(*input.threshold)
	}
}

// printIndexReport passes a report to the Python package, if that is the caller, and prints it.
func (o *evalOptions) printIndexReport(cmd *cobra.Command, r *indexReport) error {
	if text, err := json.Marshal(r); err == nil { // printJSON reports the error
		o.announce("scores", string(text))
	}
	if o.json {
		return printJSON(cmd.OutOrStdout(), r)
	}
	return r.show(o.printer(cmd))
}

// openQueries opens the queries. For a calibration, it excludes the index's rows that are queries themselves. Otherwise a query
// would find images of its own photo shoot, which later queries cannot.
func (o *evalOptions) openQueries(ctx context.Context, cmd *cobra.Command, network *trained.Network, index *vectors.Table) (*evalset.Queries, error) {
	readings := o.queryReadings(cmd, network, index.Reading)
	queries, err := evalset.OpenQueries(ctx, network, index, o.data, o.split, readings)
	if err != nil || !o.calibrate {
		return queries, err
	}
	// LeaveOut changes the index, and returns the number of its rows that it has excluded. The queries are then opened again for that index.
	excluded := queries.LeaveOut(index)
	if excluded == 0 {
		return queries, nil
	}
	stderrEvents(cmd).Noticef("%s.", usertext.Count(excluded, "image of the index is a query, and the calibration does not search it",
		"images of the index are queries, and the calibration does not search them"))
	_ = queries.Set.Close() // Nothing was written, so the error does not matter.
	return evalset.OpenQueries(ctx, network, index, o.data, o.split, readings)
}

// queryReadings lists the ways in which the queries' labels may be read: as the flags say, or else like the labels of the model's
// run or of the index.
func (o *evalOptions) queryReadings(cmd *cobra.Command, network *trained.Network, ofIndex *vectors.Reading) []dataset.Reading {
	if readingIsAsked(cmd) {
		return []dataset.Reading{o.reading}
	}
	ofRun, _ := network.Reading(cmd.Context(), o.data, o.reading) // The second result is no error.
	readings := []dataset.Reading{ofRun}
	if ofIndex != nil {
		// The first has the options with which the index was built, and the second the layout that its images were found to have.
		readings = append(readings, indexer.Recorded(ofIndex), dataset.Reading{Layout: ofIndex.Found})
	}
	return readings
}
