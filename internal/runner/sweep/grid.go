// Package sweep multiplies recipes by a grid of settings and by seeds, and trains the runs.
//
// A point is one combination of the grid's values. A row is one recipe at one point: it has a run for each seed, and becomes one line of
// the sweep's table of scores. A built-in sweep, such as paper/sop, is a name for a list of recipes. Runs that train at the same time
// each have a slot, which is a share of the machine's GPUs and cores.
package sweep

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/metrixml/metrix/internal/cluster/rendezvous"
	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/recipe"
)

// Grid describes a sweep: a request, and the values and seeds by which its recipes are multiplied. Out is the folder of all runs.
// The receiver of its methods, o, is a copy, so what a method sets in it holds only for the calls that this method makes.
//
// The embedded Request has what the command line gives all runs, such as Set, Data, Workers and Events. Its Purpose says whether the
// runs train here (job.Train), or are submitted to a cluster (job.Submit). The parameters paths are the recipes that the user has named.
type Grid struct {
	job.Request
	Seeds    int      // each row has a run for each of the seeds 1 to Seeds
	Parallel int      // number of runs that train at the same time
	Values   []string // the arguments of --grid, each "key=a,b,c"

	Tasks rendezvous.Job // the launcher's job; if it has several tasks, they share the runs

	// TryGPU returns an error if a GPU cannot compute. Train calls it for the GPUs of a run that has failed.
	TryGPU func(ctx context.Context, precision string, gpu int) error
	// TryNATS returns an error if the server of --nats does not answer. It is nil if the runs have their own.
	TryNATS func(context.Context) error

	Devices   int                       // devices that a cluster gives each run: its workers times their GPUs; 0 if there is no cluster
	Elsewhere map[string]*recipe.Recipe // for job.Submit, the stored recipes of the runs that have begun, by their folders
	OutOfJobs string                    // for job.Submit, the address of those folders; Out is then empty

	defaults        []string // overrides that a built-in sweep gives its new runs; the user's take precedence
	mayTakeOneShard bool     // the recipe is one of the Metrix paper's, whose rows with live batch norm may take one shard; see withOneShard
	keepsF32        bool     // new runs take f32, because a row has begun in it; see hasBegunInF32

	// RunEvents takes the events of each run as it is prepared, most of which Check has sent to Events already. It may be nil.
	RunEvents event.Sink
}

// Rows returns the rows of the sweep, with the recipe of every run resolved and checked. No two runs share a folder. stored has the
// runs that have begun if Out is in an object store, and is nil for a local folder.
func (o Grid) Rows(ctx context.Context, paths []string, stored *rundir.Mirror) ([]*report.Row, error) {
	if err := o.CheckSize(paths); err != nil {
		return nil, err
	}
	points, err := gridPoints(o.Values)
	if err != nil {
		return nil, err
	}
	if err := o.refuseIgnored(points[0]); err != nil { // All points have the same keys, and there is at least one.
		return nil, err
	}
	paths, inBuiltInSweep, err := o.expandTables(paths) // The name of a built-in sweep becomes its recipes.
	if err != nil {
		return nil, err
	}
	rows, err := o.rowsOfFiles(ctx, paths, points, inBuiltInSweep, stored)
	// A row that has begun may keep the precision f32, although a new run would not take it. All rows are then resolved again, so that
	// the new ones take f32 too and stay comparable. Their events have been sent already.
	if err == nil && hasBegunInF32(rows) {
		o.keepsF32 = true
		rows, err = o.silent().rowsOfFiles(ctx, paths, points, inBuiltInSweep, stored)
	}
	if err != nil {
		return nil, err
	}
	if err := checkFolders(rows); err != nil {
		return nil, err
	}
	// These two concern only the tables of the Metrix paper (paper.go). warnOfSampler needs the baselines.
	addBaselines(rows)
	warnOfSampler(rows)
	return rows, nil
}

// silent returns a copy of the grid that sends no events.
func (o Grid) silent() Grid {
	o.Events = nil
	return o
}

// requestAt is the request of a recipe file at a point of the grid, as the user has written it.
func (o Grid) requestAt(path string, point []report.Setting) job.Request {
	q := o.Request
	q.File = path
	q.Set = slices.Concat(o.Set, settingsOf(point))
	return q
}

