package report

import (
	"fmt"

	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/results/summary"
)

// card shows one metric of one kind of queries, before and after training.
type card struct {
	Metric, Of string
	Value      float64
	Gain, Tone string // Tone is a CSS class
	Bars       []bar  // the last bar is the delivered model's
}

// bar is a score with its standard error, which is 0 if unknown.
type bar struct {
	Name         string
	Value, Error float64
}

// Below and Above are the parts of [0, 1] on either side of the error bar.
func (b bar) Below() float64 { return max(0, b.Value-b.Error) }
func (b bar) Above() float64 { return max(0, 1-b.Value-b.Error) }

// Cards are the scores with which the report opens.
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
	out := card{Metric: metric, Of: count(c.Queries, "query", "queries"), Tone: "soft"}
	if c.Classes != "" {
		out.Metric += ", " + c.Classes + " classes"
	}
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
	out.Tone = ""
	if gain != nil {
		out.Tone = map[scoring.Verdict]string{scoring.Better: "good", scoring.Level: "soft", scoring.Worse: "bad"}[gain.Verdict]
	}
	return out
}
