package evaluate

import (
	"cmp"
	"context"
	"slices"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/retrieval"
)

// Findings are what the test stage has found.
type Findings struct {
	Scores    *scoring.Evaluation // test scores; nil if they are the scores of the best evaluation
	Initial   *scoring.Evaluation // test scores of the pretrained model or the earlier run from which this run started
	Validated bool                // whether the run's evaluations are of validation images
	Searches  Searches            // the predicted class and its similarity for each test query
	Related   Related             // related images among the embedded ones
	Twins     []int               // test queries with a near-duplicate training image, as indices in the pool
	Before    split.Seen          // files that the initial model has seen
	Untested  error               // why there are no scores

	InitialResults []retrieval.Result // result of each query of Initial

	nearPairs [][2]int // pairs of near-duplicates, found by their embeddings, as indices in plan.Split
}

// Look examines the embeddings of the test fold, and adds its searches and its related images to the findings. rows are in the
// order of plan.Split(plan.Test): the queries, of which the first plan.Test.Known are of known classes, and then the gallery.
func (f *Findings) Look(ctx context.Context, plan *split.Plan, rows retrieval.Rows, threads int) (err error) {
	test := plan.Split(plan.Test)
	queries, gallery := Queries(test, rows)
	if err = f.Searches.Add(ctx, queries, gallery, plan.Test.Known, threads); err != nil {
		return err
	}
	// NearInEmbeddings is the limit by which two embeddings count as near-duplicates.
	if f.Related, err = FindRelated(ctx, test, rows, NearInEmbeddings, threads); err != nil {
		return err
	}
	// A settled split has already grouped the near-duplicates, unless it is inherited from the run that this one started from.
	if plan.Settled && !plan.Inherited {
		return nil
	}
	f.nearPairs = f.Related.Pairs
	// The pairs are of rows, which list the queries and then the gallery, and poolIndex maps a row to the pool. A query of a known
	// class is a twin if its near-duplicate in the gallery is a training image.
	poolIndex, _ := plan.Test.Scored()
	for _, pair := range f.Related.Pairs {
		queryRow, otherRow := min(pair[0], pair[1]), max(pair[0], pair[1])
		_, otherIsTrained := slices.BinarySearch(plan.Test.Train, poolIndex[otherRow])
		if otherIsTrained && queryRow < plan.Test.Known {
			f.Twins = append(f.Twins, poolIndex[queryRow])
		}
	}
	// The gallery of a given split need not have the training images, so these are searched separately.
	if !plan.ChecksNearTraining() {
		return nil
	}
	outsideGallery, err := split.NearTraining(ctx, plan.Pool, plan.Test)
	f.Twins = append(f.Twins, outsideGallery...)
	return err
}

// Conclude completes the result of a run with its test, and with the stage that is pending after it. f is nil if there was no test,
// and only then may plan be nil.
func Conclude(result *scoring.Result, r *recipe.Recipe, plan *split.Plan, f *Findings) {
	if plan != nil && split.TrainsOnUnlabelledRows(r) {
		result.Unlabelled = countUnlabelled(plan.Described().Train) // Unlike the pool, this split has the unlabelled images.
	}
	if f == nil {
		return
	}
	if split.NeedsRefit(r, plan, result) {
		result.Pending = split.RefitStage
	}
	best := cmp.Or(result.Best, result.Final, &scoring.Evaluation{})
	// The step is that of the tested model. Grouped describes which images the split has kept together.
	tested := &scoring.Tested{Protocol: plan.Protocol, Description: plan.String(), Step: best.Step, Validated: f.Validated, Initial: f.Initial, Grouped: plan.Grouped}
	result.Tested = tested
	tested.SelectedOnTest = result.SelectedOnTest(r)
	// A head search (r.Searches, which is unrelated to f.Searches) refits within its own run.
	// Any other refit is a second run, which is still pending.
	tested.Refitted = r.Searches() && split.HasStage(split.RefitStage, r, plan)
	if plan.IsTestSeen() {
		tested.SeenBefore = true
		warn(tested, f.seenBefore(plan)...)
		return
	}
	if f.Untested != nil {
		warn(tested, caveat{code: "untested", clause: "the best model could not be tested: " + f.Untested.Error(), remedy: "Score it with `metrix eval RUN`."})
		return
	}
	scores := cmp.Or(f.Scores, best)
	result.Test, result.TestKnown, result.TestNew = &scores.Metrics, scores.Known, scores.New
	tested.Datasets = scores.Datasets // A pack may combine several datasets, each with its own scores.
	tested.Related = f.countRelated(plan)
	tested.Prediction = r.Eval.Prediction
	tested.Accuracy = f.Searches.Accuracy()
	set, _ := plan.Source()
	tested.Drawn = !plan.Given || set.Halved // A test on half of the classes counts as drawn: it is not the dataset's own.
	f.testThresholds(tested, r, best)
	f.addCaveats(tested, plan, scores)
}

