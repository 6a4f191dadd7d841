package repo

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/recipe"
)

const (
	upgradeGuide = "docs/guides/upgrading.md"
	earlyChanges = "CHANGELOG-0.3.md"
)

// release is a row of the upgrade guide's table, which scripts/upgrade-check.sh reads too. It has no commit until it is tagged.
type release struct{ version, commit, recipe string }

// releases returns the rows of the upgrade guide, the oldest first.
func releases(t *testing.T) (all []release) {
	t.Helper()
	row := regexp.MustCompile(`(?m)^\| v?(\d+\.\S+) \| ([0-9a-f]*) ?\| (\d+) \|$`)
	pages := documents(t)
	for _, cells := range row.FindAllStringSubmatch(pages[upgradeGuide], -1) {
		all = append(all, release{cells[1], cells[2], cells[3]})
	}
	require.NotEmpty(t, all)
	return all
}

func TestTheChangelogTheUpgradeGuideAndThePublicNamesHaveTheSameReleases(t *testing.T) {
	pages, all := documents(t), releases(t)
	sections := strings.Split(pages["CHANGELOG.md"], "\n## ")[1:]
	sections = append(sections, strings.Split(pages[earlyChanges], "\n## ")[1:]...)
	sections = slices.DeleteFunc(sections, func(s string) bool { return strings.HasPrefix(s, "Unreleased\n") })
	slices.Reverse(sections)
	require.Len(t, sections, len(all))
	lists := []string{filepath.Join("testdata", "added.txt")}
	for i, r := range all {
		if r.commit != "" || i < len(all)-1 {
			lists = append(lists, filepath.Join("testdata", r.commit+".txt"))
		}
		assert.True(t, strings.HasPrefix(sections[i], r.version+"\n"), "the changelog has no section for %s in its place", r.version)
		if i == 0 {
			continue
		}
		before := all[i-1]
		steps := "\n### Upgrade steps\n"
		if i == len(all)-1 { // the guide has the latest
			steps = "(" + upgradeGuide + "#upgrade-steps)"
		}
		assert.Contains(t, sections[i], steps)
		assert.Equal(t, r.recipe != before.recipe, strings.Contains(sections[i], "New runs have recipe version "+r.recipe+"."), "the recipe version of %s", r.version)
	}
	stored, err := filepath.Glob(filepath.Join("testdata", "*.txt"))
	require.NoError(t, err)
	assert.ElementsMatch(t, lists, stored)
}

// Package managers ignore what follows the plus, so only the number tells releases with different results apart.
func TestANewRecipeVersionHasAHigherReleaseNumber(t *testing.T) {
	all := releases(t)
	own := all[len(all)-1]
	require.Equal(t, strconv.Itoa(recipe.Default().Version), own.recipe, "the last row of %s is this release", upgradeGuide)
	require.Equal(t, numberOf(cli.Version()), numberOf(own.version), "the last row of %s is this release", upgradeGuide)
	for _, earlier := range all {
		if earlier.recipe != own.recipe {
			assert.Positive(t, slices.Compare(numberOf(own.version), numberOf(earlier.version)),
				"%s has recipe version %s; raise the number in internal/cli/version.go", earlier.version, earlier.recipe)
		}
	}
}

// numberOf returns the major, minor and patch number of a version.
func numberOf(version string) []int {
	number := make([]int, 3)
	_, _ = fmt.Sscanf(version, "%d.%d.%d", &number[0], &number[1], &number[2]) // Anything else is 0.0.0.
	return number
}
