package summary

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/retrieval"
)

// The kinds of queries: of classes that were trained on, and of others.
const (
	Seen   = "seen"
	Unseen = "unseen"
)

// Comparison has the scores of one kind of queries.
type Comparison struct {
	Classes      string `json:"classes,omitempty"` // Seen or Unseen; empty if the run has not recorded that
	Queries      int    `json:"queries"`
	Before       *Score `json:"before,omitempty"`        // nil if the initial model was not scored on these images
	WithoutMixup *Score `json:"without_mixup,omitempty"` // nil without a twin run
	After        *Score `json:"after"`                   // never nil
}

// Score is the retrieval quality of a model, in [0, 1], with standard errors.
type Score struct {
	RecallAt1   float64 `json:"recall_at_1"`
	RecallError float64 `json:"recall_at_1_standard_error"`
	MAPAtR      float64 `json:"map_at_r"`
	MAPAtRError float64 `json:"map_at_r_standard_error,omitempty"` // the first releases recorded none
	MAP         float64 `json:"map,omitempty"`                     // only in re-identification
}

// Gain is the difference of two scores in points, as a reader gets it from their percentages with one decimal.
func Gain(before, after float64) float64 {
	printed := func(score float64) float64 {
		percent, _ := strconv.ParseFloat(fmt.Sprintf("%.1f", 100*score), 64) // of a number
		return percent
	}
	return printed(after) - printed(before)
}

// EvaluatedImages says which images the evaluations of a run are of. validates counts only if the result does not say.
func EvaluatedImages(r *recipe.Recipe, result *scoring.Result, validates bool) string {
	if e := result.Final; e != nil && e.Images != "" {
		return e.Images
	}
	if result.Tested != nil {
		validates = result.Tested.Validated
	}
	switch {
	case r.Data.Protocol == recipe.ProtocolAll:
		return scoring.OnTraining
	case validates && !r.Searches(): // the evaluations of a head search are of the test images
		return scoring.OnValidation
	}
	return scoring.OnTest
}

// delivered returns the evaluation of the model that other commands take; nil if there is none yet.
func (s Source) delivered() *scoring.Evaluation {
	if s.Recipe.Searches() || s.Recipe.DeliversLast() {
		return s.Result.Final
	}
	return cmp.Or(s.Result.Best, s.Result.Final)
}

// Unscored reports whether the run has adapted to a catalogue without test images.
func (s Source) Unscored() bool {
	e := s.Result.Final
	return e != nil && e.Chosen() != nil && e.Metrics.Queries == 0
}

// KeepsInitial reports whether no trained model was preferred to the initial one.
func (s Source) KeepsInitial() bool {
	e := s.delivered()
	if e == nil {
		return false
	}
	if c := e.Chosen(); c != nil {
		return c.Shrinkage == 0 && c.Steps == 0
	}
	return e.Step == 0
}

// Helped reports whether training has given a better model than the initial one, as far as the evaluations tell.
func (s Source) Helped() bool {
	first, best := s.Result.Untrained, s.Result.Best
	if s.Recipe.Searches() || first == nil || best == nil || s.KeepsInitial() {
		return !s.KeepsInitial()
	}
	merit := func(e *scoring.Evaluation) float64 {
		return scoring.ScoresOf(e.Compared()).Merit(false, scoring.Jobs{}, false)
	}
	return merit(best) > merit(first)
}

func (s Source) model() string {
	switch e := s.delivered(); {
	case e == nil:
		return ""
	case e.Chosen() != nil:
		return e.Chosen().String()
	default:
		return fmt.Sprint("step ", e.Step)
	}
}

// evaluations returns those of the initial and of the delivered model, on the same images: the test images if there are such scores.
func (s Source) evaluations() (images string, before, after *scoring.Evaluation) {
	test := s.Result.TestScores()
	switch {
	case s.Unscored():
		return scoring.OnTest, nil, nil
	case test == nil || !s.Result.Tested.Validated:
		return EvaluatedImages(s.Recipe, s.Result, s.Recipe.Data.Validation > 0), s.Result.Untrained, s.delivered()
	case s.KeepsInitial():
		return scoring.OnTest, test, test
	}
	return scoring.OnTest, s.Result.Tested.Initial, test
}

