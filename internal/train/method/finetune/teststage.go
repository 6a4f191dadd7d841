package finetune

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/models/trained"
	"github.com/metrixml/metrix/internal/numeric/bulk"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/train/headsearch"
	"github.com/metrixml/metrix/internal/train/method"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/run"
)

// Test implements method.Method. If a published benchmark has only new test classes and the run has evaluated on them, the best
// evaluation's scores stand, and Test adds nothing. Any other test split is embedded again, so that its near-duplicates are counted.
// Test embeds the test split with the best model, and the caller's function score adds the scores of those embeddings to the findings.
// If the best model cannot be loaded, Findings.Untested has the reason, and there is no error.
func (f *fineTuning) Test(ctx context.Context, g *method.Group, best scoring.Selection, score func(*evaluate.Findings, method.Embedded) error) (*evaluate.Findings, error) {
	findings := &evaluate.Findings{Validated: f.Data.HeldOut}
	source, _ := f.Plan.Source()
	evaluatedOnTest := !findings.Validated // No validation images were held out.
	hasOnlyNewClasses := f.Plan.Test.Known == 0
	if evaluatedOnTest && hasOnlyNewClasses && source.IsPublished() {
		return findings, nil
	}
	if f.testSplit == nil {
		f.testSplit = f.Plan.Split(f.Plan.Test)
	}
	if err := f.GatherFeaturesOf(ctx, g, f.testSplit); err != nil {
		return nil, err
	}
	test := method.Embedded{Split: f.testSplit, Known: f.Plan.Test.Known}
	err := f.withBest(ctx, g, best, &findings.Untested, func() (err error) {
		test.Rows, err = f.Embed(ctx, g, test.Split, "embeddings of the test")
		return err
	})
	if err != nil || findings.Untested != nil {
		return findings, err
	}
	// The pretrained model is tested too, for comparison, unless it is the best model itself.
	if findings.Validated && f.Recipe.Model.Pretrained != "" && best.BestAt > 0 {
		if err := f.testInitial(ctx, g, test, findings); err != nil {
			return nil, err
		}
	}
	return findings, score(findings, test)
}

// withBest calls do while all ranks have the weights of the best model, and then restores their current weights. If no rank can
// load the best model, it stores the reason in missing, and does not call do.
func (f *fineTuning) withBest(ctx context.Context, g *method.Group, best scoring.Selection, missing *error, do func() error) error {
	// The current model is the one to test if no evaluation has selected any (Best is -1), or if it is the best.
	if best.Best < 0 || best.BestAt == g.Step {
		return f.Steps.Averaged(g.Step, do)
	}
	now, err := f.Steps.State()
	if err != nil {
		return err
	}
	// whole is the model in use, with its backbone even if the steps train only a head. params and buffers receive the best model.
	whole := f.Whole(now)
	params, buffers := bulk.Clone(whole.Params), slices.Clone(whole.Buffers)
	// The ranks that can load the best model broadcast it to the others. A rank that cannot read it does not try, and keeps this error.
	loadErr := errors.New("rank 0 could not load it")
	if f.Checkpoints.Readable(g.Rank) {
		loadErr = f.loadBest(ctx, best.BestAt, whole.Network, params, buffers)
	}
	has, err := g.WhoHas(ctx, loadErr == nil)
	if err != nil {
		return err
	}
	if !slices.Contains(has, true) {
		*missing = loadErr
		return nil
	}
	for _, block := range [][]float32{params, buffers} {
		if err := g.Broadcast(ctx, g.Step, "the best model", has, block); err != nil {
			return err
		}
	}
	swapWeights := func() {
		swap(whole.Params, params)
		swap(whole.Buffers, buffers)
		f.Written(now)
	}
	swapWeights()
	defer swapWeights()
	return do()
}

// swap exchanges the values of two slices of equal length.
func swap(a, b []float32) {
	for i := range a {
		a[i], b[i] = b[i], a[i]
	}
}

// initialWeights returns the recipe's section model, which names the weights with which the run begins. split.Start also chooses one of
// the heads that are stored with them. That choice is dropped, since a test always needs the head from before the earlier run's refit.
func (f *fineTuning) initialWeights() (recipe.Model, error) {
	const holdsImagesOut = true
	start, _, err := split.Start(f.Recipe, f.Plan, holdsImagesOut)
	return start, err
}

// loadBest loads the best model, that of the step at, for the test. At step 0 that may be the earlier run's model. It then gets the head
// from before that run's refit, which has not seen the test images.
func (f *fineTuning) loadBest(ctx context.Context, at run.Step, n *model.Network, params, buffers []float32) error {
	// A run that has inherited its split takes the model of step 0 from the earlier run's files.
	if f.inherits() && at == 0 {
		if parent, _ := f.openParent(ctx); parent != nil { // otherwise the run's own checkpoint has the model
			initial, err := f.initialWeights()
			if err != nil {
				return err
			}
			_, err = trained.BeginRun(f.Recipe, initial, n, params, buffers, f.Plan.TestedHead())
			return err
		}
	}
	path, err := f.Checkpoints.FindBest(at)
	if err != nil {
		return err
	}
	if at == 0 { // step 0 may be the model of an earlier run, with its heads
		_, err = trained.Begin(recipe.Model{Pretrained: path}, n, params, buffers, f.Plan.TestedHead())
		return err
	}
	return trained.LoadNetwork(path, n, params, buffers)
}

// testInitial scores the pretrained model on the test images, or the model of the earlier run as that was tested. There are no scores if
// a worker cannot load it any more.
func (f *fineTuning) testInitial(ctx context.Context, g *method.Group, test method.Embedded, findings *evaluate.Findings) error {
	r := f.Recipe
	// A published model is tested with a head of the full size. An error of openParent is ignored, since m.load below reports it.
	if parent, _ := f.openParent(ctx); parent == nil {
		r = headsearch.FullSize(r)
	}
	initial, findErr := f.initialWeights()
	m, loadErr := newOtherModel(r)
	loadErr = cmp.Or(findErr, loadErr)
	if loadErr == nil {
		loadErr = m.load(initial, f.Plan.TestedHead())
	}
	has, err := g.WhoHas(ctx, loadErr == nil)
	if err != nil {
		return err
	}
	if slices.Contains(has, false) {
		f.Log.Warn("the initial model is not tested, since a worker cannot load it", "error", loadErr)
		return nil
	}
	rows, err := f.embedOther(ctx, g, m, test.Split, "embeddings of the initial model")
	if err != nil {
		return err
	}
	queries, gallery := evaluate.Queries(test.Split, rows)
	results, err := f.Score(ctx, g, queries, gallery, test.Split.HasCameras())
	if err != nil {
		return err
	}
	const initialStep = 0
	e := scoring.NewEvaluation(initialStep, results, queries, test.Known, r.Eval.Recall)
	e.Datasets = scoring.ByDataset(results, queries, test.Split.Dataset, r.Eval.Recall)
	findings.Initial = e
	findings.InitialResults = results
	return nil
}
