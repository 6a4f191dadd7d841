// Package headsearch chooses, by cross-validation on cached features, how the head of a pretrained model is made, and makes it.
//
// The candidates are the pretrained model, within-class whitening, a trained head, a head trained on whitened features, and that
// with Metrix. Each is an affine map of the features, so the one that is chosen becomes the residual head of the network, which
// every engine and export format has. If whitening does better with the features of inner blocks, heads are trained on that too.
//
// Metrix is mixup for metric learning. Inner blocks are layers inside the backbone, whose means are appended to the pooled features.
// The shrinkage of a whitening is the weight of the identity in its covariance matrix. A fold (split.Fold) lists training images,
// queries and a gallery by their index in the plan's pool of images. Its first Known queries are of classes that it trains on, and the
// others are of new classes. An impostor, or stranger, is a query whose class is not in the gallery.
//
// The work is a fixed list of fits. A fit makes or scores heads for one fold. Each is a function of the features and the seed, and
// runs on one worker, so the result has the same bits for any number of workers.
//
// [Whiten] is the whitening without a search, with which full fine-tuning begins and ends.
package headsearch

import (
	"context"
	"slices"

	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/retrieval"
)

// shrinkages lists the shrinkages with which whitening is tried, the most cautious first.
var shrinkages = []float64{0.9, 0.7, 0.5, 0.3, 0.15, 0.05}

// enoughQueries is the number of queries that gives Recall@1 a standard error below one percentage point.
const enoughQueries = 3000

// RefitFits is the name under which Search.Share gets the fits of the chosen head.
const RefitFits = "refit"

// Search is one search for a head. The caller sets all exported fields; Trainer.Attach sets Mixing and Train. It then calls Settle
// and Run, on every worker.
//
// A scoring.Candidate describes a head, and has its scores once it is validated. Shrinkage is 0 without whitening, and Steps is 0
// without training. Mixed says that the training uses Metrix. InnerBlocks and Guessed say that the whitening takes the features of
// inner blocks, or images with guessed labels.
type Search struct {
	Plan     *split.Plan // the pool of images and its folds; Settle may replace it
	Features []float32   // the pooled and the inner features of each image, by Plan.FeatureRow; zeros for a broken image
	// Dim is the number of pooled features, and of the outputs of every head.
	Dim       int
	Inner     []int // the widths of the means of inner blocks, which follow the pooled features; nil if they are not tried
	OnlyInner bool  // only candidates with inner blocks can be chosen
	Size      int   // dimension of the embeddings, at most Dim; 0 for Dim
	Refits    bool  // the final head is fitted on Plan.Final, and not on Plan.Test.Train
	// Unlabelled are the features of the images without a label, if the plan is that of a catalogue.
	Unlabelled []float32
	// Prediction is the rule of eval.prediction for which the threshold is calibrated.
	Prediction string

	// Stops are the steps after which a trained head is validated, in ascending order; without any, no head is trained.
	Stops []int64
	// Mixing has the values of Candidate.Mixed that are tried: false, true, or both. The first is the recipe's own.
	Mixing []bool
	// Train trains a residual head for the given number of steps, on the rows x of the given images. After each of Stops up to that number,
	// it calls stop with the head's parameters. Several goroutines call Train.
	Train func(ctx context.Context, x []float32, images []int, mixed bool, steps int64, stop func(params []float32) error) error
	// Share runs n fits, each of which fills dst with width values, on any workers, and returns the values of all fits, in their
	// order. It is a collective, with the given name: all workers must call it alike.
	Share func(ctx context.Context, name string, n, width int, fit func(ctx context.Context, i int, dst []float32) error) ([]float32, error)

	fits *innerFits // the cached whitenings of inner blocks; nil outside Run
}

// Result is what a search has found.
type Result struct {
	Candidates []scoring.Candidate // the best candidate of each kind, the pretrained model first
	Sizes      []scoring.Size      // validation scores of the chosen candidate at several embedding sizes
	Validated  Head                // the chosen head, fitted on the first validation fold; nil if there is no fold
	Tested     Head                // the chosen head, fitted on Plan.Test.Train
	Final      Head                // the head that the run delivers
	// Threshold is the threshold for "unknown". If it is nil, NoThreshold says why.
	Threshold   *retrieval.OperatingPoint
	NoThreshold string
	TradeOff    []scoring.Effect // effects of other thresholds, in validation
	// Strangers are searches for test images in a gallery without their class (impostors). They are used if the test has no new classes.
	Strangers evaluate.Searches
}

