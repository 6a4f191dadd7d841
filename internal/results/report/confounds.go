package report

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/metrixml/metrix/internal/numeric/classorder"
	"github.com/metrixml/metrix/recipe"
)

// Some keys of a recipe are decided by rules unless the user states them. These rules resolve each row on its own, and a row that
// has begun keeps its stored values. So two rows can differ in more than the user has varied, and their difference in score is
// then not due to the method alone. This file finds such confounds. Tables, verdicts and plans only report them.
//
// A row's Baseline is the row with the same loss and no mixup, or nil. Its Kept keys are those in which its stored runs have other values
// than a new run would get. Every row has at least one run, and the first run's recipe stands for all.

// confound is a setting that changes scores, and that a rule may decide differently for two rows.
type confound struct {
	name  string                        // what messages call the setting
	keys  []string                      // recipe keys with which a user varies the setting
	value func(r *recipe.Recipe) string // returns "" if the setting does not apply to the recipe

	// indirectKeys, if not nil, returns further keys whose variation explains that the setting differs between two recipes.
	indirectKeys func(a, b *recipe.Recipe) []string
}

// confounds lists all confounds, in the order in which messages name them.
func confounds() []confound {
	return []confound{
		{name: "batch norm", keys: []string{"model.batchnorm"}, value: batchNorm},
		{name: "spread classes", keys: []string{"batch.spread"}, value: spreadClasses, indirectKeys: keysThatRuleOutSpreading},
		{name: "shards", keys: []string{"batch.shards", "batch.micro"}, value: func(r *recipe.Recipe) string { return strconv.Itoa(r.Batch.Shards) }},
		{name: "groups of negatives", keys: []string{"loss.group_classes"}, value: groupsOfNegatives},
	}
}

// batchNorm returns the mode of batch norm, such as live or frozen, or "" for a network without batch norm.
func batchNorm(r *recipe.Recipe) string {
	if r.Model.Norm != "batch" {
		return ""
	}
	return r.Model.BatchNorm
}

// spreadClasses returns "yes" or "no": whether the images of a class lie in different shards of the batch. One shard, or one image
// per class, leaves nothing to spread.
func spreadClasses(r *recipe.Recipe) string {
	if r.Batch.Shards == 1 || r.Batch.Images == 1 {
		return "no"
	}
	return r.Batch.Spread
}

// groupsOfNegatives returns the number of parts of the batch over which the loss is averaged (loss.group_classes).
func groupsOfNegatives(r *recipe.Recipe) string {
	form, _ := r.Loss.NewForm() // a loss that only another program knows has no groups
	return strconv.Itoa(classorder.GroupCount(r.Batch.Classes, form.GroupClasses))
}

// keysThatRuleOutSpreading returns the keys because of which one of two recipes has nothing to spread, or no reason to.
// The reason to spread is live batch norm, so the keys that decide batch norm count too.
func keysThatRuleOutSpreading(a, b *recipe.Recipe) (keys []string) {
	if batchNorm(a) != batchNorm(b) {
		keys = append(keys, "model.batchnorm", "model.norm", "model.arch", "model.pretrained", "model.features")
	}
	if min(a.Batch.Shards, b.Batch.Shards) == 1 {
		keys = append(keys, "batch.shards", "batch.micro")
	}
	if min(a.Batch.Images, b.Batch.Images) == 1 {
		keys = append(keys, "batch.images")
	}
	return keys
}

// mismatch has the confounds and the kept keys (Row.Kept) in which a row differs from the row that it is compared with, base.
// names is nil if there are none.
type mismatch struct {
	base   *Row
	names  []string // names of confounds, and then kept keys
	values []string // for each name, such as "frozen instead of live"
}

// mismatchOf compares the recipes of two rows. A confound does not count if the user has varied one of the keys that decide it.
// A kept key, in which a stored run has another value than a new run would get, does not count if the user has varied it.
func mismatchOf(base, row *Row) mismatch {
	m := mismatch{base: base}
	a, b := base.Runs[0].Recipe, row.Runs[0].Recipe
	// Runs that the user has named (ofRuns) do not say which keys were chosen. If they differ in nothing else, the confounds are what
	// the user compares.
	if row.ofRuns && differOnlyInConfounds(a, b) {
		return m
	}
	// Chosen has the values that the user has stated for a row, so a key is varied if the user has stated it differently.
	isVaried := func(key string) bool { return base.Chosen[key] != row.Chosen[key] }
	keptKeys := slices.DeleteFunc(slices.Concat(base.Kept, row.Kept), isVaried)
	for _, c := range confounds() {
		keys := c.keys
		if c.indirectKeys != nil {
			keys = slices.Concat(keys, c.indirectKeys(a, b))
		}
		baseValue, rowValue := c.value(a), c.value(b)
		appliesToBoth := baseValue != "" && rowValue != ""
		if appliesToBoth && baseValue != rowValue && !slices.ContainsFunc(keys, isVaried) {
			m.names = append(m.names, c.name)
			m.values = append(m.values, rowValue+" instead of "+baseValue)
			// The confound already reports its keys, so they are not reported again as kept keys.
			keptKeys = slices.DeleteFunc(keptKeys, func(key string) bool { return slices.Contains(c.keys, key) })
		}
	}
	// The remaining kept keys count if the two recipes differ in them.
	names, values := keptDifferences(keptKeys, a, b)
	m.names = append(m.names, names...)
	m.values = append(m.values, values...)
	return m
}

