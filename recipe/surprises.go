package recipe

import (
	"bytes"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/facts"
	"github.com/metrixml/metrix/recipes"
)

// The notes of this file come from resolving a recipe a second time, so they need no list of what depends on what.

var (
	// namesInput matches the overrides without which another model would be fetched, or other images read.
	namesInput = regexp.MustCompile(`^\s*(name|seed|version|model|data|model\.(pretrained|parent)|data\.(path|layout|pattern|label|protocol|validation))\s*=`)
	levelKey   = regexp.MustCompile(`^mix\.(input|feature|embed)\.`)
)

// movedByOverrides names the keys that no override sets, and that would have another value without the overrides.
func (in input) movedByOverrides(s *resolution) []string {
	plain := in
	plain.set = slices.DeleteFunc(slices.Clone(in.set), func(setting string) bool { return !namesInput.MatchString(setting) })
	if len(plain.set) == len(in.set) || in.facts.Begun != nil {
		return nil
	}
	without, err := plain.resolve()
	if err != nil { // the recipe may be valid only with its overrides
		return nil
	}
	moved := s.changesFrom(without.Recipe, func(key string) bool { return s.statedBy(fromOverride, key) || s.remarks[key] != "" && s.stated(key) })
	if len(moved) == 0 {
		return nil
	}
	return []string{"the overrides also change keys that depend on them: " + strings.Join(moved, ", ")}
}

// changedSinceEarlierVersions names what a file of the user's that states no version gave in earlier versions from 4 on, if that differs.
func (in input) changedSinceEarlierVersions(s *resolution) (notes []string) {
	if s.stated("version") || in.facts.Begun != nil || !slices.ContainsFunc(in.files, isOwnFile) {
		return nil
	}
	var ofLater []string
	for version := latestVersion - 1; version >= 4; version-- {
		changed := in.changedSince(version, s)
		if len(changed) > 0 && !slices.Equal(changed, ofLater) {
			notes = append(notes, fmt.Sprintf("this recipe resolves differently than in version %d: %s. State version: %[1]d in it for the earlier values, or version: %[3]d for these",
				version, strings.Join(changed, ", "), latestVersion))
		}
		ofLater = changed
	}
	return notes
}

// changedSince lists the keys that have an effect, and had another value in an earlier version.
func (in input) changedSince(version int, s *resolution) []string {
	in.set = append(slices.Clone(in.set), fmt.Sprint("version=", version))
	in.facts = withDataOfVersion(in.facts, s.Version)
	earlier, err := in.resolve()
	if err != nil {
		return nil
	}
	groups := s.disabledKeys()
	return s.changesFrom(earlier.Recipe, func(key string) bool {
		unused := slices.ContainsFunc(groups, func(d disabled) bool { return d.has(key) })
		sameMixes := key == "mix.hardest" || levelKey.MatchString(key) && !s.Mix.mixesAt(strings.Split(key, ".")[1])
		sameSearch := key == "model.search" && s.Model.Search == earlier.possibleSearch()
		sameLoss := key == "loss.params" && s.differsInUnusedParams(earlier.Loss.Params)
		bound := slices.Contains(boundKeys(), key) // a run says where these take effect
		return key == "version" || unused || sameMixes || sameSearch || sameLoss || bound
	})
}

// withDataOfVersion returns facts that read the dataset by the rules of one version, so that no other version opens and hashes it again.
func withDataOfVersion(known facts.All[Recipe], version int) facts.All[Recipe] {
	pin := func(r *Recipe) *Recipe {
		pinned := *r
		pinned.Version = version
		return &pinned
	}
	all := known
	if known.Images != nil {
		all.Images = func(r *Recipe) (facts.Images, error) { return known.Images(pin(r)) }
	}
	if known.AspectRatios != nil {
		all.AspectRatios = func(r *Recipe) []float64 { return known.AspectRatios(pin(r)) }
	}
	if known.ClassSizes != nil {
		all.ClassSizes = func(r *Recipe) ([]int, error) { return known.ClassSizes(pin(r)) }
	}
	if known.Supers != nil {
		all.Supers = func(r *Recipe) (map[int]int, error) { return known.Supers(pin(r)) }
	}
	return all
}

// differsInUnusedParams reports whether other hyperparameters differ only in that of the mixed loss, and nothing is mixed.
func (s *resolution) differsInUnusedParams(other map[string]float64) bool {
	own := maps.Clone(s.Loss.Params)
	delete(own, averageMixes)
	return s.Mix.Level == "none" && !s.Searches() && maps.Equal(own, other)
}

// isOwnFile reports whether a file is none of the built-in recipes.
func isOwnFile(l layer) bool {
	for name := l.file; ; {
		if _, text, _ := recipes.Find(name); bytes.Equal(text, l.text) {
			return false
		}
		_, rest, nested := strings.Cut(name, "/")
		if !nested {
			return true
		}
		name = rest
	}
}

// changesFrom lists the keys in which the recipe differs from another, without some. A level's key is listed only if that of mix is not.
func (s *resolution) changesFrom(other *Recipe, skip func(key string) bool) (changes []string) {
	listed := map[string]bool{}
	for _, row := range Differences(other, s.Recipe) {
		key := row[0]
		listed[key] = true
		ofMix := levelKey.ReplaceAllString(key, "mix.")
		if !skip(key) && (ofMix == key || !listed[ofMix]) {
			changes = append(changes, fmt.Sprintf("%s is %s instead of %s", usualPath(s.Recipe, key), row[2], row[1]))
		}
	}
	return changes
}
