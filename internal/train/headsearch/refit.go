package headsearch

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/results/scoring"
)

// This file has the last stage of a search. The chosen candidate is fitted again, which gives the heads of the Result. The threshold
// for "unknown" is then calibrated: a query that is less similar to the gallery than this is rejected as an impostor.

// refits are the heads of the chosen candidate, one for each fold on which it is fitted again.
type refits struct {
	// folds has, in this order: the test fold, the fold of the delivered head if it has its own, the validation folds, and the open-set
	// folds. An open-set fold holds some training classes out, whose images then serve as impostors. Open-set folds are added only
	// if no validation fold has new classes.
	folds                         []split.Fold
	firstValidation, firstOpenSet int // indices in folds

	heads     []float32 // [len(folds), headWidth]
	headWidth int
}

// head returns a view of the head of fold i.
func (f *refits) head(i int) Head { return f.heads[i*f.headWidth:][:f.headWidth] }

// isValidationFold reports whether fold i is a validation fold.
func (f *refits) isValidationFold(i int) bool { return i >= f.firstValidation && i < f.firstOpenSet }

// refit completes result with the heads of the chosen candidate, its scores at other embedding sizes, and the threshold for "unknown".
func (s *Search) refit(ctx context.Context, chosen scoring.Candidate, validation []split.Fold, result *Result) error {
	fits := s.planRefits(validation)
	err := s.fitHeads(ctx, chosen, fits)
	if err != nil {
		return err
	}
	// project scores the embedding sizes. If Search.Size asks for it, project also shortens the heads in place, so it comes first.
	if result.Sizes, err = s.project(ctx, fits); err != nil {
		return err
	}
	result.Tested = fits.head(0)
	result.Final = fits.head(fits.firstValidation - 1) // This is the tested head again, unless Search.Refits has added a fold.
	if len(validation) > 0 {
		result.Validated = fits.head(fits.firstValidation)
	}
	if err := s.calibrate(ctx, fits, result); err != nil {
		return err
	}
	return s.dropUselessThreshold(ctx, result)
}

// planRefits lists the folds of the refits. usable drops the training images that are broken or outside the search's sample.
// affordable does so too, and keeps only as many folds as the search needs and can afford.
func (s *Search) planRefits(validation []split.Fold) *refits {
	fits := &refits{folds: []split.Fold{s.usable(s.Plan.Test)}}
	if s.Refits { // The delivered head is fitted on more images than the tested one.
		fits.folds = append(fits.folds, s.usable(split.Fold{Train: s.Plan.Final}))
	}
	fits.firstValidation = len(fits.folds)
	fits.folds = append(fits.folds, validation...)
	fits.firstOpenSet = len(fits.folds)
	if !slices.ContainsFunc(validation, hasNewClasses) {
		openSet := slices.DeleteFunc(s.Plan.OpenSet(), func(f split.Fold) bool { return !hasNewClasses(f) })
		fits.folds = append(fits.folds, s.validationFolds(openSet)...)
	}
	return fits
}

// hasNewClasses reports whether some queries of a fold are of classes that it does not train on.
func hasNewClasses(f split.Fold) bool { return f.Known < len(f.Queries) }

// fitHeads fits a candidate on each of fits.folds, and sets fits.heads.
func (s *Search) fitHeads(ctx context.Context, c scoring.Candidate, fits *refits) (err error) {
	inputs := s.Dim
	if c.InnerBlocks { // The head reads the features of inner blocks besides the pooled ones.
		inputs = s.width()
	}
	fits.headWidth = s.Dim*inputs + s.Dim // the matrix and the bias
	// Share divides the fits among the workers, and gives each worker all results.
	fits.heads, err = s.Share(ctx, RefitFits, len(fits.folds), fits.headWidth, func(ctx context.Context, i int, dst []float32) error {
		// A trained candidate gives a head after each of Search.Stops that it reaches, and the last one stays in dst.
		return s.fit(ctx, c, fits.folds[i].Train, func(h Head) error {
			if h == nil { // A nil head leaves the features as they are, but dst needs its values.
				h = identity(s.Dim)
			}
			copy(dst, h)
			return nil
		})
	})
	return err
}

// allThreads is the number of threads that stands for all cores, in the searches below.
const allThreads = 0

