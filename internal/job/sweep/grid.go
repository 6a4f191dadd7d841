// Package sweep multiplies recipes by a grid of settings and by seeds, and trains the runs.
package sweep

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/metrixml/metrix/internal/compat"
	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/recipe"
)

// Grid multiplies recipes. Out is the folder of all runs.
type Grid struct {
	job.Request
	Seeds    int
	Parallel int      // runs at the same time
	Values   []string // each "key=a,b,c"
}

// Rows lists what the command line asks for, with every recipe checked. No two runs share a folder.
func (o Grid) Rows(ctx context.Context, paths []string, stored *rundir.Mirror) ([]*report.Row, error) {
	points, err := gridPoints(o.Values)
	if err != nil {
		return nil, err
	}
	entries, _ := os.ReadDir(o.Out) // a new sweep has none
	for _, e := range entries {     // a sweep that an earlier release began goes on with its splits, in all runs
		if old, _ := rundir.Begun(filepath.Join(o.Out, e.Name())); old != nil && compat.Settings(old) != nil {
			if o.Set = append(compat.Settings(old), o.Set...); compat.Of(old).FirstDefaults {
				o.Target = func(*recipe.Recipe) (gpus, bf16 bool) { return false, false }
			}
			break
		}
	}
	paths, published, err := expand(paths)
	if err != nil {
		return nil, err
	}
	var rows []*report.Row
	owner := map[string]string{} // of a folder
	for _, path := range paths {
		o := o
		if published[path] != nil { // the authors' pixels; recipes that set them would refuse most raw packs
			o.Set = append([]string{"data.decoder=turbo", "data.filter=exact"}, o.Set...)
		}
		for _, point := range points {
			row, err := o.row(ctx, path, point, stored)
			if err != nil {
				return nil, err
			}
			rows, row.Published = append(rows, row), published[path]
			for _, r := range row.Runs {
				if other := owner[r.Out]; other != "" {
					return nil, fmt.Errorf("%s and %s would share the folder %s; give the recipes different names and each value of the grid once", other, path, r.Out)
				}
				owner[r.Out] = path
			}
		}
	}
	return rows, nil
}

// row loads a recipe at a point of the grid once for every seed.
func (o Grid) row(ctx context.Context, path string, point []report.Setting, stored *rundir.Mirror) (*report.Row, error) {
	row := &report.Row{File: path, Point: point}
	var set []string
	for _, s := range point {
		set = append(set, s.String())
	}
	for i := range o.Seeds {
		seed := uint64(i + 1)
		// Rows are what a sweep compares, so the twin that a recipe with compare asks for is left out.
		q := o.Request
		q.File, q.Set = path, slices.Concat(q.Set, set, []string{"compare=none", fmt.Sprint("seed=", seed)})
		q, err := job.Resolve(ctx, q)
		if err != nil {
			return nil, err
		}
		r := q.Recipe
		row.Data = q.Data
		row.Name = strings.Join(append([]string{r.Name}, set...), " ")
		out := filepath.Join(o.Out, folderName(r.Name, set, seed))
		row.Runs = append(row.Runs, &report.Run{Seed: seed, Recipe: r, Out: out, Place: stored.Address(out), State: report.Waiting})
	}
	return row, nil
}

// Prepare prepares one run of a row, which is resumed if it has begun.
func (o Grid) Prepare(ctx context.Context, row *report.Row, r *report.Run) (*job.Job, error) {
	o.Recipe, o.Data, o.Out, o.Repeated = r.Recipe, row.Data, r.Place, o.Purpose == job.Train && r.Place != ""
	return job.Prepare(ctx, o.Request)
}

// folderName is NAME[-SETTINGS]-sSEED, in characters that need no quoting anywhere.
func folderName(name string, settings []string, seed uint64) string {
	parts := append([]string{name}, settings...)
	parts = append(parts, "s"+strconv.FormatUint(seed, 10))
	return strings.Map(func(r rune) rune {
		letter := r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9'
		if letter || strings.ContainsRune("-_=+.,", r) {
			return r
		}
		return '_'
	}, strings.Join(parts, "-"))
}

// gridPoints returns all combinations of the values of "key=a,b,c" arguments, the last key varying
// fastest; one empty point where there are none.
func gridPoints(grid []string) ([][]report.Setting, error) {
	points := [][]report.Setting{nil}
	seen := map[string]bool{}
	for _, arg := range grid {
		key, text, ok := strings.Cut(arg, "=")
		values := splitValues(text)
		switch key = strings.TrimSpace(key); {
		case !ok || key == "" || len(values) == 0:
			return nil, fmt.Errorf("--grid %s: write a key and its values as key=a,b,c, such as mix.weight=0.2,0.4", arg)
		case key == "seed":
			return nil, errors.New("--grid seed: set the seeds of a sweep with --seeds N, which stands for 1 to N")
		case seen[key]:
			return nil, fmt.Errorf("--grid %s: the key %s is given twice; write all its values in one --grid", arg, key)
		}
		seen[key] = true
		var next [][]report.Setting
		for _, p := range points {
			for _, v := range values {
				next = append(next, append(p[:len(p):len(p)], report.Setting{Key: key, Value: v}))
			}
		}
		points = next
	}
	return points, nil
}

// splitValues cuts at commas outside brackets; nil if a value is empty.
func splitValues(text string) []string {
	var values []string
	depth, begin := 0, 0
	for i, c := range text + "," {
		switch {
		case strings.ContainsRune("[{", c):
			depth++
		case strings.ContainsRune("]}", c):
			depth--
		case c == ',' && (depth <= 0 || i == len(text)):
			v := strings.TrimSpace(text[begin:i])
			if v == "" {
				return nil
			}
			values = append(values, v)
			begin = i + 1
		}
	}
	return values
}
