package evaluate

import (
	"cmp"
	"fmt"

	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/retrieval"
)

// This file words the caveats of a run's test. The type scoring.Tested is the test result that is stored. A plan's Test and each of its
// Validation folds list their Queries as indices in the pool. Messages say "seen" for known classes, and "unseen" for new ones.

// caveat is a reason to doubt the test scores. Logs show its clause and its detail. The summary of a run shows its clause and its remedy.
type caveat struct {
	code   string // code identifies the kind of caveat for programs.
	clause string // clause states the reason, without a capital or a full stop.
	detail string // detail continues the clause, and so begins with punctuation. It may be empty.
	remedy string // remedy is a sentence that says what to do.
}

// caveatsOfClauses returns a caveat for each clause, all with the same code and remedy.
func caveatsOfClauses(code, remedy string, clauses []string) (all []caveat) {
	for _, clause := range clauses {
		all = append(all, caveat{code: code, clause: clause, remedy: remedy})
	}
	return all
}

// warn adds caveats to a test result in two forms: to Warnings for the logs, and to Advice for the summary.
func warn(result *scoring.Tested, all ...caveat) {
	for _, c := range all {
		result.Warnings = append(result.Warnings, c.clause+c.detail)
		result.Advice = append(result.Advice, scoring.Warning{Code: c.code, Text: usertext.Sentence(c.clause), Remedy: c.remedy})
	}
}

// leaks returns caveats about leaks between training and test, because of which the scores may not hold on new images. f is what
// the test stage has found, and result is what it reports.
func (f *Findings) leaks(plan *split.Plan, result *scoring.Tested) (all []caveat) {
	// result.Related counts the test queries that have a related or identical training image.
	if result.Related > 0 {
		all = append(all, caveat{
			code:   "related_images",
			clause: NearTraining(result.Related, len(plan.Test.Queries)),
			remedy: "Find them with `metrix audit`, and keep them in one split.",
		})
	}
	// Ungrouped describes related images that the split could not keep on one side.
	for _, text := range plan.Ungrouped {
		all = append(all, caveat{
			code:   "ungrouped",
			clause: "no split could keep these together, as too few classes have other images; if they are related, new images will score lower: " + text,
			remedy: "Add images from other recordings.",
		})
	}
	// Files that look like consecutive frames matter only if the run has drawn the split, and may have put them on both sides.
	// Consecutive is the share of images whose nearest neighbour in their class is at most two places away in the order of file names.
	// Chance is that share for a random order, and Sequences judges by the two.
	if related := f.Related; related.Sequences() && !plan.Given {
		const how = "the recording in a column `group`, or with --pattern '^(?P<label>[^/]+)/(?P<group>REGEXP)'"
		all = append(all, caveat{
			code:   "sequences",
			clause: "files with consecutive names are alike, as frames of one recording are",
			detail: fmt.Sprintf(": %.0f %% of the images have their nearest match within two places, against %.0f %% by chance. "+
				"The scores and the threshold will not hold on new recordings; name %s", 100*related.Consecutive, 100*related.Chance, how),
			remedy: "For scores that hold on new recordings, name " + how,
		})
	}
	return append(all, f.seenBefore(plan)...)
}

// seenBefore returns caveats about the images that the initial model was fitted on: those that are not scored, and those that are.
func (f *Findings) seenBefore(plan *split.Plan) []caveat {
	leftOut := caveatsOfClauses("seen_queries", split.SeenRemedy, plan.SeenClauses())
	scored := caveatsOfClauses("seen_before", "Score other images with `metrix eval RUN IMAGES`.", split.Leaks(f.Before, plan))
	return append(leftOut, scored...)
}

// fewClassesOrGroups is the number of held-out classes or groups below which their spread, and so the standard error, is poorly known.
const fewClassesOrGroups = 10

// fewGroups returns a caveat if the queries are of few groups, or if a few large groups outweigh the others (Kish's effective number).
func fewGroups(plan *split.Plan) []caveat {
	// Only the queries of known classes count, if there are any. They come first, and Known is their number.
	queries := plan.Test.Queries[:cmp.Or(plan.Test.Known, len(plan.Test.Queries))]
	sizes := map[int32]int{} // number of queries of each group
	for _, q := range queries {
		sizes[plan.Groups[q]]++ // Groups names each image's group by the group's first image.
	}
	// The effective number of groups is the squared number of queries, divided by the sum of the squared sizes.
	sumOfSquares := 0
	for _, size := range sizes {
		sumOfSquares += size * size
	}
	if len(sizes) == len(queries) { // Every query is its own group.
		return nil
	}
	effectiveGroups := len(queries) * len(queries) / sumOfSquares
	if effectiveGroups >= fewClassesOrGroups {
		return nil
	}
	which := "test queries"
	if len(queries) < len(plan.Test.Queries) {
		which += " of seen classes"
	}
	groups := usertext.Count(len(sizes), "group", fmt.Sprintf("groups, which weigh as much as %d of equal size", effectiveGroups))
	return []caveat{{
		code:   "few_groups",
		clause: fmt.Sprintf("the %s are of %s, so new recordings can differ by more than two standard errors", which, groups),
		remedy: "Add images from other recordings.",
	}}
}

