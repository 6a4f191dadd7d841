package headsearch

import (
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/metrix"
)

// A catalogue has few labelled images of each class, so it hardly shows how a class varies. Its head is a within-class whitening with
// guessed labels (pseudo-labels) for the images of Search.Unlabelled. Each round guesses with the head of the previous round, and keeps
// the more confident half of each class.
//
// Features are flat rows of s.width() values: the s.Dim pooled ones, and then those of inner blocks. Embeddings have s.Dim values.

const (
	guessRounds      = 3
	guessTemperature = 0.07 // temperature of the softmax over an image's similarities to the centroids of the classes
	balancingSteps   = 2    // steps of Sinkhorn's algorithm; more would hurt where the images show only some classes
	guessBlock       = 256  // unlabelled images whose similarities to all classes are in memory at a time
)

// guess is the class of an unlabelled image, and its probability. image is the index of its row in Search.Unlabelled. class is numbered
// among the labelled images of the fit.
type guess struct {
	image, class int
	confidence   float64
}

// validateGuesses scores these candidates on the folds, and returns them in this order:
//
//  1. the pretrained model;
//  2. a whitening with guessed labels and fixedShrinkage, the shrinkage that needs no validation;
//  3. the same with the given shrinkage, which suits the labelled images, if that is lower;
//  4. the previous one with inner blocks, if they are optional.
//
// Without folds, it returns the first two unscored. It also removes the broken images from s.Unlabelled.
func (s *Search) validateGuesses(ctx context.Context, folds []split.Fold, shrinkage float64) ([]scoring.Candidate, error) {
	// A broken image has a row of zeros, and is dropped.
	rows := slices.Collect(slices.Chunk(s.Unlabelled, s.width()))
	s.Unlabelled = slices.Concat(slices.DeleteFunc(rows, evaluate.IsZero)...)
	// A candidate is appended by value, so each further one is the one before with one change. Guessed counts the unlabelled images.
	whitening := scoring.Candidate{InnerBlocks: s.OnlyInner, Shrinkage: fixedShrinkage, Guessed: len(s.Unlabelled) / s.width()}
	all := []scoring.Candidate{{}, whitening} // the zero candidate is the pretrained model
	if len(folds) == 0 {
		return all, nil
	}
	if shrinkage < whitening.Shrinkage {
		whitening.Shrinkage = shrinkage
		all = append(all, whitening)
	}
	if len(s.Inner) > 0 && !s.OnlyInner {
		whitening.InnerBlocks = true
		all = append(all, whitening)
	}
	// Share spreads one fit for each fold and candidate over the workers. Each fit writes sumWidth sums of scores to dst.
	// tally turns the sums of all folds into the candidates' scores.
	n := len(all)
	sums, err := s.Share(ctx, "guessed labels", n*len(folds), sumWidth, func(ctx context.Context, i int, dst []float32) error {
		candidate, fold := all[i%n], folds[i/n]
		return s.fit(ctx, candidate, fold.Train, func(h Head) error { return s.score(ctx, dst, h, s.Dim, fold) })
	})
	tally(all, sums)
	return all, err
}

// addGuesses adds the best whitening with guessed labels to the candidates of a search, and returns the index of the chosen candidate.
// best is the index of the best other candidate. The plan trusts the guesses if there are enough unlabelled images. They are then chosen
// unless they validate worse by more than chance.
func (s *Search) addGuesses(ctx context.Context, result *Result, best int, folds []split.Fold) (chosen int, err error) {
	// result.Candidates begins with the pretrained model and the best plain whitening, whose shrinkage is also tried with guesses.
	base, plainWhitening := result.Candidates[0], result.Candidates[1]
	all, err := s.validateGuesses(ctx, folds, plainWhitening.Shrinkage)
	if err != nil {
		return 0, err
	}
	// choose returns the index of the best candidate, given the pretrained model as the base.
	whitenings := all[1:]
	guessed := whitenings[s.choose(whitenings, base)]
	result.Candidates = append(result.Candidates, guessed)
	// Merit is the score by which heads are selected, here without the penalty for a trained head. base.Jobs has the pretrained
	// model's scores. Margin is a standard error.
	const trained = false
	behind := result.Candidates[best].Merit(trained, base.Jobs) - guessed.Merit(trained, base.Jobs)
	if s.Plan.TrustsGuesses() && behind <= guessed.Margin() {
		return len(result.Candidates) - 1, nil
	}
	return s.choose(result.Candidates, base), nil
}

