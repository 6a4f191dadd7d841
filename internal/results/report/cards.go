package report

import (
	"fmt"

	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/results/summary"
)

// card shows one metric of one kind of queries, before and after training.
type card struct {
	Metric, Of string  // such as "Recall@1, new classes" and "500 queries"
	Value      float64 // the delivered model's score, as a fraction
	Gain, Tone string  // the change by training in points, such as "+3.2", or ""; and the CSS class that colours it
	Bars       []bar   // the last bar is the delivered model's
}

// bar is a score with its standard error, which is 0 if unknown.
type bar struct {
	Name         string
	Value, Error float64
}

// Below and Above are the parts of [0, 1] on either side of the error bar.
func (b bar) Below() float64 { return max(0, b.Value-b.Error) }
func (b bar) Above() float64 { return max(0, 1-b.Value-b.Error) }

// Cards are the scores with which the report of a run opens. d.Scores has an entry for each kind of queries.
func (d *document) Cards() (all []card) {
	for _, c := range d.Scores {
		all = append(all,
			d.card("Recall@1", c, c.TrainingGain, func(s *summary.Score) (float64, float64) { return s.RecallAt1, s.RecallError }),
			d.card("MAP@R", c, c.MAPAtRGain, func(s *summary.Score) (float64, float64) { return s.MAPAtR, s.MAPAtRError }))
		if c.After.MAP > 0 {
			all = append(all, d.card("mAP", c, nil, func(s *summary.Score) (float64, float64) { return s.MAP, 0 }))
		}
	}
	return all
}

// card makes the card of one metric, which pick takes from a score. gain decides the colour of the change, and may be nil.
func (d *document) card(metric string, c summary.QueryScores, gain *scoring.Comparison, pick func(*summary.Score) (value, standardError float64)) card {
	out := card{Metric: metric, Of: usertext.Count(c.Queries, "query", "queries"), Tone: "soft"}
	if c.Classes != "" {
		out.Metric += ", " + c.Classes + " classes"
	}
	// The card has a bar for each model that has been scored. The delivered one (c.After) always has been.
	names := []string{d.Baseline, "without mixup", "this model"}
	for i, score := range []*summary.Score{c.Before, c.WithoutMixup, c.After} {
		if score != nil {
			value, standardError := pick(score)
			out.Bars = append(out.Bars, bar{names[i], value, standardError})
		}
	}
	before, after := out.Bars[0], out.Bars[len(out.Bars)-1]
	out.Value = after.Value
	if c.Before == nil {
		return out
	}
	out.Gain = fmt.Sprintf("%+.1f", scoring.Points(before.Value, after.Value))
	out.Tone = "" // Without a comparison, the change gets no colour.
	if gain != nil {
		out.Tone = map[scoring.Verdict]string{scoring.Better: "good", scoring.Level: "soft", scoring.Worse: "bad"}[gain.Verdict]
	}
	return out
}
