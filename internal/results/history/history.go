// Package history holds the curves and sample results of a run in a bounded size, so that a page can draw them and a message
// can carry them, however long the run is.
package history

import (
	"math"
	"slices"
)

// mostPoints bounds the number of points and of scores of a run. Of its changes, the last mostChanges are kept.
const (
	mostPoints  = 400
	mostChanges = 100
)

// Run is the history of a run so far. It is empty at first; Step, Score and Change add to it, in order.
type Run struct {
	Run     string   `json:"run"`
	Folder  string   `json:"folder"` // the run's output folder
	Total   int64    `json:"total"`  // steps of the whole run
	Every   int      `json:"every"`  // number of steps that a point averages
	Points  []Point  `json:"points"`
	Scores  []Score  `json:"scores"`
	Changes []Change `json:"changes"`
	Images  string   `json:"images,omitempty"` // which images were scored: test, validation or training; empty if unknown
	Kept    *Kept    `json:"kept,omitempty"`   // nil until the run has selected a model
}

// Kept is the model that a run keeps. The curve does not show which that is, since selection has more rules than the highest score.
type Kept struct {
	Step           int64 `json:"step"`
	SelectedOnTest bool  `json:"selected_on_test,omitempty"` // The test images have chosen the step.
	Refit          bool  `json:"refit,omitempty"`            // The delivered model is a refit of this one.
}

// Point is the mean of consecutive steps.
type Point struct {
	Step            int64   `json:"step"`  // the last of these steps
	Steps           int     `json:"steps"` // the number of steps
	Loss            float64 `json:"loss"`
	LearningRate    float64 `json:"learning_rate"`
	ImagesPerSecond float64 `json:"images_per_second"`
}

// Score is the outcome of an evaluation, in [0, 1].
type Score struct {
	Step      int64   `json:"step"`
	RecallAt1 float64 `json:"recall_at_1"`
	MAPAtR    float64 `json:"map_at_r"`
	Head      string  `json:"head,omitempty"` // names the candidate that a head search has chosen
}

// Change is the start of a generation: a new set of workers, which takes over after Step.
type Change struct {
	Step       int64  `json:"step"`
	Generation uint64 `json:"generation"`
	Workers    int    `json:"workers"`
	Reason     string `json:"reason"`
}

// Step adds a step. It first drops the points and scores of that step and of later ones, which the run has lost and is repeating.
// When the points exceed their bound, neighbours are merged in pairs, and Every doubles.
func (r *Run) Step(p Point) {
	r.Every = max(r.Every, 1) // It is 0 in an empty Run.
	p.Steps = 1
	r.Points = before(r.Points, p.Step, func(q Point) int64 { return q.Step })
	r.Scores = before(r.Scores, p.Step, func(s Score) int64 { return s.Step })
	// The last point takes further steps until it has Every of them.
	if n := len(r.Points); n > 0 && r.Points[n-1].Steps < r.Every {
		r.Points[n-1] = mean(r.Points[n-1], p)
		return
	}
	r.Points = append(r.Points, p)
	if len(r.Points) <= mostPoints {
		return
	}
	r.Every *= 2
	half := r.Points[:0]
	for pair := range slices.Chunk(r.Points, 2) {
		half = append(half, mean(pair[0], pair[len(pair)-1])) // A last point without a neighbour is merged with itself.
	}
	r.Points = half
}

// LastStep is the last step that was added, or 0.
func (r *Run) LastStep() int64 {
	if len(r.Points) == 0 {
		return 0
	}
	return r.Points[len(r.Points)-1].Step
}

// Score adds an evaluation.
func (r *Run) Score(s Score) {
	r.Scores = append(before(r.Scores, s.Step, func(s Score) int64 { return s.Step }), s)
	if len(r.Scores) > mostPoints {
		i := r.mostDispensable()
		r.Scores = slices.Delete(r.Scores, i, i+1)
	}
}

// mostDispensable returns the index of the score whose removal leaves the smallest gap, so that a curve thins out evenly. It never
// picks the first or the last score, nor the best by Recall@1, by MAP@R or by their sum.
func (r *Run) mostDispensable() (index int) {
	bestBy := func(merit func(Score) float64) (best int) {
		for i, s := range r.Scores {
			if merit(s) > merit(r.Scores[best]) {
				best = i
			}
		}
		return best
	}
	protected := []int{
		bestBy(func(s Score) float64 { return s.RecallAt1 }),
		bestBy(func(s Score) float64 { return s.MAPAtR }),
		bestBy(func(s Score) float64 { return s.RecallAt1 + s.MAPAtR }),
	}
	smallest := int64(math.MaxInt64)
	for i := 1; i < len(r.Scores)-1; i++ {
		gap := r.Scores[i+1].Step - r.Scores[i-1].Step
		if gap < smallest && !slices.Contains(protected, i) {
			index, smallest = i, gap
		}
	}
	return index
}

// Change adds the start of a generation, unless the last change has that generation and no later step.
func (r *Run) Change(change Change) {
	if n := len(r.Changes); n > 0 && r.Changes[n-1].Generation == change.Generation && r.Changes[n-1].Step <= change.Step {
		return
	}
	r.Changes = append(r.Changes, change)
	r.Changes = r.Changes[max(len(r.Changes)-mostChanges, 0):]
}

// before returns the list without the entries of step and of later steps.
func before[T any](list []T, step int64, stepOf func(T) int64) []T {
	for len(list) > 0 && stepOf(list[len(list)-1]) >= step {
		list = list[:len(list)-1]
	}
	return list
}

// mean merges a point with the next one, weighted by their steps. A point that is merged with itself stays unchanged.
func mean(a, b Point) Point {
	if a.Step == b.Step {
		return a
	}
	n := a.Steps + b.Steps
	weigh := func(x, y float64) float64 { return (x*float64(a.Steps) + y*float64(b.Steps)) / float64(n) }
	return Point{b.Step, n, weigh(a.Loss, b.Loss), weigh(a.LearningRate, b.LearningRate), weigh(a.ImagesPerSecond, b.ImagesPerSecond)}
}
