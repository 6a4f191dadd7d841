package launch

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/cluster/runspec"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/run"
)

// The folder has the recipe with 10 steps. A resume for 20 was killed after it had told the coordinator.
func TestAResumeAfterOneThatWasKilledBeforeItWroteItsRecipe(t *testing.T) {
	dir := t.TempDir()
	start := func(steps int64, create func(*Run, context.Context, *Cluster, api.Spec) error) {
		c, err := Start(t.Context(), Options{Out: dir})
		require.NoError(t, err)
		defer func() { require.NoError(t, c.Close()) }()
		run := &Run{ID: "tiny", Recipe: recipe.Default(), Out: dir}
		run.Recipe.Train.Steps = steps
		spec := api.Spec{Run: run.ID, Resume: true}
		require.NoError(t, run.replace(t.Context(), c.Client, &spec))
		require.NoError(t, create(run, t.Context(), c, spec))
	}
	start(10, (*Run).create)
	start(20, func(run *Run, ctx context.Context, c *Cluster, spec api.Spec) error {
		return runspec.CreateRun(ctx, c.Client, run.Recipe, spec)
	})
	start(10, (*Run).create)
}

// The log of an earlier release has no checksums, so a wrong byte in the node's name makes it look like another coordinator's log.
func TestARunStartsWithoutALogThatCannotBeRepaired(t *testing.T) {
	log, err := os.ReadFile("../../command/testdata/23867ca/run/coordinator/raft.db")
	require.NoError(t, err)
	dir := t.TempDir()
	require.NoError(t, os.Mkdir(rundir.Coordinator(dir), 0o777))
	damaged := bytes.ReplaceAll(log, []byte("local"), []byte("vocal"))
	require.NoError(t, os.WriteFile(filepath.Join(rundir.Coordinator(dir), "raft.db"), damaged, 0o666))
	c, err := Start(t.Context(), Options{Out: dir})
	require.NoError(t, err)
	defer func() { require.NoError(t, c.Close()) }()
	run := &Run{ID: "tiny", Recipe: recipe.Default(), Out: dir}
	require.NoError(t, run.create(t.Context(), c, api.Spec{Run: run.ID}))
}

func TestOnlyARunThatHasNotTrainedTakesAnotherInstructionSet(t *testing.T) {
	c, err := Start(t.Context(), Options{Out: t.TempDir()})
	require.NoError(t, err)
	defer func() { require.NoError(t, c.Close()) }()
	for name, want := range map[string]string{"waiting": "sse41", "saved": "avx2", "finished": "avx2"} {
		r := &Run{ID: run.ID(name), Recipe: recipe.Default(), Out: t.TempDir()}
		r.Recipe.Engine.ISA = "avx2"
		require.NoError(t, r.create(t.Context(), c, api.Spec{Run: r.ID}))
		switch name {
		case "saved":
			require.NoError(t, c.Client.Commit(t.Context(), r.ID, api.Checkpoint{Step: 1, Path: "step-00000001", Hash: "ab"}))
		case "finished":
			require.NoError(t, c.Client.Finish(t.Context(), r.ID, 1))
		}
		r.Recipe.Engine.ISA = "sse41"
		require.NoError(t, r.forgetOtherISA(t.Context(), c))
		require.NoError(t, r.create(t.Context(), c, api.Spec{Run: r.ID, Resume: true}))
		require.Equal(t, want, r.Recipe.Engine.ISA, name)
	}
}
