// Package probe is the method of model.search: a linear probe on cached features, whose kind validation chooses (package headsearch).
// The files of a run call the pretrained model step 0, and the chosen head step 1. The result follows from the features and the seed, so
// a group simply searches again if one of its ranks lacks the result.
//
// The workers divide a fixed list of fits among themselves, and gather the results. A worker that joins meanwhile waits for the run to end.
//
// A search reads each image twice: the leader hashes it, and one worker decodes it. split.json passes the hashes on, with each file's size,
// times and inode. Only fixed samples, such as the report's neighbours, are read more often.
package probe

import (
	"context"
	"fmt"
	"slices"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/internal/train/headsearch"
	"github.com/metrixml/metrix/internal/train/method"
	"github.com/metrixml/metrix/internal/train/step"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/run"
	"github.com/metrixml/metrix/sampler"
)

// linearProbe implements method.Method, and method.Stepper for its one step.
//
// Its Plan (split.Plan) is the split into training, validation and test images, which it identifies by their index in a pool. A fold
// has training images, queries and a gallery. A catalogue is a dataset with few labelled images of each class, and Plan.Guessed
// further images without a label. The result has the chosen head in three versions: Validated is fitted on the first validation
// fold, Tested on the training images of the test fold, and Final is delivered. A nil head leaves the features as they are.
//
// The pooled features are the backbone's output. Inner blocks are the means of earlier layers, which a head may take as further inputs.
// search.Dim is the number of pooled features, and search.Size the dimension of the embeddings, which may be smaller. Plan, Recipe,
// Data, Engine, Threads and Monitor come from the embedded Training, and so do all exported methods that this file does not declare.
type linearProbe struct {
	*method.Training
	search  headsearch.Search
	related evaluate.Related   // the near-duplicates among the images
	result  *headsearch.Result // nil until Start has searched
}

// New returns the method and what it trains.
func New(cfg method.Config) (_ method.Method, t *method.Training, err error) {
	r := cfg.Recipe
	if cfg.Plan == nil {
		if cfg.Plan, err = split.New(cfg.Data, r); err != nil {
			return nil, nil, err
		}
	}
	// The steps keep no moving average of the weights, since the candidates have averages of their own.
	t, err = method.NewTraining(cfg, func(c *step.Config) { c.Average = 0 })
	if err != nil {
		return nil, nil, err
	}
	t.EvaluatesPlan = true // Evaluations are of the plan's folds, and not of Data.Test.
	// dim counts the pooled features alone. It is the dimension of a full-size head in the recipe without inner blocks.
	pooledOnly := *r
	pooledOnly.Model.InnerBlocks = "no"
	dim := headsearch.FullSize(&pooledOnly).Model.Dim
	p := &linearProbe{Training: t}
	p.usePlan(t.Plan)
	p.search = headsearch.Search{
		Plan:      t.Plan,
		Dim:       dim,
		Inner:     headsearch.InnerWidths(t.Extractor()),
		OnlyInner: r.Model.InnerBlocks == "yes",
		Size:      t.Network.Dim,
		Stops:     candidateSteps(r, t.Sampler.StepsPerEpoch()),
		Refits:    split.HasStage(split.RefitStage, r, t.Plan),
	}
	// Attach gives the search its way to train candidates. The trainer calls configure for the steps of each, which get one thread.
	configure := func(r *recipe.Recipe, train *dataset.Split, batches *sampler.Sampler) (step.Config, error) {
		return method.StepConfig(method.Config{Recipe: r, Engine: cfg.Engine, Threads: 1}, train, batches)
	}
	trainer := &headsearch.Trainer{Search: &p.search, Recipe: r, Run: cfg.Run, Configure: configure}
	trainer.Attach()
	return p, t, nil
}

// usePlan sets the plan. The search does its own validation, so the run's evaluations are of the plan's test images.
func (p *linearProbe) usePlan(plan *split.Plan) {
	p.Plan = plan
	if p.Recipe.Data.Protocol != recipe.ProtocolAll {
		p.Evaluated = method.TestImages(plan)
	}
}

// candidateSteps returns the steps after which a trained head is a candidate, which are the steps at which the recipe would evaluate
// it. It returns nil if the search only tries whitening, and so trains no head.
func candidateSteps(r *recipe.Recipe, stepsPerEpoch int) (steps []int64) {
	if r.Model.Search == "whitening" {
		return nil
	}
	schedule := r.NewSchedule()
	total := run.Step(schedule.Total(stepsPerEpoch))
	for at := run.Step(1); at <= total; at++ {
		if method.IsEvaluated(r.Train, at, run.Step(stepsPerEpoch), total) {
			steps = append(steps, int64(at))
		}
	}
	return steps
}

