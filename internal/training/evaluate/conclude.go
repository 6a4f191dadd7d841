package evaluate

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/split"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/retrieval"
)

// Findings are what the test stage has found.
type Findings struct {
	Scores    *rundir.Evaluation // nil if they are those of the best evaluation
	Initial   *rundir.Evaluation // see rundir.Tested
	Validated bool               // see rundir.Tested
	Searches  Searches
	Related   Related    // among the images that were embedded
	Twins     []int      // test queries with a near-identical training image, by their place in the pool
	Before    split.Seen // by the initial model
	Untested  error      // why there are no scores
}

// Look adds what the embeddings of the test fold show, which are in the order of plan.Split.
func (f *Findings) Look(ctx context.Context, plan *split.Plan, rows retrieval.Rows, threads int) (err error) {
	test := plan.Split(plan.Test)
	queries, gallery := Queries(test, rows)
	if err = f.Searches.Add(ctx, queries, gallery, plan.Test.Known, threads); err != nil {
		return err
	}
	if f.Related, err = FindRelated(ctx, test, rows, NearInEmbeddings, threads); err != nil {
		return err
	}
	if plan.Settled && !plan.Inherited { // the split has already grouped the near-duplicates
		return nil
	}
	images, _ := plan.Test.Scored()
	for _, pair := range f.Related.Pairs {
		query, other := min(pair[0], pair[1]), images[max(pair[0], pair[1])]
		if _, trained := slices.BinarySearch(plan.Test.Train, other); trained && query < plan.Test.Known {
			f.Twins = append(f.Twins, images[query])
		}
	}
	return nil
}

// Conclude completes the result of a run with its test, and with the stage that is pending after it. f is nil if there was no test.
func Conclude(result *rundir.Result, r *recipe.Recipe, plan *split.Plan, f *Findings) {
	if f == nil {
		return
	}
	if split.NeedsRefit(r, plan, result) {
		result.Pending = split.RefitStage
	}
	best := cmp.Or(result.Best, result.Final, &rundir.Evaluation{})
	t := &rundir.Tested{Protocol: plan.Protocol, Description: plan.String(), Step: best.Step, Validated: f.Validated, Initial: f.Initial, Grouped: plan.Grouped}
	result.Tested = t
	if f.Untested != nil {
		t.Warnings = []string{"the best model could not be tested: " + f.Untested.Error()}
		return
	}
	scores := cmp.Or(f.Scores, best)
	result.Test, result.TestKnown, result.TestNew = &scores.Metrics, scores.Known, scores.New
	t.Related = f.related(plan)
	t.Prediction, t.Accuracy = r.Eval.Prediction, f.Searches.Accuracy()
	source, _ := plan.Source()
	t.Drawn = !plan.Given || source.Halved
	switch {
	case f.Scores == nil: // nothing was searched
	case r.Eval.Threshold != 0:
		t.Threshold = f.Searches.Effect(r.Eval.Threshold)
	case best.Threshold != nil:
		t.Threshold = f.Searches.Effect(best.Threshold.Threshold)
	}
	if best.Threshold == nil && r.Eval.Threshold == 0 {
		t.NoThreshold = cmp.Or(best.NoThreshold, "the run had no validation images; data.validation holds some out")
	}
	t.TradeOff = f.Searches.TradeOff()
	t.Warnings = slices.Concat(split.NotComparable(plan.Notes()), copiesInTest(plan), f.leaks(plan, t), imbalance(plan, scores), fewGroups(plan), doubts(t.Threshold))
	if !f.Validated && !r.Searches() && result.Final != nil && best.Step > 0 && best.Step != result.Final.Step {
		t.Warnings = append(t.Warnings, "the best step was selected on the test split, so its scores are optimistic; --set data.validation=0.1 selects on a validation set")
	}
}

// related counts the test queries that have a related, near-identical or identical training image.
func (f *Findings) related(plan *split.Plan) (n int) {
	sums := plan.KnownSums()
	files := split.SeenIn(sums, plan.Test.Train)
	twins := slices.Sorted(slices.Values(f.Twins))
	trained := map[int32]bool{} // the groups that have a training image
	for _, i := range plan.Test.Train {
		trained[plan.Groups[i]] = true
	}
	for _, q := range plan.Test.Queries {
		if _, twin := slices.BinarySearch(twins, q); twin || trained[plan.Groups[q]] || sums != nil && files.Among(sums[q:q+1]) > 0 {
			n++
		}
	}
	return n
}