// differOnlyInConfounds reports whether two recipes differ in nothing but their names, seeds, versions and the keys of confounds.
func differOnlyInConfounds(a, b *recipe.Recipe) bool {
	ignoredKeys := []string{"name", "seed", "version"}
	for _, c := range confounds() {
		ignoredKeys = append(ignoredKeys, c.keys...)
	}
	for _, difference := range recipe.Differences(a, b) {
		key := difference[0] // The values of the two recipes follow it.
		if !slices.Contains(ignoredKeys, key) {
			return false
		}
	}
	return true
}

// String returns the words that follow "differs" in a sentence, such as "from base in batch norm (frozen instead of live)".
func (m mismatch) String() string { return fmt.Sprintf("from %s in %s", m.base.Name, m.clauses()) }

// clauses lists the names with their values.
func (m mismatch) clauses() string {
	var clauses []string
	for i, name := range m.names {
		clauses = append(clauses, fmt.Sprintf("%s (%s)", name, m.values[i]))
	}
	return enumerate(clauses, "and")
}

// mismatchesOf compares a row with the rows from which the table gives its difference: its baseline, and the first row.
func mismatchesOf(row, first *Row) (all []mismatch) {
	for _, base := range slices.Compact([]*Row{row.Baseline, first}) {
		if base == nil || base == row {
			continue
		}
		m := mismatchOf(base, row)
		if m.names != nil {
			all = append(all, m)
		}
	}
	return all
}

// mismatchWarnings returns a row's warnings about its mismatches, as clauses for the stored table.
func mismatchWarnings(row, first *Row) (all []string) {
	for _, m := range mismatchesOf(row, first) {
		all = append(all, "it also differs "+m.String())
	}
	return all
}

// mostConfounds is how many warnings Confounds gives before it sums them up.
const mostConfounds = 4

// Confounds returns warnings about the rows of a table that differ in more than the user has varied. Rows that differ in the
// same way share a warning.
func Confounds(rows []*Row) []string {
	var all []mismatch
	var texts []string                // the distinct texts of the mismatches, in their order
	rowsWith := map[string][]string{} // for each text, the names of the rows that have it
	mismatchedRows := 0
	for _, row := range rows {
		mismatches := mismatchesOf(row, referenceRow(rows)) // referenceRow passes over rows whose runs have all failed.
		if len(mismatches) > 0 {
			mismatchedRows++
		}
		all = append(all, mismatches...)
		for _, m := range mismatches {
			text := m.String()
			if rowsWith[text] == nil {
				texts = append(texts, text)
			}
			rowsWith[text] = append(rowsWith[text], row.Name)
		}
	}
	if len(texts) > mostConfounds {
		return []string{fmt.Sprintf("%d rows also differ from the first row or from their baseline in %s; the notes of the table give the values", mismatchedRows, namesIn(all))}
	}
	var warnings []string
	for _, text := range texts {
		format := "the rows %s also differ %s" // The row's name must not come first, where it would be capitalised.
		if len(rowsWith[text]) == 1 {
			format = "the row %s also differs %s"
		}
		warnings = append(warnings, fmt.Sprintf(format, enumerate(rowsWith[text], "and"), text))
	}
	return warnings
}

// namesIn lists the names that occur in any of the mismatches, the confounds first. It joins them with "and" if every mismatch has
// all of them, and otherwise with "or".
func namesIn(all []mismatch) string {
	var candidates, names []string
	for _, c := range confounds() {
		candidates = append(candidates, c.name)
	}
	for _, m := range all {
		candidates = append(candidates, m.names...)
	}
	conjunction := "and"
	for _, name := range candidates {
		has := func(m mismatch) bool { return slices.Contains(m.names, name) }
		if !slices.ContainsFunc(all, has) || slices.Contains(names, name) {
			continue
		}
		names = append(names, name)
		if slices.ContainsFunc(all, func(m mismatch) bool { return !has(m) }) {
			conjunction = "or"
		}
	}
	return enumerate(names, conjunction)
}

// verdictCaveat returns the sentence that follows a verdict on two rows, with a space before it. It is empty if the rows have
// no mismatch.
func verdictCaveat(base, row *Row) string {
	m := mismatchOf(base, row)
	if m.names == nil {
		return ""
	}
	return fmt.Sprintf(" Note that %s also differs %s.", row.Name, m)
}

// claimCaveat is like verdictCaveat, for a statement on the gains of some rows over their baselines. Each row must have a Baseline.
func claimCaveat(rows []*Row) string {
	var all []mismatch
	for _, row := range rows {
		m := mismatchOf(row.Baseline, row)
		if m.names != nil {
			all = append(all, m)
		}
	}
	if all == nil {
		return ""
	}
	return fmt.Sprintf(" In %d of these rows, the baseline also differs in %s.", len(all), namesIn(all))
}

// enumerate writes a list such as "a, b and c".
func enumerate(items []string, conjunction string) string {
	last := len(items) - 1
	if last < 1 {
		return strings.Join(items, "")
	}
	return fmt.Sprintf("%s %s %s", strings.Join(items[:last], ", "), conjunction, items[last])
}