// calibrate sets the threshold for "unknown" from the queries of the validation folds, and from the impostors of the open-set folds.
// It also collects in result.Strangers the test queries of the classes that the open-set folds hold out.
func (s *Search) calibrate(ctx context.Context, fits *refits, result *Result) error {
	// A Searches records the outcomes of queries in a gallery. Its Rule says how a class is predicted from the neighbours.
	calibration := evaluate.Searches{Rule: s.Prediction}
	result.Strangers.Rule = s.Prediction
	for i := fits.firstValidation; i < fits.firstOpenSet; i++ {
		fold := fits.folds[i]
		queries, gallery, err := s.embed(ctx, fits.head(i), fold)
		if err != nil {
			return err
		}
		if err := calibration.Add(ctx, queries, gallery, fold.Known, allThreads); err != nil {
			return err
		}
	}
	for i := fits.firstOpenSet; i < len(fits.folds); i++ {
		fold, h := fits.folds[i], fits.head(i)
		validationErr := s.addStrangers(ctx, &calibration, h, fold, fold.Queries)
		// A held-out class is new to this fold's head, so its test images can serve as impostors too.
		knownTestQueries := s.Plan.Test.Queries[:s.Plan.Test.Known]
		testErr := s.addStrangers(ctx, &result.Strangers, h, fold, knownTestQueries)
		if err := errors.Join(validationErr, testErr); err != nil {
			return err
		}
	}
	trainingClasses := len(s.Plan.Pool.Select(s.Plan.Test.Train).Classes)
	result.Threshold, result.NoThreshold = calibration.Calibrate(trainingClasses)
	result.TradeOff = calibration.TradeOff()
	return nil
}

// dropUselessThreshold removes a threshold that accepts most impostors among the test images. Test images never change a threshold's value.
// If the test has new classes, it also empties result.Strangers, with or without a threshold.
func (s *Search) dropUselessThreshold(ctx context.Context, result *Result) error {
	// The impostors are those that calibrate has collected. If the test has new classes, their queries are the impostors instead,
	// and the result does not need the collected ones.
	impostors := result.Strangers
	if test := s.Plan.Test; hasNewClasses(test) {
		result.Strangers = evaluate.Searches{Rule: s.Prediction}
		impostors = evaluate.Searches{Rule: s.Prediction}
		queries, gallery, err := s.embed(ctx, result.Tested, test)
		if err != nil {
			return err
		}
		ofNewClasses := evaluate.Part(queries, test.Known, queries.Len())
		if err := impostors.AddStrangers(ctx, ofNewClasses, gallery, allThreads); err != nil {
			return err
		}
	}
	if result.Threshold == nil {
		return nil
	}
	accepted := impostors.Effect(result.Threshold.Threshold).Accepted // the impostors that the threshold lets through
	if accepted.Share() > evaluate.MostAccepted {
		result.Threshold = nil
		result.NoThreshold = fmt.Sprintf("the one that validation calibrated accepts %v impostors among the test images", accepted)
	}
	return nil
}

// addStrangers adds impostor searches to dst. Of the given images, the queries are those whose classes the fold holds out. The
// gallery is the fold's training images.
func (s *Search) addStrangers(ctx context.Context, dst *evaluate.Searches, h Head, fold split.Fold, images []int) error {
	heldOut := map[int]bool{}
	for _, i := range fold.Queries[fold.Known:] {
		heldOut[s.Plan.Pool.Images[i].Class] = true
	}
	impostors := slices.DeleteFunc(slices.Clone(images), func(i int) bool { return !heldOut[s.Plan.Pool.Images[i].Class] })
	if len(impostors) == 0 {
		return nil
	}
	queries, gallery, err := s.embed(ctx, h, split.Fold{Gallery: fold.Train, Queries: impostors})
	if err != nil {
		return err
	}
	s.setPoolLabels(queries.Labels, impostors)
	s.setPoolLabels(gallery.Labels, fold.Train)
	return dst.AddStrangers(ctx, queries, gallery, allThreads)
}

// setPoolLabels sets labels[k] to the class that images[k] has in the pool. embed numbers the classes of each fold anew, but one
// Searches collects several folds. Negative labels stay.
func (s *Search) setPoolLabels(labels []int32, images []int) {
	for k, i := range images {
		if labels[k] >= 0 {
			labels[k] = int32(s.Plan.Pool.Images[i].Class)
		}
	}
}
