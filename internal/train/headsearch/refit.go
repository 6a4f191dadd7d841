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

// refits are the heads of the chosen candidate, one for each fold on which it is fitted again.
type refits struct {
	// folds has, in this order: the test, the final fit if there is one, the validation folds, and the open-set folds. An open-set fold
	// holds classes out. These folds are added only if no validation fold has new classes that could stand for impostors.
	folds                         []split.Fold
	firstValidation, firstOpenSet int // indices in folds

	heads     []float32 // [len(folds), headWidth]
	headWidth int
}

// head returns a view of the head of fold i.
func (f *refits) head(i int) Head { return f.heads[i*f.headWidth:][:f.headWidth] }

// validates reports whether fold i is a validation fold.
func (f *refits) validates(i int) bool { return i >= f.firstValidation && i < f.firstOpenSet }

// refit completes r with the heads of the chosen candidate, its scores at other embedding sizes, and the threshold for "unknown".
func (s *Search) refit(ctx context.Context, c scoring.Candidate, validation []split.Fold, r *Result) error {
	fits := s.planRefits(validation)
	err := s.fitHeads(ctx, c, fits)
	if err != nil {
		return err
	}
	if r.Sizes, err = s.project(ctx, fits); err != nil { // This may also shorten the heads, so it comes first.
		return err
	}
	r.Tested = fits.head(0)
	r.Final = fits.head(fits.firstValidation - 1) // without a final fit, this is the tested head
	if len(validation) > 0 {
		r.Validated = fits.head(fits.firstValidation)
	}
	if err := s.calibrate(ctx, fits, r); err != nil {
		return err
	}
	return s.dropUselessThreshold(ctx, r)
}

// planRefits lists the folds of the refits.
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
		fits.folds = append(fits.folds, s.affordable(openSet)...)
	}
	return fits
}

// hasNewClasses reports whether some queries of a fold are of classes that it does not train on.
func hasNewClasses(f split.Fold) bool { return f.Known < len(f.Queries) }

// fitHeads fits a candidate on each of fits.folds, and sets fits.heads.
func (s *Search) fitHeads(ctx context.Context, c scoring.Candidate, fits *refits) (err error) {
	inputs := s.Dim
	if c.InnerBlocks {
		inputs = s.width()
	}
	fits.headWidth = s.Dim*inputs + s.Dim // the matrix and the bias
	// Share divides the fits among the workers, and gives each worker all results.
	fits.heads, err = s.Share(ctx, RefitFits, len(fits.folds), fits.headWidth, func(ctx context.Context, i int, dst []float32) error {
		// A trained candidate gives a head at each stop, and the last one stays in dst.
		return s.fit(ctx, c, fits.folds[i].Train, func(h Head) error {
			if h == nil {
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
// It also collects in r.Strangers the test queries of the classes that the open-set folds hold out.
func (s *Search) calibrate(ctx context.Context, fits *refits, r *Result) error {
	searches := evaluate.Searches{Rule: s.Prediction}
	r.Strangers.Rule = s.Prediction
	for i := fits.firstValidation; i < fits.firstOpenSet; i++ {
		fold := fits.folds[i]
		queries, gallery, err := s.embed(ctx, fits.head(i), fold)
		if err != nil {
			return err
		}
		if err := searches.Add(ctx, queries, gallery, fold.Known, allThreads); err != nil {
			return err
		}
	}
	for i := fits.firstOpenSet; i < len(fits.folds); i++ {
		fold, h := fits.folds[i], fits.head(i)
		validationErr := s.addStrangers(ctx, &searches, h, fold, fold.Queries)
		knownTestQueries := s.Plan.Test.Queries[:s.Plan.Test.Known]
		testErr := s.addStrangers(ctx, &r.Strangers, h, fold, knownTestQueries)
		if err := errors.Join(validationErr, testErr); err != nil {
			return err
		}
	}
	trainingClasses := len(s.Plan.Pool.Select(s.Plan.Test.Train).Classes)
	r.Threshold, r.NoThreshold = searches.Calibrate(trainingClasses)
	r.TradeOff = searches.TradeOff()
	return nil
}

// dropUselessThreshold removes a threshold that accepts most impostors among the test images. Test images never change a threshold's value.
func (s *Search) dropUselessThreshold(ctx context.Context, r *Result) error {
	// The impostors are those that calibrate has collected. If the test has new classes, their queries are the impostors instead,
	// and the result does not need the collected ones.
	impostors := r.Strangers
	if test := s.Plan.Test; hasNewClasses(test) {
		r.Strangers = evaluate.Searches{Rule: s.Prediction}
		impostors = evaluate.Searches{Rule: s.Prediction}
		queries, gallery, err := s.embed(ctx, r.Tested, test)
		if err != nil {
			return err
		}
		ofNewClasses := evaluate.Part(queries, test.Known, queries.Len())
		if err := impostors.AddStrangers(ctx, ofNewClasses, gallery, allThreads); err != nil {
			return err
		}
	}
	if r.Threshold == nil {
		return nil
	}
	accepted := impostors.Effect(r.Threshold.Threshold).Accepted
	if accepted.Share() > evaluate.MostAccepted {
		r.Threshold = nil
		r.NoThreshold = fmt.Sprintf("the one that validation calibrated accepts %v impostors among the test images", accepted)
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

// setPoolLabels replaces the labels of some images by their classes in the pool, since each fold numbers its classes anew. Negative
// labels stay.
func (s *Search) setPoolLabels(labels []int32, images []int) {
	for k, i := range images {
		if labels[k] >= 0 {
			labels[k] = int32(s.Plan.Pool.Images[i].Class)
		}
	}
}
