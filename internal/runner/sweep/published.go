package sweep

import (
	"fmt"
	"slices"
	"strings"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/recipe"
)

// addPublished gives the rows of one recipe file the published scores that the comment at its top cites (header.go), and the keys in
// which they differ from the recipe. set has the user's overrides. Whether the scores are for a row's dataset is not yet known here, so
// MatchPublished must be called once the row's job is prepared.
func addPublished(rows []*report.Row, path string, set []string) {
	h := readHeader(path)
	if h.scores != nil && h.benchmark == "" {
		if stated, err := recipe.Load(path); err == nil { // without the overrides, which may name other data
			h.benchmark = stated.Data.Layout
		}
	}
	for _, row := range rows {
		row.Published, row.Benchmark, row.Fidelity = h.scores, h.benchmark, h.settings
		row.Overridden = overridden(slices.Concat(set, settingsOf(row.Point), row.Kept))
	}
}

// overridden returns the keys of some overrides, except the seed and those that say where a run computes or finds its data.
func overridden(set []string) (keys []string) {
	for _, setting := range set {
		key, _, _ := strings.Cut(setting, "=")
		key = strings.TrimSpace(key)
		isIgnored := strings.HasPrefix(key, "engine.") || slices.Contains([]string{"workers", "seed", "data.path", "data.layout"}, key)
		if !isIgnored {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

// MatchPublished removes a row's published scores unless its job tests on their benchmark.
func MatchPublished(row *report.Row, j *job.Job) {
	if row.Published == nil {
		return
	}
	benchmark, err := dataset.PublishedCounts(row.Benchmark)
	if err == nil && testsOnBenchmark(row, j, benchmark) {
		return
	}
	if row.InBuiltInSweep {
		row.Warn(fmt.Sprintf("the published scores are left out, since the runs are not tested on the split of %s", benchmark.Name))
	}
	row.Published = nil
}

// testsOnBenchmark reports whether a row's scores can stand beside those of a benchmark. They can if the dataset has its own split,
// with the benchmark's counts of images and classes. A row of a built-in sweep gets the benefit of the doubt in two more cases:
// its dataset is not available here, or it is a copy of the benchmark with other counts, about which the row warns.
func testsOnBenchmark(row *report.Row, j *job.Job, benchmark dataset.Published) bool {
	if j.Split == nil { // The dataset is not available here.
		return row.InBuiltInSweep
	}
	if !j.Split.Given { // metrix has drawn the split, and not the dataset's authors.
		return false
	}
	set, _ := j.Split.Source()
	isCopy := set.Layout == benchmark.Layout || (set.Layout == dataset.LayoutPack && set.IsBenchmark())
	hasSameCounts := len(benchmark.Differences(set)) == 0
	return hasSameCounts || (row.InBuiltInSweep && isCopy)
}