// testThresholds measures on the test images the threshold for "unknown", and the trade-off of other thresholds. best is the evaluation
// that has selected the model.
func (f *Findings) testThresholds(t *scoring.Tested, r *recipe.Recipe, best *scoring.Evaluation) {
	// Searches.Effect measures what a threshold does to the test queries. Without scores of its own, the test has no effect to report.
	searched := f.Scores != nil
	switch {
	// The recipe's own threshold comes first.
	case searched && r.Eval.Threshold != 0:
		t.Threshold = f.Searches.Effect(r.Eval.Threshold)
	// Otherwise the threshold is that of validation, which recalibrate replaces in t if the test refutes it.
	case searched && best.Threshold != nil:
		t.Threshold = f.Searches.Effect(best.Threshold.Threshold)
		// If the best model is still that of the earlier run from which this one has started, that run's calibration stays.
		// Only the evaluation of such a model has a Margin, by which later ones must beat it.
		keepsParent := best.Step == 0 && best.Margin > 0
		if !keepsParent {
			f.Searches.recalibrate(t)
		}
	}
	if best.Threshold == nil && r.Eval.Threshold == 0 {
		t.NoThreshold = cmp.Or(best.NoThreshold, "the run had no validation images; data.validation holds some out")
	}
	// The trade-off lists the error rates of several thresholds. Those that validation has listed are measured on the test too.
	t.TradeOff = f.Searches.TradeOff()
	if !searched {
		return
	}
	for _, effect := range best.TradeOff {
		t.AtValidation = append(t.AtValidation, *f.Searches.Effect(effect.Threshold))
	}
}

// addCaveats adds all reasons to doubt the test scores to t. warn stores each one twice: its clause and its detail for the logs, and
// its clause and its remedy for the summary. The code identifies a kind of caveat for programs.
func (f *Findings) addCaveats(t *scoring.Tested, plan *split.Plan, scores *scoring.Evaluation) {
	warn(t, caveatsOfClauses("not_comparable", "Compare only with runs on the same data.", plan.NotComparable())...)
	warn(t, f.copiesInTest(plan)...)
	// These concern leaks from training to test, scores that stand for few classes or few groups, and the threshold.
	warn(t, slices.Concat(f.leaks(plan, t), imbalance(plan, scores), fewGroups(plan), thresholdCaveats(t.Threshold))...)
	if t.SelectedOnTest {
		warn(t, caveat{
			code:   scoring.SelectedOnScored,
			clause: scoring.SelectedOnTestClause,
			detail: "; in a new run, " + scoring.ValidationSetting + " selects on a validation set",
			remedy: scoring.SelectedOnTestRemedy,
		})
	}
}

// countUnlabelled counts the images without a label, whose class is negative.
func countUnlabelled(s *dataset.Split) (n int) {
	for _, im := range s.Images {
		if im.Class < 0 {
			n++
		}
	}
	return n
}

// countRelated counts the test queries that have a related, near-identical or identical training image.
func (f *Findings) countRelated(plan *split.Plan) (n int) {
	hashes := plan.KnownSums() // These are the content hashes of the pool's files, or nil if none are known.
	trainingFiles := split.SeenIn(hashes, plan.Test.Train)
	twins := slices.Sorted(slices.Values(f.Twins))
	// plan.Groups has the group of each image of the pool. Related images share a group.
	isTrainingGroup := map[int32]bool{}
	for _, i := range plan.Test.Train {
		isTrainingGroup[plan.Groups[i]] = true
	}
	for _, q := range plan.Test.Queries {
		_, hasNearDuplicate := slices.BinarySearch(twins, q)
		hasIdenticalFile := hashes != nil && trainingFiles.Has(hashes[q])
		if hasNearDuplicate || hasIdenticalFile || isTrainingGroup[plan.Groups[q]] {
			n++
		}
	}
	return n
}