// Run validates the candidates, chooses one, and fits it for the test and for the delivered model.
func (s *Search) Run(ctx context.Context) (*Result, error) {
	s.fits = newInnerFits()
	defer func() { s.fits = nil }()
	folds := s.validationFolds(s.Plan.Validation)
	// A catalogue has Plan.Guessed unlabelled images, whose labels are guessed. It gets a search of its own if nearly all its classes
	// have a single labelled image (Bare), or if there is nothing to validate on.
	isCatalogue := s.Plan.Guessed > 0
	if s.Plan.Bare || isCatalogue && len(folds) == 0 {
		return s.searchCatalogue(ctx, folds)
	}
	// closedForm has the candidates with a closed form: the pretrained model, which is the baseline, and then the whitenings.
	closedForm, err := s.validateWhitening(ctx, folds)
	if err != nil {
		return nil, err
	}
	// s.best and s.choose return the index of the best of some candidates. One that is clearly worse than base ranks last. choose
	// considers only those that the run can deliver (OnlyInner).
	base, byShrinkage := closedForm[0], closedForm[1:]
	plain := byShrinkage[s.best(byShrinkage, base)] // the best whitening without inner blocks
	result := &Result{Candidates: []scoring.Candidate{base, plain}}
	whitenings := []scoring.Candidate{plain} // the whitenings on which heads are trained
	if len(s.Inner) > 0 {
		inner, err := s.validateInnerBlocks(ctx, folds, base)
		if err != nil {
			return nil, err
		}
		result.Candidates = append(result.Candidates, inner)
		// Heads are trained on inner blocks only if their whitening is chosen over the plain one.
		if innerWins := s.choose([]scoring.Candidate{plain, inner}, base) == 1; innerWins {
			whitenings = append(whitenings, inner)
		}
	}
	if len(s.Stops) > 0 {
		trained, err := s.validateTraining(ctx, folds, whitenings, base)
		if err != nil {
			return nil, err
		}
		result.Candidates = append(result.Candidates, trained...)
	}
	best := s.choose(result.Candidates, base)
	if s.Plan.Guessed > 0 { // A whitening with guessed labels is one more candidate, and may become the best.
		best, err = s.addGuesses(ctx, result, best, folds)
		if err != nil {
			return nil, err
		}
	}
	chosen := &result.Candidates[best]
	chosen.Chosen = true
	// refit fills in the rest of the result: the heads, the scores at other sizes, and the threshold.
	return result, s.refit(ctx, *chosen, folds, result)
}

// validationFolds returns the folds on which the search validates, without unusable training images. The function affordable (cost.go)
// takes as many of all as give enough queries, or as the search can afford.
func (s *Search) validationFolds(all []split.Fold) []split.Fold {
	folds := affordable(all, s.Dim)
	for i, f := range folds {
		folds[i] = s.usable(f)
	}
	return folds
}

// usable removes broken images, and images outside the search's sample, from the training images of a fold.
func (s *Search) usable(f split.Fold) split.Fold {
	f.Train = slices.DeleteFunc(slices.Clone(s.Plan.Fitted(f.Train)), func(i int) bool { return evaluate.IsZero(s.featuresOf(i, s.Dim)) })
	return f
}

// featuresOf returns the first width features of an image, without copying them. With s.Dim, these are its pooled features.
func (s *Search) featuresOf(image, width int) []float32 {
	return s.Features[s.Plan.FeatureRow(image)*s.width():][:width]
}

// featuresOfAll returns a copy of the first width features of some images, one image after the other.
func (s *Search) featuresOfAll(images []int, width int) []float32 {
	x := make([]float32, 0, len(images)*width)
	for _, i := range images {
		x = append(x, s.featuresOf(i, width)...)
	}
	return x
}

// labels returns the class of each of some images.
func (s *Search) labels(images []int) []int32 {
	labels := make([]int32, len(images))
	for k, i := range images {
		labels[k] = int32(s.Plan.Pool.Images[i].Class)
	}
	return labels
}

// scatterOf returns the mean and the within-class covariance of the pooled features of some images, from which whitenings are made.
func (s *Search) scatterOf(ctx context.Context, images []int) (*scatter, error) {
	return newScatter(ctx, s.featuresOfAll(images, s.Dim), s.labels(images), s.Dim)
}

// validateWhitening scores the pretrained model, and then whitening with each shrinkage.
func (s *Search) validateWhitening(ctx context.Context, folds []split.Fold) ([]scoring.Candidate, error) {
	all := []scoring.Candidate{{}} // The zero candidate is the pretrained model.
	for _, shrinkage := range shrinkages {
		all = append(all, scoring.Candidate{Shrinkage: shrinkage})
	}
	// A fit scores all candidates on one fold. A score is sumWidth sums over the fold's queries, from which tally gives each candidate
	// its means over all folds.
	sums, err := s.Share(ctx, "whitening", len(folds), len(all)*sumWidth, func(ctx context.Context, fold int, dst []float32) error {
		statistics, err := s.scatterOf(ctx, folds[fold].Train)
		for k := 0; k < len(all) && err == nil; k++ {
			var h Head // nil is the identity
			if k > 0 {
				h = statistics.whitening(all[k].Shrinkage)
			}
			err = s.score(ctx, dst[k*sumWidth:], h, s.Dim, folds[fold])
		}
		return err
	})
	tally(all, sums)
	return all, err
}

