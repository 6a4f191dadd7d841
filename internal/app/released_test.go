package app

import (
	"bufio"
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/coordinatorcmd"
	"github.com/metrixml/metrix/recipe"
)

// releases are the commits that have a folder in testdata, with the hash of the recipe of their run.
var releases = map[string]string{
	"4c8ddad": "066ffbbef6f24e871724f77dfbc7df1995fec4b1fbcd8e708be73058375a8213",
	"23867ca": "8a858e9f1f0289b04f9d82242ab73288996620e4c511460c0e6c9caf8af80440",
}

func eachRelease(t *testing.T, test func(t *testing.T, commit string)) {
	for commit := range releases {
		t.Run(commit, func(t *testing.T) { test(t, commit) })
	}
}

// released is a copy of what a release wrote: a run of 20 steps with its recipe, the pack that it was trained on, and
// the vectors of images. next.jsonl has the records that it wrote when it went on to step 24. docs/guides/upgrading.md promises
// that all of it stays usable.
func released(t *testing.T, commit string) string {
	t.Helper()
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, os.DirFS(filepath.Join("testdata", commit))))
	return dir
}

type record struct {
	Step int64
	Loss *struct{ Total float64 }
}

func records(t *testing.T, path string) (all []record) {
	t.Helper()
	f, err := os.Open(path)
	require.NoError(t, err)
	defer f.Close()
	for lines := bufio.NewScanner(f); lines.Scan(); {
		var r record
		require.NoError(t, json.Unmarshal(lines.Bytes(), &r), lines.Text())
		all = append(all, r)
	}
	return all
}

// nameSelectedKernels writes the kernels that the environment selects into a release's raft data, since a run refuses other kernels
// than its own. The rest of the file stays as the release wrote it.
func nameSelectedKernels(t *testing.T, path string) {
	const stored = "Nehalem"
	selected := os.Getenv("OPENBLAS_CORETYPE")
	if selected == "" {
		return
	}
	if len(selected) != len(stored) {
		t.Skip("OPENBLAS_CORETYPE selects kernels whose name does not fit the release's raft data")
	}
	data, err := os.ReadFile(path)
	require.NoError(t, err)
	selected = strings.ToUpper(selected[:1]) + strings.ToLower(selected[1:])
	require.NoError(t, os.WriteFile(path, bytes.ReplaceAll(data, []byte(stored), []byte(selected)), 0o644))
}

// The run goes on from its checkpoint, with the raft data beside it, as it did there. The processor and its libraries may round
// differently.
func TestReleasedRunGoesOn(t *testing.T) { eachRelease(t, releasedRunGoesOn) }

func releasedRunGoesOn(t *testing.T, commit string) {
	trains(t)
	dir := released(t, commit)
	out := filepath.Join(dir, "run")
	nameSelectedKernels(t, filepath.Join(out, "coordinator", "raft.db"))
	before := records(t, filepath.Join(out, "steps.jsonl"))
	train := []string{"train", filepath.Join(dir, "recipe.yaml"), "--data", filepath.Join(dir, "pack"), "--out", out, "--set", "train.steps=24", "--workers", "1"}
	_, errs, _, err := execute(NewMetrix(), append(train, "--resume=auto", "--dry-run")...)
	require.NoError(t, err, "its command could have begun it: %s", errs)
	_, errs, _, err = execute(NewMetrix(), append(train, "--resume")...)
	require.NoError(t, err, errs)
	after := records(t, filepath.Join(out, "steps.jsonl"))
	require.Equal(t, before, after[:len(before)], "no line of the step log is lost")
	next := map[int64]float64{}
	for _, r := range after[len(before):] {
		if r.Loss != nil {
			next[r.Step] = r.Loss.Total
		}
	}
	require.Len(t, next, 4)
	for _, want := range records(t, filepath.Join(dir, "next.jsonl")) {
		if want.Loss != nil {
			require.InEpsilon(t, want.Loss.Total, next[want.Step], 1e-3, "step %d", want.Step)
		}
	}
}

// Every command that reads runs, packs and vectors takes those of the releases.
func TestReleasedFilesOpen(t *testing.T) { eachRelease(t, releasedFilesOpen) }

func releasedFilesOpen(t *testing.T, commit string) {
	trains(t)
	dir := released(t, commit)
	in := func(name string) string { return filepath.Join(dir, name) }
	for name, args := range map[string][]string{
		"eval":    {"eval", "--checkpoint", in("run/checkpoints"), "--data", in("pack"), "--json"},
		"compare": {"compare", in("run"), filepath.Join(released(t, commit), "run"), "--page", in("compare.html")},
		"export":  {"export", "--checkpoint", in("run"), "--format", "onnx", "--output", in("net.onnx")},
		"info":    {"data", "info", in("pack")},
		"verify":  {"data", "verify", in("pack")},
		"npy":     {"search", in("run"), "--index", in("photos.npy"), in("vase.jpg")},
		"parquet": {"search", in("run"), "--index", in("photos.parquet"), in("vase.jpg")},
		"from":    {"train", in("recipe.yaml"), "--data", in("pack"), "--from", in("run"), "--out", in("new"), "--set", "train.steps=1"},
	} {
		t.Run(name, func(t *testing.T) {
			out, errs, _, err := execute(NewMetrix(), args...)
			require.NoError(t, err, errs)
			require.NotEmpty(t, out)
		})
	}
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
				for _, value := range strings.Split(values, ", ") {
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
		for _, name := range strings.Split(strings.TrimSpace(string(text)), "\n") {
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
