package evaluate

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/retrieval"
)

// A prediction is "unknown" if its similarity is below the threshold. A scoring.Rate is how often something happened: Count times among Of
// queries, which Share divides. A scoring.Effect has three such rates for one threshold. Rejected is that of the known queries that it
// rejects, Lost the same among those that were predicted correctly, and Accepted that of the impostors that it accepts.

// Known returns how many queries at the start of a test split are of classes of the training split.
func Known(train, test *dataset.Split) (n int) {
	trained := map[string]bool{}
	for _, name := range train.Classes {
		trained[name] = true
	}
	for n < test.QueryImages && trained[test.Classes[test.Images[n].Class]] {
		n++
	}
	return n
}

// search is the outcome of searching for one query and predicting its class.
type search struct {
	scoring.Observation         // the query's class and group; Is(b) returns a copy with the value 1 or 0, for a rate
	similarity          float32 // what the threshold is compared with; -1 if the query has found no image
	correct             bool    // the predicted class is the query's
	lacksMatch          bool    // the gallery has no image of the query's class that the query may find

	answered bool               // the query has found some image; otherwise the following fields are not set
	chosen   int32              // index in the gallery of the nearest image of the predicted class
	nearest  retrieval.Neighbor // the nearest image of any class
}

// Searches are the searches on which a threshold for "unknown" is calibrated or measured. A known query has its class in the gallery.
// An impostor, or stranger, has not: its class is left out of the gallery.
type Searches struct {
	Rule string // value of eval.prediction
	All  bool   // search for every query, and not for at most mostSearches of each kind

	known, impostors []search // the outcomes so far, of the known queries and of the impostors
	// standIns are known queries that were searched for without their class, as a substitute for impostors. Training has pushed
	// the classes apart, so few of them are accepted.
	standIns []search
}

// Add searches for the queries and records the outcomes. The first knownCount queries are of classes that were trained on, and the
// others are impostors. If knownCount is 0, every query is searched for twice: as a known query with its class in the gallery, and as an
// impostor without.
func (s *Searches) Add(ctx context.Context, queries, gallery retrieval.Rows, knownCount, threads int) error {
	// Part returns a range of rows. If knownCount is 0, both parts have all queries.
	knownQueries := Part(queries, 0, cmp.Or(knownCount, queries.Len()))
	otherQueries := Part(queries, knownCount, queries.Len())
	found, err := s.predict(ctx, knownQueries, gallery, wholeGallery, threads)
	s.known = append(s.known, found...)
	if err != nil {
		return err
	}
	if otherQueries.Len() > 0 {
		return s.AddStrangers(ctx, otherQueries, gallery, threads)
	}
	// All queries are of known classes, so there are no real impostors. The same queries without their class stand in for them.
	found, err = s.predict(ctx, knownQueries, gallery, withoutOwnClass, threads)
	s.standIns = append(s.standIns, found...)
	return err
}

// AddStrangers adds the searches of queries whose classes were not trained on.
func (s *Searches) AddStrangers(ctx context.Context, queries, gallery retrieval.Rows, threads int) error {
	found, err := s.predict(ctx, queries, gallery, withoutOwnClass, threads)
	s.impostors = append(s.impostors, found...)
	return err
}

// HasStrangers reports whether any impostor was searched for.
func (s *Searches) HasStrangers() bool { return len(s.impostors) > 0 }

// mostSearches limits the queries of each kind, unless Searches.All is set.
const mostSearches = 2000

// MostThresholdPairs bounds the pairs of a query and a gallery image that Searches.Add ranks to calibrate the threshold for
// "unknown". It searches for known queries and for impostors, hence the factor 2. Cost estimates use it.
func MostThresholdPairs(queries, gallery int) int64 {
	return 2 * int64(min(queries, mostSearches)) * int64(gallery)
}

// galleryScope says among which images of the gallery a query is searched for.
type galleryScope int

const (
	wholeGallery galleryScope = iota
	withoutOwnClass
)

