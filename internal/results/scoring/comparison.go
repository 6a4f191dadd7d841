package scoring

import (
	"fmt"
	"math"
	"strconv"
)

// Verdict says how a candidate compares with its baseline.
type Verdict string

// The verdicts. Level says that the difference can be chance.
const (
	Better Verdict = "better"
	Level  Verdict = "level"
	Worse  Verdict = "worse"
)

// winningErrors is the number of standard errors that a reported difference must exceed. Model selection has a margin of its own.
const winningErrors = 2

// Contender is a model with a score in [0, 1].
type Contender struct {
	Name          string  `json:"name"`
	Score         float64 `json:"score"`
	StandardError float64 `json:"standard_error"`
}

// Comparison says whether a model is better than another. Terminal, log, report, JSON and Python only format it.
type Comparison struct {
	Baseline      Contender `json:"baseline"`
	Candidate     Contender `json:"candidate"`
	Difference    float64   `json:"difference"`
	StandardError float64   `json:"standard_error"`
	Paired        bool      `json:"paired"`
	Verdict       Verdict   `json:"verdict"`
}

// Compare judges a difference by its paired standard error. If that is nil, it takes the two scores as independent.
func Compare(baseline, candidate Contender, pairedError *float64) *Comparison {
	c := &Comparison{
		Baseline: baseline, Candidate: candidate, Difference: candidate.Score - baseline.Score,
		StandardError: math.Hypot(baseline.StandardError, candidate.StandardError), Paired: pairedError != nil, Verdict: Level,
	}
	if c.Paired {
		c.StandardError = *pairedError
	}
	switch {
	case c.Difference > winningErrors*c.StandardError:
		c.Verdict = Better
	case c.Difference < -winningErrors*c.StandardError:
		c.Verdict = Worse
	}
	return c
}

// Points is the difference of two scores in points, as a reader gets it from their percentages with one decimal.
func Points(before, after float64) float64 {
	printed := func(score float64) float64 {
		percent, _ := strconv.ParseFloat(fmt.Sprintf("%.1f", 100*score), 64) // cannot fail, since the text is a number
		return percent
	}
	return printed(after) - printed(before)
}

// Points is Difference as it is printed.
func (c *Comparison) Points() float64 { return Points(c.Baseline.Score, c.Candidate.Score) }

// Sentence states a comparison of Recall@1.
func (c *Comparison) Sentence() string {
	if c.Verdict == Level {
		return fmt.Sprintf("%s and %s are level: their Recall@1 differs by %+.1f points (standard error %.1f), which may be chance.",
			c.Candidate.Name, c.Baseline.Name, c.Points(), 100*c.StandardError)
	}
	verb := "leads"
	if c.Verdict == Worse {
		verb = "trails"
	}
	return fmt.Sprintf("%s %s %s by %.1f points of Recall@1, with a standard error of %.1f.",
		c.Candidate.Name, verb, c.Baseline.Name, math.Abs(c.Points()), 100*c.StandardError)
}
