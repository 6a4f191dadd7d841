package sweep

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/recipe"
)

// A sweep that an earlier release began goes on as it began, although the defaults have changed since. All its runs get the version of
// that release. A row that has begun takes what its recipe leaves open from its own runs, as train --resume does. A new row takes what
// all begun rows of its recipe file took.
//
// A sweep of this release is not completed like that: there, a setting that is left out means another recipe, which is refused.

// earlierRuns has the recipes of the runs that began under earlier rules, by their folders.
type earlierRuns map[string]*recipe.Recipe

// findEarlier returns those of the sweep's folder.
func (o Grid) findEarlier(ctx context.Context, stored *rundir.Mirror) (earlierRuns, error) {
	earlier := earlierRuns{}
	entries, _ := os.ReadDir(o.Out) // a new sweep has none
	for _, e := range entries {
		out := filepath.Join(o.Out, e.Name())
		if !rundir.Holds(out) {
			continue
		}
		old, err := rundir.FindRecipe(ctx, stored.Address(out))
		if err != nil {
			return nil, err
		}
		if job.HasEarlierRules(old) {
			earlier[out] = old
		}
	}
	return earlier, nil
}

// withRulesOf returns the grid with the version of the first of some runs, if there is one.
func (o Grid) withRulesOf(earlier earlierRuns) Grid {
	folders := slices.Sorted(maps.Keys(earlier))
	for _, out := range folders {
		o.Set = job.FlagsAsBegun(o.Set, earlier[out])
	}
	if len(folders) > 0 {
		o.Request = o.WithRulesOf(earlier[folders[0]])
	}
	return o
}

// completeAsBegun replaces the rows of one recipe file, which have today's defaults, by rows with the defaults of the runs that have begun.
func (o Grid) completeAsBegun(ctx context.Context, rows []*report.Row, earlier earlierRuns, stored *rundir.Mirror) (err error) {
	var fresh []int     // the rows that have not begun
	var common []string // the settings that all others took from their runs
	for i, row := range rows {
		old := earlier.of(row)
		if old == nil {
			fresh = append(fresh, i)
			continue
		}
		begun := o
		begun.Begun = new(*old)
		begun.Begun.Engine.ISA = "auto" // each run fixes its own
		if rows[i], err = begun.row(ctx, row.File, row.Point, stored); err != nil {
			return err
		}
		taken := changedSettings(row.Runs[0].Recipe, rows[i].Runs[0].Recipe)
		if len(taken) > 0 {
			o.Say("Note: the sweep goes on with the settings that it began with: %s.", strings.Join(taken, ", "))
		}
		if first := i == len(fresh); first {
			common = taken
		}
		common = slices.DeleteFunc(common, func(setting string) bool { return !slices.Contains(taken, setting) })
	}
	if len(common) == 0 {
		return nil
	}
	o.Set = slices.Concat(common, o.Set)
	for _, i := range fresh {
		if rows[i], err = o.row(ctx, rows[i].File, rows[i].Point, stored); err != nil {
			return fmt.Errorf("with the settings that the sweep began with, %s: %w", strings.Join(common, ", "), err)
		}
	}
	return nil
}

// of returns the recipe of the first run of a row that an earlier release began, or nil.
func (e earlierRuns) of(row *report.Row) *recipe.Recipe {
	for _, r := range row.Runs {
		if old := e[r.Out]; old != nil {
			return old
		}
	}
	return nil
}

// changedSettings returns the overrides that turn one recipe into another.
func changedSettings(from, to *recipe.Recipe) []string {
	var keys []string
	for _, difference := range recipe.Differences(from, to) {
		keys = append(keys, difference[0])
	}
	return to.Settings(keys...)
}
