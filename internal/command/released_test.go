package command

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/command/coordinatorcmd"
	"github.com/metrixml/metrix/recipe"
)

// releases are the commits that have a folder in testdata, with the hash of the recipe of their run.
var releases = map[string]string{
	"4c8ddad": "066ffbbef6f24e871724f77dfbc7df1995fec4b1fbcd8e708be73058375a8213",
	"23867ca": "8a858e9f1f0289b04f9d82242ab73288996620e4c511460c0e6c9caf8af80440",
}

// A recipe that was written out in full is the same run: nothing that came later changes its hash.
func TestReleasedRecipeKeepsItsHash(t *testing.T) {
	for commit, hash := range releases {
		r, err := recipe.Load(filepath.Join("testdata", commit, "run", "recipe.yaml"))
		require.NoError(t, err)
		require.Equal(t, hash, r.Hash(), commit)
	}
}

// interfaces lists the commands with their flags, and the keys of recipes.
func interfaces() (all []string) {
	var walk func(cmd *cobra.Command)
	walk = func(cmd *cobra.Command) {
		all = append(all, cmd.CommandPath())
		cmd.Flags().VisitAll(func(f *pflag.Flag) { all = append(all, cmd.CommandPath()+" --"+f.Name) })
		for _, sub := range cmd.Commands() {
			walk(sub)
		}
	}
	for _, program := range []*cobra.Command{NewMetrix(), NewWorker(), coordinatorcmd.New()} {
		walk(program)
	}
	for _, section := range recipe.Reference() {
		for _, key := range section.Keys {
			all = append(all, "recipe "+key.Path)
			if values, ok := strings.CutPrefix(key.Values, "one of "); ok {
				for value := range strings.SplitSeq(values, ", ") {
					all = append(all, "recipe "+key.Path+"="+value)
				}
			}
		}
	}
	return all
}

// Scripts and recipes name these. names.txt of a release lists what it added.
func TestReleasedNamesStay(t *testing.T) {
	now := interfaces()
	for commit := range releases {
		text, err := os.ReadFile(filepath.Join("testdata", commit, "names.txt"))
		require.NoError(t, err)
		for name := range strings.SplitSeq(strings.TrimSpace(string(text)), "\n") {
			if setting, ok := strings.CutPrefix(name, "recipe "); ok && !slices.Contains(now, name) { // the reference shows its usual name
				if key, _, hasValue := strings.Cut(setting, "="); hasValue {
					_, err = recipe.Parse("r.yaml", []byte("seed: 1"), []string{setting})
				} else {
					_, err = recipe.Explain(key)
				}
				require.NoError(t, err)
				continue
			}
			require.Contains(t, now, name)
		}
	}
}