// predict searches for the queries, or for an evenly spread sample of them, and predicts their classes. It skips broken images.
func (s *Searches) predict(ctx context.Context, queries, gallery retrieval.Rows, scope galleryScope, threads int) (all []search, err error) {
	sampleSize := min(mostSearches, queries.Len())
	if s.All {
		sampleSize = queries.Len()
	}
	var sample []int32
	for k := range sampleSize {
		q := k * queries.Len() / sampleSize
		if queries.Labels[q] < 0 { // A negative label marks a broken image.
			continue
		}
		sample = append(sample, int32(q))
		all = append(all, search{Observation: scoring.Observe(queries, q), similarity: -1})
	}
	if len(sample) == 0 {
		return nil, nil
	}
	queries = queries.Select(sample)
	if scope == withoutOwnClass {
		queries, gallery = withLabelsAsIDs(queries), withLabelsAsIDs(gallery)
	}
	opt := retrieval.Options{Threads: threads}
	if s.All {
		opt.Progress = progress.Begin(ctx, "classes predicted", len(all))
	}
	// classify fills in the outcome of query k in all[k].
	return all, NewClassifier(gallery, s.Rule).classify(ctx, all, queries, opt)
}

// withLabelsAsIDs returns rows whose IDs are their labels. A search leaves out the rows with the query's ID, and so its whole class.
func withLabelsAsIDs(rows retrieval.Rows) retrieval.Rows {
	rows.Groups = nil // Groups are second IDs, which are not needed once the whole class is left out.
	rows.IDs = make([]int64, rows.Len())
	for i, label := range rows.Labels {
		rows.IDs[i] = int64(label)
	}
	return rows
}

const (
	// MostLost is the share of the correctly recognised images that a calibrated threshold may reject.
	MostLost = 0.1
	// MostAccepted is the share of accepted impostors beyond which a threshold is useless.
	MostAccepted = 2.0 / 3
)

// Threshold returns the highest threshold that rejects at most MostLost of the correctly recognised images, with one standard error to
// spare. enough reports whether there are enough such images to show that rate.
func (s *Searches) Threshold() (threshold float64, enough bool) {
	correct, groups := s.correctSimilarities()
	if float64(len(correct)) < 1/MostLost {
		return 0, false
	}
	// The standard error counts groups and not images, since related images are not independent. The share stays at least MostLost/2.
	standardError := math.Sqrt(MostLost * (1 - MostLost) / float64(groups))
	return quantile(correct, max(MostLost/2, MostLost-standardError)), true
}

// Calibrate returns the operating point of Threshold if that is of use, or else why there is none. An operating point is a threshold
// with its true accept rate (TAR), the share of known queries that get their own class, and its false accept rate (FAR), the share of
// impostors that get any. classes is the number of classes that were trained on.
func (s *Searches) Calibrate(classes int) (point *retrieval.OperatingPoint, whyNot string) {
	threshold, enough := s.Threshold()
	switch {
	// Without real impostors, the stand-ins are used below, and they need at least three classes.
	case !s.HasStrangers() && classes < 3:
		return nil, "there are too few classes to hold any out as impostors"
	case !enough:
		return nil, fmt.Sprintf("only %s recognised correctly, too few to calibrate it",
			usertext.Count(s.Accuracy().Count, "validation image was", "validation images were"))
	}
	// e.Accepted counts only real impostors, so accepted is measured separately, on the stand-ins if necessary.
	e, accepted := s.Effect(threshold), acceptanceRate(s.impostorsOrStandIns(), threshold)
	if accepted.Share() > MostAccepted {
		return nil, fmt.Sprintf("the calibrated one rejects %.0f %% of the correct matches, but accepts %.0f %% of the impostors in validation",
			100*e.Lost.Share(), 100*accepted.Share())
	}
	correctlyAccepted := e.Lost.Of - e.Lost.Count
	return &retrieval.OperatingPoint{Threshold: threshold, TAR: float64(correctlyAccepted) / float64(len(s.known)), FAR: accepted.Share()}, ""
}