// validateTraining returns, for each way to train a head, the candidate of its best step. Heads are trained on the plain features, and
// after each of whitenings. Only those after a whitening are tried with every value of Mixing. base is the pretrained model.
func (s *Search) validateTraining(ctx context.Context, folds []split.Fold, whitenings []scoring.Candidate, base scoring.Candidate) (found []scoring.Candidate, err error) {
	// The first kind is a head on the features without whitening, which mixes only if the recipe does.
	kinds := []scoring.Candidate{{Mixed: s.Mixing[0]}}
	for _, whitening := range whitenings {
		for _, mixed := range s.Mixing {
			kinds = append(kinds, scoring.Candidate{InnerBlocks: whitening.InnerBlocks, Shrinkage: whitening.Shrinkage, Mixed: mixed})
		}
	}
	width := len(s.Stops) * sumWidth
	// A fit trains one kind on one fold up to the last stop, and writes a score at each stop. The scores thus lie by fold, then by kind,
	// then by stop. tally expects that order for the candidates in all.
	sums, err := s.Share(ctx, "heads", len(kinds)*len(folds), width, func(ctx context.Context, i int, dst []float32) error {
		c, fold := kinds[i%len(kinds)], folds[i/len(kinds)]
		c.Steps = s.Stops[len(s.Stops)-1]
		return s.fit(ctx, c, fold.Train, func(h Head) error {
			err := s.score(ctx, dst, h, s.Dim, fold)
			dst = dst[sumWidth:] // The next stop's score follows this one.
			return err
		})
	})
	var all []scoring.Candidate
	for _, c := range kinds {
		for _, stop := range s.Stops {
			c.Steps = stop
			all = append(all, c)
		}
	}
	tally(all, sums)
	for ofKind := range slices.Chunk(all, len(s.Stops)) {
		found = append(found, ofKind[s.best(ofKind, base)])
	}
	return found, err
}

// initialWhitening returns the head that a candidate begins with, fitted on the given images. It is nil, the identity, for a candidate
// without whitening.
func (s *Search) initialWhitening(ctx context.Context, c scoring.Candidate, images []int) (Head, error) {
	if c.Guessed > 0 {
		return s.guessedWhitening(ctx, c, images)
	}
	if c.InnerBlocks {
		return s.innerWhitening(ctx, images, c.Shrinkage)
	}
	if c.Shrinkage == 0 {
		return nil, nil
	}
	statistics, err := s.scatterOf(ctx, images)
	if err != nil {
		return nil, err
	}
	return statistics.whitening(c.Shrinkage), nil
}

// fit makes the head of a candidate from some images. It calls use with the head after each stop of its training, or once if the
// candidate is not trained.
func (s *Search) fit(ctx context.Context, c scoring.Candidate, images []int, use func(Head) error) error {
	whitening, err := s.initialWhitening(ctx, c, images)
	if err != nil {
		return err
	}
	if c.Steps == 0 {
		return use(whitening)
	}
	// The head is trained on the whitened features. A whitening of inner blocks has more inputs than Dim.
	x, err := whitening.Apply(ctx, s.featuresOfAll(images, whitening.Inputs(s.Dim)), s.Dim)
	if err != nil {
		return err
	}
	return s.Train(ctx, x, images, c.Mixed, c.Steps, func(params []float32) error {
		h, err := fromResidual(params, s.Dim).after(ctx, whitening, s.Dim) // one map: the whitening, and then the trained head
		if err != nil {
			return err
		}
		return use(h)
	})
}

// Settle finds near-duplicates in the features, and replaces s.Plan with one in which they are related, so that they stay together. It
// leaves a plan that is settled already. A search on a sample keeps its split too, since another split would need other features. The
// result has the near-duplicates among the images of the final plan.
func (s *Search) Settle(ctx context.Context, threads int) (related evaluate.Related, err error) {
	// Plan.Featured is the sample of images that have features, or nil if all have. Each image is compared with all, without a head.
	images := s.Plan.Featured
	sampled := images != nil
	if !sampled {
		for i := range s.Plan.Pool.Images {
			images = append(images, i)
		}
	}
	all := split.Fold{Queries: images, Gallery: images}
	rows, err := s.Embed(ctx, nil, all)
	if err == nil {
		related, err = evaluate.FindRelated(ctx, s.Plan.Split(all), rows, evaluate.NearInFeatures, threads)
	}
	if err != nil || s.Plan.Settled || sampled {
		return related, err
	}
	s.Plan = s.Plan.WithNearDuplicates(related.Pairs)
	if len(related.Pairs) == 0 {
		return related, nil
	}
	// The new plan is settled, so this recurses once. The result is then the same as for a run that is resumed with that plan.
	return s.Settle(ctx, threads)
}