// leaks are the reasons for which the scores may not hold on new images.
func (f *Findings) leaks(plan *split.Plan, t *rundir.Tested) (all []string) {
	const remedy = "name the recording in a column `group`, or with --pattern '^(?P<label>[^/]+)/(?P<group>REGEXP)'"
	if t.Related > 0 {
		all = append(all, fmt.Sprintf("%d of the %d test queries have a near-identical or related training image, so new images will score lower", t.Related, len(plan.Test.Queries)))
	}
	for _, text := range plan.Ungrouped {
		all = append(all, "no split could keep these together, as too few classes have other images; if they are related, new images will score lower: "+text)
	}
	if r := f.Related; r.Sequences() && !plan.Given {
		all = append(all, fmt.Sprintf("files with consecutive names are alike, as frames of one recording are: %.0f %% of the images have their nearest match within two places, "+
			"against %.0f %% by chance. The scores and the threshold will not hold on new recordings; %s", 100*r.Consecutive, 100*r.Chance, remedy))
	}
	return append(all, split.Leaks(f.Before, plan)...)
}

// fewUnits is the number of held-out classes or groups below which their spread, and so the standard error, is poorly known.
const fewUnits = 10

// fewGroups says so if the queries are of few groups, or if a few large ones outweigh the others (Kish's effective number).
func fewGroups(plan *split.Plan) []string {
	queries, sizes, squares := plan.Test.Queries[:cmp.Or(plan.Test.Known, len(plan.Test.Queries))], map[int32]int{}, 0
	for _, q := range queries {
		squares += 2*sizes[plan.Groups[q]] + 1
		sizes[plan.Groups[q]]++
	}
	if len(sizes) == len(queries) || len(queries)*len(queries) >= fewUnits*squares {
		return nil
	}
	which := "test queries"
	if len(queries) < len(plan.Test.Queries) {
		which += " of known classes"
	}
	return []string{fmt.Sprintf("the %s are of %d groups, which weigh as much as %d of equal size, so new recordings can differ by more than two standard errors",
		which, len(sizes), len(queries)*len(queries)/squares)}
}

// imbalance says so if the scores stand for few classes.
func imbalance(plan *split.Plan, e *rundir.Evaluation) (all []string) {
	kinds := map[string]*retrieval.Metrics{recipe.ProtocolKnown: e.Known, recipe.ProtocolNew: e.New}
	if e.Known == nil {
		kinds[plan.Protocol] = &e.Metrics
	}
	for _, kind := range []string{recipe.ProtocolKnown, recipe.ProtocolNew} {
		m := kinds[kind]
		if m != nil && m.Classes > 1 && m.LargestClass > max(0.5, 1.5/float64(m.Classes)) {
			all = append(all, fmt.Sprintf("one class has %.0f %% of the queries of %s classes; the mean over classes of Recall@1 is %.1f", 100*m.LargestClass, kind, 100*m.MacroRecall))
		}
		if m != nil && kind == recipe.ProtocolNew && m.Classes < fewUnits {
			all = append(all, fmt.Sprintf("only %d new classes were held out, so with other classes the scores can differ by more than two standard errors", m.Classes))
		}
	}
	return all
}

// doubts says so if a threshold does not do on the test images what it was calibrated for.
func doubts(e *rundir.Effect) (all []string) {
	if e != nil && e.Lost.Share()-2*e.Lost.StandardError > MostLost {
		all = append(all, "the threshold rejects more than a tenth of the correctly recognised test images, which differ from the validation images; --threshold of search and serve sets a lower one")
	}
	if e != nil && e.Accepted.Share() > MostAccepted {
		all = append(all, "the threshold accepts most strangers among the test images, so do not rely on the answer \"unknown\"")
	} else if e != nil && e.Accepted.Of > 0 && e.Accepted.Classes < fewUnits {
		all = append(all, fmt.Sprintf("the strangers are of only %d classes, so the threshold's rates can differ by more than two standard errors; strangers that resemble a known class are accepted far more often", e.Accepted.Classes))
	}
	return all
}