// Start implements method.Method. It gives every rank the features and the result of the search. All ranks must call it, and all
// search again if one lacks the result.
func (p *linearProbe) Start(ctx context.Context, g *method.Group) (method.Stepper, error) {
	if err := p.GatherFeatures(ctx, g); err != nil {
		return nil, err
	}
	hasResult, err := g.WhoHas(ctx, p.result != nil) // by rank
	if err != nil {
		return p, err
	}
	if allHaveIt := !slices.Contains(hasResult, false); allHaveIt {
		return p, nil
	}
	progress.Enter(p.Monitor.WithProgress(ctx), progress.HeadSearch)
	p.search.Features = p.PoolFeatures()
	p.search.Unlabelled = p.UnlabelledFeatures()
	p.search.Share = p.shareFits(g)
	p.search.Prediction = p.Recipe.Eval.Prediction
	// Settle groups near-duplicates, which may replace the plan.
	if p.related, err = p.search.Settle(ctx, p.Threads); err != nil {
		return nil, fmt.Errorf("model.search: %w", err)
	}
	p.usePlan(p.search.Plan)
	result, err := p.search.Run(headsearch.WithThreads(ctx, p.Threads))
	if err != nil {
		return nil, fmt.Errorf("model.search: %w", err)
	}
	p.result = result
	return p, nil
}

// shareFits returns the function for headsearch.Search.Share, which works with the ranks of a group. That function divides n fits
// among the ranks, runs this rank's, and gathers the results of all, which are width values for each fit. name says which stage of the
// search the fits belong to.
func (p *linearProbe) shareFits(g *method.Group) func(context.Context, string, int, int, func(context.Context, int, []float32) error) ([]float32, error) {
	threads := p.Threads
	if engine.Has(p.Engine.Name(), engine.GPU) { // one replica at a time has the device
		threads = 1
	}
	return func(ctx context.Context, name string, n, width int, fit func(context.Context, int, []float32) error) ([]float32, error) {
		results := make([]float32, n*width)
		parts := g.Deal(n) // a range of the fits for each rank, in proportion to its speed
		own := parts[g.Rank]
		if name == headsearch.RefitFits {
			progress.Enter(p.Monitor.WithProgress(ctx), progress.Refit)
		}
		countDone := progress.BeginShare(p.Monitor.WithProgress(ctx), "fits for choosing the head ("+name+")", own.Len())
		err := headsearch.EachFit(ctx, threads, own.Len(), func(ctx context.Context, i int) error {
			defer countDone(1)
			// With this context, each check for cancellation tells the worker that the fit does not hang.
			return fit(p.Monitor.WithLiveness(ctx), own.Lo+i, results[(own.Lo+i)*width:][:width])
		})
		if err != nil {
			return nil, err
		}
		// The collective has the step 0, since the search precedes the only step.
		return results, g.AllGather(ctx, 0, name, results, method.Lengths(parts, width))
	}
}

// Advance implements method.Stepper. The only step gives the model the chosen head, and has no loss to report.
func (p *linearProbe) Advance(context.Context, *method.Group) (step.Outcome, error) {
	return step.Outcome{}, p.SetHead(p.result.Final.Parameters(p.search.Size, p.search.Dim))
}

// Close implements method.Stepper. There is nothing to free.
func (*linearProbe) Close() {}

// embedTest embeds the test images: at step 0 with the pretrained model, and after it with the head that was fitted without them.
func (p *linearProbe) embedTest(ctx context.Context, at run.Step) (method.Embedded, error) {
	var head headsearch.Head
	if at > 0 {
		head = p.result.Tested
	}
	rows, err := p.search.Embed(ctx, head, p.Plan.Test)
	// A head has Dim outputs. A shorter embedding is the first Size of them, normalised again.
	if err == nil && at > 0 && p.search.Size < p.search.Dim {
		rows = headsearch.Truncated(rows, p.search.Size)
	}
	return method.Embedded{Split: p.Plan.Split(p.Plan.Test), Rows: rows, Known: p.Plan.Test.Known}, err
}

