package report

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/metrixml/metrix/internal/results/scoring"
)

// A scoring.Effect, here also called a point, is one threshold with its two error rates: Lost for the correct matches that it rejects,
// and Accepted for the impostors that it lets through. SE is the standard error of a rate.

// TradeOff returns the table from which a user picks a threshold for "unknown", with its caption. It has the error rates on the
// validation images and on the test images, as far as the run has them. rows is nil if it has neither.
func TradeOff(r *scoring.Result) (caption string, rows [][]string) {
	const use = " To use one, pass it as --threshold to search or serve."
	tested := cmp.Or(r.Tested, new(scoring.Tested))
	points, images := validationPoints(r), "validation"
	// AtValidation has the test's rates at validation's thresholds. If it has one for each, the table shows both side by side.
	if len(points) > 0 && len(tested.AtValidation) == len(points) {
		const both = `Thresholds for "unknown" on the validation images and on the test images, ` +
			`with the percentages of correct matches that they reject and of impostors that they accept.`
		return both + use + rateGap(r), bothTable(points, tested)
	}
	if points == nil {
		points, images = tested.TradeOff, "test"
	}
	if len(points) == 0 {
		return "", nil
	}
	return fmt.Sprintf(`Thresholds for "unknown" on the %s images, with rates in percent.`, images) + use, ThresholdTable(points)
}

// validationPoints returns the thresholds that validation has measured, unless the model now has another prediction rule.
func validationPoints(r *scoring.Result) []scoring.Effect {
	// Rule is set only if the model's prediction rule has changed since the test.
	if r.Tested != nil && r.Tested.Rule != "" {
		return nil
	}
	return cmp.Or(r.Best, r.Final, &scoring.Evaluation{}).TradeOff
}

// rateGap returns a warning, with a space before it, if a threshold rejects far more correct matches in the test than in
// validation. Otherwise it returns "".
func rateGap(r *scoring.Result) string {
	const leastGap = 0.1
	points := validationPoints(r)
	if len(points) == 0 || r.Tested == nil || len(r.Tested.AtValidation) != len(points) {
		return ""
	}
	// The thresholds ascend, and the third rejects about 10 % of the correct matches, which is near the one that training stores.
	at := min(2, len(points)-1)
	// Lost is the rate of correct matches that a threshold rejects.
	validation, test := points[at].Lost, r.Tested.AtValidation[at].Lost
	noise := 2 * (validation.StandardError + test.StandardError)
	if test.Share()-validation.Share() <= max(leastGap, noise) {
		return ""
	}
	return fmt.Sprintf(" The two differ widely: %.4f rejects %s %% of the correct matches in validation, but %s %% in the test. For queries like the test images, go by the test's rates.",
		points[at].Threshold, Percent(validation.Share()), Percent(test.Share()))
}

// bothTable returns the test's rates beside validation's. It begins with the test's own thresholds that lie below all
// thresholds of validation.
func bothTable(validation []scoring.Effect, t *scoring.Tested) [][]string {
	rows := [][]string{{
		"threshold", "rejected in validation", "SE", "in the test", "SE", "accepted in validation", "SE", "in the test", "SE",
	}}
	add := func(v, test scoring.Effect) {
		rows = append(rows, slices.Concat([]string{fmt.Sprintf("%.4f", test.Threshold)}, rateCells(v.Lost), rateCells(test.Lost), rateCells(v.Accepted), rateCells(test.Accepted)))
	}
	for _, test := range t.TradeOff {
		if test.Threshold < validation[0].Threshold {
			add(scoring.Effect{}, test) // Validation has no rates there, and gets dashes.
		}
	}
	for i, v := range validation {
		add(v, t.AtValidation[i])
	}
	return rows
}

// rateCells returns a rate and its standard error in percent, or dashes if the rate counts no query.
func rateCells(r scoring.Rate) []string {
	if r.Of == 0 {
		return []string{"-", "-"}
	}
	return []string{Percent(r.Share()), Percent(r.StandardError)}
}

// ThresholdTable has a row for each threshold, with its rates in percent.
func ThresholdTable(points []scoring.Effect) [][]string {
	rows := [][]string{{"threshold", "correct matches rejected", "SE", "impostors accepted", "SE"}}
	for _, p := range points {
		rows = append(rows, slices.Concat([]string{fmt.Sprintf("%.4f", p.Threshold)}, rateCells(p.Lost), rateCells(p.Accepted)))
	}
	return rows
}