// searchCatalogue is Run for a catalogue with about one labelled image per class (split.Plan.Bare). Without validation images, nothing
// could reject the whitening, so it is chosen.
func (s *Search) searchCatalogue(ctx context.Context, folds []split.Fold) (*Result, error) {
	all, err := s.validateGuesses(ctx, folds, fixedShrinkage)
	if err != nil {
		return nil, err
	}
	result := &Result{Candidates: all}
	chosen := &all[1] // the first whitening, which follows the pretrained model
	if len(folds) > 0 {
		chosen = &all[s.choose(all, all[0])]
	}
	chosen.Chosen = true
	err = s.refit(ctx, *chosen, folds, result) // This fits the delivered heads, and calibrates the threshold for "unknown".
	if len(folds) == 0 {
		result.NoThreshold = "a catalogue has no labelled validation images"
	}
	return result, err
}

// guessedWhitening fits a candidate's whitening on the given labelled images and on the unlabelled images, with guessed labels.
// Each of the guessRounds guesses anew and fits anew, and the last head is returned.
func (s *Search) guessedWhitening(ctx context.Context, c scoring.Candidate, images []int) (h Head, err error) {
	width := s.width()
	labelled := s.Plan.Pool.Select(images) // a split of these images, whose classes are numbered from 0
	features := s.featuresOfAll(images, width)
	var kept []guess
	// In the first round h is nil, which leaves the features as they are.
	for round := range guessRounds {
		if kept, err = s.guessLabels(ctx, h, features, labelled, kept); err != nil {
			return nil, err
		}
		// extended is a search whose pool has the labelled images and then the kept guesses, so that the ordinary whitening can be
		// fitted on all of them. It gets its own cache of fits, since its image indices mean other images than those of s.
		pool := &dataset.Split{Images: slices.Clone(labelled.Images)}
		extended := Search{Plan: &split.Plan{Pool: pool}, Features: slices.Clone(features), Dim: s.Dim, Inner: s.Inner, fits: newInnerFits()}
		for _, g := range kept {
			pool.Images = append(pool.Images, dataset.Image{Class: g.class})
			extended.Features = append(extended.Features, s.Unlabelled[g.image*width:][:width]...)
		}
		all := make([]int, len(pool.Images))
		for i := range all {
			all[i] = i
		}
		// Only the last round takes the inner blocks, because guessLabels applies a head to the pooled features alone.
		isLastRound := round == guessRounds-1
		h, err = extended.initialWhitening(ctx, scoring.Candidate{InnerBlocks: c.InnerBlocks && isLastRound, Shrinkage: c.Shrinkage}, all)
		if err != nil {
			return nil, err
		}
	}
	return h, nil
}

// guessLabels guesses the classes of the unlabelled images, and returns the more confident half of each class's guesses. A class's
// centroid comes from its labelled images, whose features are given, and from the earlier guesses.
func (s *Search) guessLabels(ctx context.Context, h Head, features []float32, labelled *dataset.Split, earlier []guess) ([]guess, error) {
	labelledRows, err := s.centredEmbeddings(ctx, h, features)
	if err != nil {
		return nil, err
	}
	unlabelledRows, err := s.centredEmbeddings(ctx, h, s.Unlabelled)
	if err != nil {
		return nil, err
	}
	var trueLabels []guess // The known labels take the form of guesses, with indices in labelledRows, so that centroids accepts them.
	for i, im := range labelled.Images {
		trueLabels = append(trueLabels, guess{image: i, class: im.Class})
	}
	// The two unit means of a class are added, so its labelled images weigh as much as all its guesses.
	centroids := s.centroids(labelledRows, trueLabels, len(labelled.Classes))
	for k, v := range s.centroids(unlabelledRows, earlier, len(labelled.Classes)) {
		centroids[k] += v
	}
	guesses, err := s.assignClasses(ctx, unlabelledRows, unitRows(centroids, s.Dim))
	if err != nil {
		return nil, err
	}
	slices.SortStableFunc(guesses, func(a, b guess) int { return cmp.Compare(b.confidence, a.confidence) })
	return confidentHalf(guesses, len(labelled.Classes)), nil
}