// rowsOfFiles returns the rows of all recipe files. inBuiltInSweep marks the paths that a built-in sweep has named.
func (o Grid) rowsOfFiles(
	ctx context.Context, paths []string, points [][]report.Setting, inBuiltInSweep map[string]bool, stored *rundir.Mirror,
) (rows []*report.Row, err error) {
	for _, path := range paths {
		ofFile, err := o.rowsOfOneFile(ctx, path, points, inBuiltInSweep[path], stored)
		if err != nil {
			return nil, err
		}
		rows = append(rows, ofFile...)
	}
	return rows, nil
}

// rowsOfOneFile returns the rows of a recipe file, one for each point. inBuiltInSweep says that a built-in sweep has named the file. The
// grid then adds the defaults that fit the recipe to the user's model, and that prepare and batch the images as the recipe's authors did.
func (o Grid) rowsOfOneFile(
	ctx context.Context, path string, points [][]report.Setting, inBuiltInSweep bool, stored *rundir.Mirror,
) (rows []*report.Row, err error) {
	var modelWarning, pixelWarning string
	if inBuiltInSweep {
		o, modelWarning = o.withFittingModel(path)
		o, pixelWarning = o.withAuthorsPixels(ctx, path)
		o = o.withOneShard(path)
	}
	for _, point := range points {
		row, err := o.rowAt(ctx, path, point, stored)
		if err != nil {
			return nil, err
		}
		row.Warn(modelWarning, pixelWarning) // Empty warnings are ignored.
		row.InBuiltInSweep = inBuiltInSweep
		row.Chosen = o.requestAt(path, point).Chosen(ctx) // These are the values that the user has stated, by key.
		rows = append(rows, row)
	}
	addPublished(rows, path, o.Set) // These are the scores of the recipe's paper, which the comment at its top cites.
	return rows, nil
}

// checkFolders refuses runs that share a folder.
func checkFolders(rows []*report.Row) error {
	owner := map[string]string{} // the recipe file of each folder
	for _, row := range rows {
		for _, r := range row.Runs {
			if other := owner[r.Out]; other != "" {
				return fmt.Errorf("%s and %s would share the folder %s; give the recipes different names and each value of the grid once", other, row.File, r.Out)
			}
			owner[r.Out] = row.File
		}
	}
	return nil
}

// refuseIgnored refuses settings that something else would override, so that a row would not be what its name says.
func (o Grid) refuseIgnored(point []report.Setting) error {
	for _, setting := range o.Set {
		key, value, _ := strings.Cut(setting, "=")
		isTheOnlySeed := o.Seeds == 1 && strings.TrimSpace(value) == "1"
		if strings.TrimSpace(key) == "seed" && !isTheOnlySeed {
			return fmt.Errorf("--set %s: set the seeds of a sweep with --seeds N, which stands for 1 to N", setting)
		}
	}
	for _, s := range point {
		switch {
		case s.Key == "workers" && o.Workers != 0:
			return errors.New("--grid workers: --workers would override it in every row; leave out --workers")
		case s.Key == "compare": // That key would train each run's twin, the same recipe without mixup.
			return errors.New("--grid compare: a sweep trains no twins; compare rows with --grid mix.level=none,embed")
		}
	}
	return nil
}

// refuseLowered refuses a point of the grid whose batch the resolver has had to lower, so that its row would not be what its name says.
func refuseLowered(point []report.Setting, r *recipe.Recipe) error {
	resolved := map[string]int{"batch.classes": r.Batch.Classes, "batch.shards": r.Batch.Shards, "batch.micro": r.Batch.Micro}
	for _, s := range point {
		asked, _ := strconv.Atoi(s.Value)
		if got, isBatch := resolved[s.Key]; isBatch && got < asked {
			return fmt.Errorf("--grid %s: %d does not fit the data or the batch, and would be lowered to %d; leave it out of the grid", s.Key, asked, got)
		}
	}
	return nil
}

