package report

import (
	"fmt"
	"slices"
	"strings"

	"github.com/metrixml/metrix/recipe"
)

// keptDifferences returns the keys, among those given, in which r differs from base, each with a text such as "no instead of
// yes". It leaves out keys that neither recipe uses. Callers pass kept keys (Row.Kept): those in which runs that have begun
// keep other values than a new run would get.
func keptDifferences(keys []string, base, r *recipe.Recipe) (names, values []string) {
	keys = slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return base.Ignores(key) && r.Ignores(key) })
	if len(keys) == 0 {
		return nil, nil
	}
	was := base.Settings(keys...)
	for i, setting := range r.Settings(keys...) {
		if setting != was[i] {
			key, value, _ := strings.Cut(setting, "=")
			names = append(names, key)
			values = append(values, value+" instead of "+strings.TrimPrefix(was[i], key+"="))
		}
	}
	return names, values
}

// seedWarnings names the keys in which the runs of a row differ from its first run, because they began with other defaults.
func seedWarnings(row *Row) (all []string) {
	first := row.Runs[0]
	for _, r := range row.Runs[1:] {
		var m mismatch
		m.names, m.values = keptDifferences(row.Kept, first.Recipe, r.Recipe)
		if m.names != nil {
			all = append(all, fmt.Sprintf("seed %d differs from seed %d in %s", r.Seed, first.Seed, m.clauses()))
		}
	}
	return all
}

// Keep adds keys to Kept.
func (row *Row) Keep(keys ...string) {
	row.Kept = slices.Compact(slices.Sorted(slices.Values(slices.Concat(row.Kept, keys))))
}