// confidentHalf returns the more confident half of each class's guesses, rounded up. guesses is sorted by falling confidence.
func confidentHalf(guesses []guess, classes int) (kept []guess) {
	total, taken := make([]int, classes), make([]int, classes)
	for _, g := range guesses {
		total[g.class]++
	}
	for _, g := range guesses {
		if 2*taken[g.class] < total[g.class] {
			taken[g.class]++
			kept = append(kept, g)
		}
	}
	return kept
}

// centredEmbeddings applies h to the pooled features, centres the embeddings on their own mean, and normalises them. The labelled and
// the unlabelled images are centred separately, which removes what each kind has in common, such as a studio's background.
func (s *Search) centredEmbeddings(ctx context.Context, h Head, features []float32) ([]float32, error) {
	pooled := columns(features, s.width(), 0, s.Dim) // the first Dim values of each row
	x, err := h.Apply(ctx, pooled, s.Dim)
	mean := make([]float64, s.Dim)
	for i, v := range x {
		mean[i%s.Dim] += float64(v) / float64(len(x)/s.Dim)
	}
	for i := range x {
		x[i] -= float32(mean[i%s.Dim])
	}
	return unitRows(x, s.Dim), err
}

// unitRows returns a copy of x whose rows of dim values have unit length. A row of zeros stays zero.
func unitRows(x []float32, dim int) []float32 {
	unit := make([]float32, len(x))
	metrix.Normalize(unit, x, dim)
	return unit
}

// centroids returns the unit mean of each class's rows of x, or zeros if it has none. members says which rows a class has.
func (s *Search) centroids(x []float32, members []guess, classes int) []float32 {
	sums := make([]float32, classes*s.Dim)
	for _, g := range members {
		for k, v := range x[g.image*s.Dim:][:s.Dim] {
			sums[g.class*s.Dim+k] += v
		}
	}
	return unitRows(sums, s.Dim)
}

// assignClasses guesses the class of each row of x. A few steps of Sinkhorn's algorithm divide each class's probabilities by their total
// over all rows, so that no class attracts most images.
func (s *Search) assignClasses(ctx context.Context, x, centroids []float32) (guesses []guess, err error) {
	priors := slices.Repeat([]float64{1}, len(centroids)/s.Dim)
	for range balancingSteps {
		totals := make([]float64, len(priors))
		err := s.visitProbabilities(ctx, x, centroids, priors, func(p []float64) {
			for class, v := range p {
				totals[class] += v
			}
		})
		if err != nil || len(x) == 0 {
			return nil, err
		}
		for class, total := range totals {
			priors[class] /= total
		}
	}
	err = s.visitProbabilities(ctx, x, centroids, priors, func(p []float64) {
		confidence := slices.Max(p)
		class := max(0, slices.Index(p, confidence)) // Index does not find a NaN.
		guesses = append(guesses, guess{image: len(guesses), class: class, confidence: confidence})
	})
	return guesses, err
}

// visitProbabilities calls visit with the class probabilities of each row of x, in turn. They are the softmax of the row's similarities
// to the centroids, weighted by the classes' priors. p is valid only during the call.
func (s *Search) visitProbabilities(ctx context.Context, x, centroids []float32, priors []float64, visit func(p []float64)) error {
	a := &algebra{ctx: ctx}
	p := make([]float64, len(centroids)/s.Dim)
	for block := range slices.Chunk(x, guessBlock*s.Dim) {
		blockSimilarities := a.products(block, centroids, s.Dim) // [rows of the block, classes]; an error is left in a.err
		if a.err != nil {
			return a.err
		}
		for similarities := range slices.Chunk(blockSimilarities, len(p)) {
			sum := 0.0
			for class, v := range similarities {
				p[class] = float64(priors[class] * math.Exp(float64(v)/guessTemperature))
				sum += p[class]
			}
			for class := range p {
				p[class] /= sum
			}
			visit(p)
		}
	}
	return nil
}
