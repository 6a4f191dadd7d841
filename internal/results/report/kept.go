package report

import (
	"fmt"
	"slices"
	"strings"

	"github.com/metrixml/metrix/recipe"
)

// A run that has begun keeps its stored recipe, even if the defaults have changed since. A kept key (Row.Kept) is a key in which such a
// run has another value than a new run would get. So runs that are compared may differ in kept keys without the user's intention.

// keptDifferences returns those of the kept keys in which r differs from base, as names. For each, values has a text such as
// "64 instead of 128", with the value of r first. It leaves out keys that neither recipe uses.
func keptDifferences(keys []string, base, r *recipe.Recipe) (names, values []string) {
	keys = slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return base.Ignores(key) && r.Ignores(key) })
	if len(keys) == 0 {
		return nil, nil
	}
	baseSettings := base.Settings(keys...) // Each setting is "key=value".
	for i, setting := range r.Settings(keys...) {
		if setting != baseSettings[i] {
			key, value, _ := strings.Cut(setting, "=")
			names = append(names, key)
			values = append(values, value+" instead of "+strings.TrimPrefix(baseSettings[i], key+"="))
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

// Keep adds keys to the row's kept keys, which stay sorted and distinct.
func (row *Row) Keep(keys ...string) {
	row.Kept = slices.Compact(slices.Sorted(slices.Values(slices.Concat(row.Kept, keys))))
}
