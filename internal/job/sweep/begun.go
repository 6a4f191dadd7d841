package sweep

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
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

// begunRows says what the runs of a sweep's rows have begun with. Other runs in its folder do not count.
type begunRows struct {
	earlier earlierRuns
	current map[string]bool // the rows with a run under today's rules, by rowOf
}

// rowOf returns what the folders of a row's runs have in common.
func rowOf(folder string) string { return seedSuffix.ReplaceAllString(filepath.Base(folder), "") }

var seedSuffix = regexp.MustCompile(`-s[0-9]+$`)

// findBegun reads the runs of some recipe files in the sweep's folder, with any seed.
func (o Grid) findBegun(ctx context.Context, paths []string, stored *rundir.Mirror) (begunRows, error) {
	begun := begunRows{earlierRuns{}, map[string]bool{}}
	entries, _ := os.ReadDir(o.Out) // a new sweep has none
	if len(entries) == 0 {
		return begun, nil
	}
	own := map[string]bool{}
	for _, folder := range o.Folders(ctx, paths) {
		own[rowOf(folder)] = true
	}
	for _, e := range entries {
		out := filepath.Join(o.Out, e.Name())
		if !seedSuffix.MatchString(out) || !own[rowOf(out)] || !rundir.Holds(out) {
			continue
		}
		old, err := rundir.FindRecipe(ctx, stored.Address(out))
		if err != nil {
			return begun, err
		}
		if job.HasEarlierRules(old) {
			begun.earlier[out] = old
		} else if old != nil {
			begun.current[rowOf(out)] = true
		}
	}
	return begun, nil
}

// ruling returns the folder of the run whose rules a row takes, which is the sweep's first. It is empty for today's rules. A row that
// a separate sweep has begun with another version keeps that.
func (b begunRows) ruling(row string) string {
	folders := slices.Sorted(maps.Keys(b.earlier))
	own := slices.IndexFunc(folders, func(out string) bool { return rowOf(out) == row })
	switch {
	case own >= 0 && b.earlier[folders[own]].Version != b.earlier[folders[0]].Version:
		return folders[own]
	case own < 0 && b.current[row], len(folders) == 0:
		return ""
	}
	return folders[0]
}

func (b begunRows) hasSeveralVersions() bool {
	versions := map[int]bool{}
	for _, r := range b.earlier {
		versions[r.Version] = true
	}
	return len(versions)+min(1, len(b.current)) > 1
}

// group is the rows of one recipe file that have one version.
type group struct {
	path          string
	points        [][]report.Setting
	places        []int // of the points in the grid
	earlier       earlierRuns
	ruling        string // see begunRows.ruling
	statesVersion bool   // the user has chosen the version
	mixed         bool   // the sweep's rows have begun with several versions
}

// group divides the points of a recipe file by their versions.
func (b begunRows) group(ctx context.Context, o Grid, path string, points [][]report.Setting) (groups []group) {
	version := func(ruling string) int {
		if ruling == "" {
			return 0
		}
		return b.earlier[ruling].Version
	}
	for i, point := range points {
		own := group{path: path, earlier: b.earlier, mixed: b.hasSeveralVersions()}
		if len(b.earlier) > 0 {
			q := o.requestAt(path, point)
			stated := q.Stated(ctx)
			row := rowOf(folderName(stated.Name, settingsOf(point), 1))
			own.ruling = b.ruling(row)
			own.statesVersion = slices.Contains(overridden(q.Set), "version")
			inFile := stated.HasVersion && !own.statesVersion
			if inFile && stated.Version != version(own.ruling) && !b.earlier.has(row) { // a new row keeps its file's version
				own.ruling = ""
			}
		}
		at := slices.IndexFunc(groups, func(g group) bool { return version(g.ruling) == version(own.ruling) })
		if at < 0 {
			at = len(groups)
			groups = append(groups, own)
		}
		groups[at].points = append(groups[at].points, point)
		groups[at].places = append(groups[at].places, i)
	}
	return groups
}

// withRulesOf returns the grid with the version of the run in a folder, unless that is empty.
func (o Grid) withRulesOf(earlier earlierRuns, ruling string) Grid {
	if ruling == "" {
		return o
	}
	for _, out := range slices.Sorted(maps.Keys(earlier)) {
		o.Set = job.FlagsAsBegun(o.Set, earlier[out])
	}
	o.Request = o.WithRulesOf(earlier[ruling])
	return o
}

// versionNote names the run from which rows take their version.
func versionNote(run string, version int, mixed bool) string {
	if mixed {
		return fmt.Sprintf("the run in %s began with recipe version %d, which its row keeps, although other rows have another. For one version, choose another folder with --out", run, version)
	}
	return fmt.Sprintf("the run in %s began with recipe version %d, so this sweep goes on with that version. For today's, choose another folder with --out", run, version)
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

// has reports whether an earlier release began a row, which rowOf names.
func (e earlierRuns) has(row string) bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(e)), func(out string) bool { return rowOf(out) == row })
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