// impostorsOrStandIns returns the real impostors, or the stand-ins if there are none.
func (s *Searches) impostorsOrStandIns() []search {
	if s.HasStrangers() {
		return s.impostors
	}
	return s.standIns
}

// Accuracy is how often the class is predicted correctly without a threshold, among the queries whose class the gallery has.
func (s *Searches) Accuracy() scoring.Rate {
	var all []scoring.Observation
	for _, outcome := range s.known {
		if !outcome.lacksMatch {
			all = append(all, outcome.Is(outcome.correct))
		}
	}
	return scoring.NewRate(all)
}

// UseStandIns uses the stand-ins as impostors, unless there are real ones. Effect and HasStrangers then count them as such.
func (s *Searches) UseStandIns() {
	if !s.HasStrangers() {
		s.impostors = s.standIns
	}
}

// Verify sets the genuine and the impostor scores of a verification from these searches. Without real impostors, it uses the
// stand-ins. A genuine score is the similarity of a known query whose class the gallery has.
func (s *Searches) Verify(v *retrieval.Verification) {
	v.Genuine, v.Impostor = nil, nil
	for _, outcome := range s.known {
		if outcome.correct {
			v.Genuine = append(v.Genuine, outcome.similarity)
		} else if !outcome.lacksMatch {
			// A wrong prediction is an error at every threshold.
			v.Genuine = append(v.Genuine, float32(math.Inf(-1)))
		}
	}
	for _, outcome := range s.impostorsOrStandIns() {
		v.Impostor = append(v.Impostor, outcome.similarity)
	}
}

// correctSimilarities returns the similarities of the correctly recognised images in ascending order, and the number of their groups.
func (s *Searches) correctSimilarities() (similarities []float32, groups int) {
	distinctGroups := map[int64]bool{}
	for _, outcome := range s.known {
		if outcome.correct {
			similarities = append(similarities, outcome.similarity)
			distinctGroups[outcome.Group] = true
		}
	}
	slices.Sort(similarities)
	return similarities, len(distinctGroups)
}

// quantile returns the value below which at most the given share of ascending values lies.
func quantile(sorted []float32, share float64) float64 {
	// n values divide the range into n+1 intervals, so the value of rank k, from 1, has the expected share k/(n+1) below it.
	rank := int(share * float64(len(sorted)+1))
	return float64(sorted[max(0, rank-1)])
}

// TradeOff measures ascending thresholds that reject from 1 % to half of the correctly recognised images. They are rounded down to four
// decimals, so that a threshold which a user copies from a table has exactly these rates. It is nil if there are too few such images.
func (s *Searches) TradeOff() (all []scoring.Effect) {
	correct, _ := s.correctSimilarities()
	if float64(len(correct)) < 1/MostLost {
		return nil
	}
	for _, share := range []float64{0.01, 0.05, 0.1, 0.2, 0.3, 0.5} {
		all = append(all, *s.Effect(math.Floor(1e4*quantile(correct, share)) / 1e4))
	}
	return slices.Compact(all)
}

// Effect measures what a threshold does to the known queries and to the impostors. It ignores the stand-ins, except after UseStandIns.
func (s *Searches) Effect(threshold float64) *scoring.Effect {
	var rejected, lost []scoring.Observation
	for _, outcome := range s.known {
		o := outcome.Is(float64(outcome.similarity) < threshold)
		rejected = append(rejected, o)
		if outcome.correct {
			lost = append(lost, o)
		}
	}
	return &scoring.Effect{Threshold: threshold, Rejected: scoring.NewRate(rejected), Lost: scoring.NewRate(lost), Accepted: acceptanceRate(s.impostors, threshold)}
}

// acceptanceRate returns the rate of searches whose similarity reaches a threshold.
func acceptanceRate(searches []search, threshold float64) scoring.Rate {
	var all []scoring.Observation
	for _, outcome := range searches {
		all = append(all, outcome.Is(float64(outcome.similarity) >= threshold))
	}
	return scoring.NewRate(all)
}