// Delivered returns the scores of the model that a run delivers, and which images they are of. They are nil if there are none yet.
// validates is as in EvaluatedImages.
func Delivered(r *recipe.Recipe, result *scoring.Result, validates bool) (images string, e *scoring.Evaluation) {
	images, _, e = Source{Recipe: r, Result: result}.evaluations()
	if result.TestScores() == nil {
		images = EvaluatedImages(r, result, validates)
	}
	return images, e
}

func (s Source) scores() (images string, all []Comparison) {
	images, before, after := s.evaluations()
	if after == nil {
		return images, nil
	}
	var plain *scoring.Evaluation
	if s.Twin != nil {
		twinImages, _, e := Source{Recipe: s.Recipe, Result: s.Twin}.evaluations()
		if twinImages == images {
			plain = e
		}
	}
	compare := func(classes string, part func(*scoring.Evaluation) *retrieval.Metrics) Comparison {
		score := func(e *scoring.Evaluation) *Score {
			if e == nil || part(e) == nil {
				return nil
			}
			m := part(e)
			recall, _ := m.RecallAt(1)
			return &Score{recall, m.StandardError(), m.MAPAtR, m.MAPAtRError, m.MAP}
		}
		return Comparison{classes, part(after).Queries, score(before), score(plain), score(after)}
	}
	if after.Known != nil && after.New != nil {
		return images, []Comparison{
			compare(Seen, func(e *scoring.Evaluation) *retrieval.Metrics { return e.Known }),
			compare(Unseen, func(e *scoring.Evaluation) *retrieval.Metrics { return e.New }),
		}
	}
	classes := ""
	if t := s.Result.Tested; t != nil && images == scoring.OnTest {
		classes = map[string]string{recipe.ProtocolKnown: Seen, recipe.ProtocolNew: Unseen}[t.Protocol]
	}
	return images, []Comparison{compare(classes, func(e *scoring.Evaluation) *retrieval.Metrics { return &e.Metrics })}
}

func (s Source) verdict(run *Run) string {
	when := fmt.Sprint("after step ", s.Result.Steps)
	switch {
	case s.Result.Pending != "":
		when = "before the end of its " + s.Result.Pending
	case s.Result.Steps == 0:
		when = "before training began"
	}
	switch {
	case run.State == Failed:
		return "The run failed " + when + "."
	case run.State == Unfinished:
		return "The run stopped " + when + "."
	case s.Unscored():
		return `The run has no score and no threshold for "unknown", as it has no labelled test images.`
	case len(run.Scores) == 0:
		return "The run has no scores."
	case s.KeepsInitial():
		return "Training did not help, so the initial model is kept."
	}
	var clauses []string
	for _, c := range run.Scores {
		clause := c.change()
		if run.ScoresOf != scoring.OnTest {
			clause += " on the " + run.ScoresOf + " images"
		} else if c.Classes != "" {
			clause += " on " + c.Classes + " classes"
		}
		clauses = append(clauses, clause)
	}
	return "Recall@1 " + strings.TrimSuffix(strings.Join(clauses, " and "), ",") + "."
}

// Differs reports whether training has changed Recall@1 by more than its standard error.
func (c Comparison) Differs() bool {
	return c.Before != nil && math.Abs(c.After.RecallAt1-c.Before.RecallAt1) > c.After.RecallError
}

// change says what training did to Recall@1.
func (c Comparison) change() string {
	if c.Before == nil {
		return fmt.Sprintf("is %.1f %%", 100*c.After.RecallAt1)
	}
	switch gain := Gain(c.Before.RecallAt1, c.After.RecallAt1); {
	case gain != 0 && !c.Differs():
		return fmt.Sprintf("changed by %+.1f points, within its standard error of %.1f,", gain, 100*c.After.RecallError)
	case gain > 0:
		return fmt.Sprintf("rose by %.1f points", gain)
	case gain < 0:
		return fmt.Sprintf("fell by %.1f points", -gain)
	}
	return fmt.Sprintf("stayed at %.1f %%", 100*c.After.RecallAt1)
}