// rowAt returns the row of a recipe file at a point of the grid. It has a waiting run for every seed, with its resolved recipe and
// folder.
func (o Grid) rowAt(ctx context.Context, path string, point []report.Setting, stored *rundir.Mirror) (*report.Row, error) {
	row := &report.Row{File: path, Point: point}
	settings := settingsOf(point)
	runs, err := o.resolveSeeds(ctx, path, point, stored)
	if err != nil {
		return nil, err
	}
	variesData := slices.ContainsFunc(point, func(s report.Setting) bool { return s.Key == "data.path" })
	// Each q is the resolved request of one seed. Its Data is the dataset of the command line, which overrides the recipe's.
	for _, q := range runs {
		r := q.Recipe
		if q.Data != "" && variesData {
			return nil, fmt.Errorf("--grid data.path: every row would be trained on %s; give a recipe, and leave out --data", q.Data)
		}
		if err := refuseLowered(point, r); err != nil {
			return nil, err
		}
		row.Data = q.Data
		row.Keep(q.Kept...) // These are the keys in which a stored run keeps another value than a new one would get.
		row.Name = strings.Join(append([]string{r.Name}, settings...), " ")
		out := filepath.Join(o.Out, folderName(r.Name, settings, q.seed))
		// Out is the run's local folder, and Place its address for other processes. The last three fields matter only for a dry run or
		// a cluster, and Prepare passes them back to package job.
		row.Runs = append(row.Runs, &report.Run{
			Seed: q.seed, Recipe: r, Out: out, Place: stored.Address(out), State: report.Waiting,
			OwnKeys: q.OwnKeys, LeavesDecoder: q.LeavesDecoder, Likely: q.Likely,
		})
	}
	return row, nil
}

// Prepare returns the job of the run r of a row. The run is resumed if it has begun.
func (o Grid) Prepare(ctx context.Context, row *report.Row, r *report.Run) (*job.Job, error) {
	// The request in this copy of the grid becomes that of the run. r.Place is the address of its folder, perhaps in an object store.
	o.Recipe, o.Data, o.Out = r.Recipe, row.Data, r.Place
	o.OwnKeys = r.OwnKeys
	o.LeavesDecoder = r.LeavesDecoder
	o.Likely = r.Likely
	o.NamedModel = job.ModelIn(row.Chosen) // This is the initial model as the user has named it.
	// Repeated makes a run that trains resume whatever its folder holds. Place is empty if prepareNew (check.go) only checks the row.
	o.Repeated = o.Purpose == job.Train && r.Place != ""
	isNew := func(run *report.Run) bool { return !job.HasBegun(run.Out) }
	// If all runs of the row have begun, the recipe is passed as a stored one, so that the initial model is no longer needed.
	if o.Purpose == job.Train && !slices.ContainsFunc(row.Runs, isNew) {
		o.Begun = r.Recipe
	}
	return job.Prepare(ctx, o.Request)
}

// Folders returns the folders of all runs, below Out, without opening a dataset. It leaves errors in the arguments to Rows.
func (o Grid) Folders(ctx context.Context, paths []string) (folders []string) {
	points, _ := gridPoints(o.Values)
	paths, _, _ = o.expandTables(paths)
	for _, path := range paths {
		for _, point := range points {
			name := o.requestAt(path, point).Stated(ctx).Name
			for i := range o.Seeds {
				folders = append(folders, folderName(name, settingsOf(point), uint64(i+1)))
			}
		}
	}
	return folders
}

// settingsOf writes a point of the grid as overrides.
func settingsOf(point []report.Setting) (set []string) {
	for _, s := range point {
		set = append(set, s.String())
	}
	return set
}

// folderName is NAME[-SETTINGS]-sSEED, in characters that need no quoting anywhere.
func folderName(name string, settings []string, seed uint64) string {
	parts := append([]string{name}, settings...)
	parts = append(parts, "s"+strconv.FormatUint(seed, 10))
	return strings.Map(func(r rune) rune {
		isAlphanumeric := r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9'
		if isAlphanumeric || strings.ContainsRune("-_=+.,", r) {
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
		key = strings.TrimSpace(key)
		switch {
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
				// Clip makes append copy p, which the new points would otherwise share.
				next = append(next, append(slices.Clip(p), report.Setting{Key: key, Value: v}))
			}
		}
		points = next
	}
	return points, nil
}

// splitValues cuts at commas outside brackets, so "[1,2],[3]" has two values. It returns nil if a value is empty.
func splitValues(text string) []string {
	var values []string
	depth, begin := 0, 0
	for i, c := range text + "," { // The added comma ends the last value, even inside an unclosed bracket.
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
