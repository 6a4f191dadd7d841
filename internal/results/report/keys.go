package report

import (
	"cmp"
	"slices"

	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/recipe"
)

// Differences returns a table of the datasets, recipe keys and engines in which runs differ, or nil if they differ in none.
// corner is the first cell of its header.
func Differences(corner string, runs []StoredRun) [][]string {
	var recipes []*recipe.Recipe
	header, data := []string{corner}, []string{"dataset"}
	for _, r := range runs {
		recipes = append(recipes, r.Recipe)
		header = append(header, r.Name)
		data = append(data, r.Data)
	}
	rows := append(recipe.Differences(recipes...), dataDifferences(runs)...)
	rows = append(rows, engineDifference(runs)...)
	if slices.ContainsFunc(runs, func(r StoredRun) bool { return r.Data != runs[0].Data }) {
		rows = append([][]string{data}, rows...)
	}
	if rows == nil {
		return nil
	}
	return append([][]string{header}, rows...)
}

// dataDifferences returns table rows for the keys that change the final model but not the recipe's hash: they decide the
// labels, and whether a refit follows. The twin without mixup is never refitted, but the user has not chosen that, so it does
// not count as a difference.
func dataDifferences(runs []StoredRun) (rows [][]string) {
	label := []string{"data.label"}
	pattern := []string{"data.pattern"}
	refit := []string{"data.refit"}
	for _, r := range runs {
		label = append(label, cmp.Or(r.Recipe.Data.Label, `""`))
		pattern = append(pattern, cmp.Or(r.Recipe.Data.Pattern, `""`))
		refit = append(refit, refitOf(r, runs))
	}
	for _, row := range [][]string{label, pattern, refit} {
		if slices.ContainsFunc(row[1:], func(value string) bool { return value != row[1] }) {
			rows = append(rows, row)
		}
	}
	return rows
}

// engineDifference returns a table row of the engines that have computed the runs, if they differ. Each engine rounds in its
// own way, and a recipe with engine.name auto does not say which was used. The engine of an unfinished run is unknown.
func engineDifference(runs []StoredRun) [][]string {
	row := []string{"engine"}
	known := map[string]bool{}
	for _, r := range runs {
		if r.result == nil || r.result.Engine == "" {
			row = append(row, "unknown")
			continue
		}
		row = append(row, r.result.Engine)
		known[r.result.Engine] = true
	}
	if len(known) < 2 {
		return nil
	}
	return [][]string{row}
}

// refitOf returns data.refit of r, or of the run whose twin r is.
func refitOf(r StoredRun, runs []StoredRun) string {
	for _, own := range runs {
		if rundir.Twin(own.out) == r.out {
			return own.Recipe.Data.Refit
		}
	}
	return r.Recipe.Data.Refit
}