// imbalance returns caveats if the scores stand for only a few classes: because large classes outweigh the others, or because
// few unseen classes were held out.
func imbalance(plan *split.Plan, scores *scoring.Evaluation) (all []caveat) {
	metricsByKind := map[string]*retrieval.Metrics{recipe.ProtocolKnown: scores.Known, recipe.ProtocolNew: scores.New}
	wordByKind := map[string]string{recipe.ProtocolKnown: "seen", recipe.ProtocolNew: "unseen"}
	// The scores are divided into Known and New only if there are queries of both kinds. Otherwise the protocol names their kind.
	if scores.Known == nil {
		metricsByKind[plan.Protocol] = &scores.Metrics
	}
	for _, kind := range []string{recipe.ProtocolKnown, recipe.ProtocolNew} {
		m := metricsByKind[kind] // nil if the test has no such queries
		// Imbalance is empty for nil. Otherwise its clause gives the mean over classes of Recall@1, to which the remedy refers.
		if clause := scoring.Imbalance(m, "queries of "+wordByKind[kind]+" classes"); clause != "" {
			all = append(all, caveat{
				code:   "imbalance",
				clause: clause,
				remedy: "Report that mean too, or add images of the other classes.",
			})
		}
		if m != nil && kind == recipe.ProtocolNew && m.Classes < fewClassesOrGroups {
			heldOut := usertext.Count(m.Classes, "unseen class was held out", "unseen classes were held out")
			all = append(all, caveat{
				code:   "few_unseen_classes",
				clause: fmt.Sprintf("only %s, so with other classes the scores can differ by more than two standard errors", heldOut),
				remedy: "Add classes, or compare several seeds.",
			})
		}
	}
	return all
}

// thresholdCaveats returns caveats if a threshold does not do on the test images what it was calibrated for.
// e.Lost is the share of correct matches that it rejects, e.Rejected the share of all images of known classes that it rejects, and
// e.Accepted the share of impostors that it accepts. e is nil if there is no threshold.
func thresholdCaveats(e *scoring.Effect) (all []caveat) {
	if e == nil {
		return nil
	}
	// The first fault counts only beyond two standard errors. MostAccepted is the share above which a threshold is useless.
	rejectsMatches, acceptsImpostors := rejectsTooMany(e), e.Accepted.Share() > MostAccepted
	// If the threshold has both faults, no other value would do.
	const improveModel = "Add training images, or fine-tune the model."
	if rejectsMatches {
		c := caveat{
			code:   scoring.ThresholdRejects,
			clause: fmt.Sprintf(`the threshold rejects %.0f %% of the correct matches in the test, and calls %.0f %% of the test images of seen classes "unknown"`, 100*e.Lost.Share(), 100*e.Rejected.Share()),
			detail: "; calibrate it on such images with: " + scoring.CalibrateCommand,
			remedy: "Calibrate it on such images: `" + scoring.CalibrateCommand + "`",
		}
		if acceptsImpostors {
			c.detail, c.remedy = "", improveModel
		}
		all = append(all, c)
	}
	if acceptsImpostors {
		remedy := "Pass a higher --threshold to search and serve."
		if rejectsMatches {
			remedy = improveModel
		}
		all = append(all, caveat{
			code:   scoring.ThresholdAccepts,
			clause: fmt.Sprintf(`the threshold accepts most impostors among the test images (%.0f %%), so do not rely on the answer "unknown"`, 100*e.Accepted.Share()),
			remedy: remedy,
		})
	} else if e.Accepted.Of > 0 && e.Accepted.Classes < fewClassesOrGroups { // Of is the number of impostors.
		classes := usertext.Count(e.Accepted.Classes, "class", "classes")
		all = append(all, caveat{
			code:   scoring.FewImpostorClasses,
			clause: fmt.Sprintf("the impostors are of only %s, so the threshold's rates can differ by more than two standard errors", classes),
			detail: "; impostors that resemble a known class are accepted far more often",
			remedy: "Test it on images of other classes.",
		})
	}
	return all
}