// Evaluate implements method.Method. It scores the test images, and from step 1 on adds what the search has found.
func (p *linearProbe) Evaluate(ctx context.Context, g *method.Group, score func(method.Embedded) (*scoring.Evaluation, error)) (*scoring.Evaluation, error) {
	test, err := p.embedTest(ctx, g.Step)
	if err != nil {
		return nil, err
	}
	e, err := score(test)
	if err != nil {
		return nil, err
	}
	// A short head ends in a projection to fewer dimensions. That is not fitted yet, so step 0 gets no geometry.
	if g.Step == 0 && headsearch.IsShort(p.Recipe) {
		return e, nil
	}
	if g.Step > 0 {
		e.Candidates = p.result.Candidates
		e.Threshold = p.result.Threshold
		e.NoThreshold = p.result.NoThreshold
		e.TradeOff = p.result.TradeOff
		e.Sizes = p.result.Sizes
	}
	return e, p.addProbeGeometry(ctx, g, e, test)
}

// addProbeGeometry adds the geometry of the embeddings (alignment, uniformity and utilisation) to an evaluation, if the recipe asks
// for it. That needs embeddings of the training images. Training.AddGeometry computes them with the network of the steps, which is
// impossible for a head on inner blocks, for a search on a sample of the images (Plan.Featured), and for a catalogue, which has
// unlabelled images (Plan.Guessed). In those cases, the search embeds them.
func (p *linearProbe) addProbeGeometry(ctx context.Context, g *method.Group, e *scoring.Evaluation, test method.Embedded) error {
	if p.Plan.Bare { // Nearly all classes have a single image, and so no spread.
		return nil
	}
	stepsCanEmbed := !p.ChoseInnerBlocks() && p.Plan.Featured == nil && p.Plan.Guessed == 0
	if p.Recipe.Eval.Geometry != "yes" || stepsCanEmbed {
		return p.AddGeometry(ctx, g, e, test)
	}
	var head headsearch.Head
	if g.Step > 0 {
		head = p.result.Final
	}
	// These are the final head's training images, as far as the search has fitted on them. Embed takes images only as a fold.
	fitted := p.Plan.Fitted(p.Plan.Final)
	trainRows, err := p.search.Embed(ctx, head, split.Fold{Queries: fitted, Gallery: fitted})
	if err != nil {
		return err
	}
	return p.AddGeometryWith(ctx, e, test, headsearch.Truncated(trainRows, p.search.Size))
}

// Test implements method.Method. It needs no selection of a best model, since the search has chosen the head.
func (p *linearProbe) Test(ctx context.Context, g *method.Group, _ scoring.Selection, score func(*evaluate.Findings, method.Embedded) error) (*evaluate.Findings, error) {
	// Strangers are searches for test images in a gallery without their class, whose right answer is "unknown". score completes the
	// findings.
	f := &evaluate.Findings{Searches: p.result.Strangers}
	test, err := p.embedTest(ctx, g.Step)
	if err == nil {
		err = score(f, test)
	}
	f.Related = p.related // found among all images, in features that no head has changed
	return f, err
}

// Heads implements method.Method. It returns further versions of the chosen head, for the checkpoint of step 1: Tested if the final
// head was refitted, and Validated if there is one. The first has not seen the test images, and the second not the validation images
// either. A later run that continues this one begins with them.
func (p *linearProbe) Heads(at run.Step) (all []checkpoint.Tensor) {
	if p.result == nil || at == 0 {
		return nil
	}
	add := func(name string, h headsearch.Head) {
		shape := []int{h.Inputs(p.search.Dim) + 1, p.search.Size} // The 1 counts the bias.
		all = append(all, checkpoint.Tensor{Name: name, Shape: shape, Data: h.Parameters(p.search.Size, p.search.Dim)})
	}
	if p.search.Refits {
		add(split.HeadBeforeRefit, p.result.Tested)
	}
	if p.result.Validated != nil {
		add(split.HeadBeforeValidation, p.result.Validated)
	}
	return all
}

// Fitted implements method.Method. Given the hashes of all images, training split first, it returns those that the head has seen. A
// refitted head has seen all images. Any other has seen the training images of the test fold, and a catalogue's unlabelled images.
func (p *linearProbe) Fitted(hashes []uint64) (fitted []uint64) {
	// Unscored is a catalogue without test images.
	if p.search.Refits || p.Plan.Unscored() {
		return hashes
	}
	// The unlabelled images, [first, end), are the last of the training split.
	end := len(p.Data.Train.Images)
	first := end - p.Plan.Guessed
	fitted = slices.Clone(hashes[first:end])
	// Without the unlabelled images, the hashes are in the order of the pool, which the fold's indices refer to.
	ofPool := slices.Concat(hashes[:first], hashes[end:])
	for _, i := range p.Plan.Test.Train {
		fitted = append(fitted, ofPool[i])
	}
	return fitted
}

// Used implements method.Method. All images count as read, whatever the step.
func (*linearProbe) Used(images []int, _ run.Step) []int { return images }
