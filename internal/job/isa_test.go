package job

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
)

func TestAResumeKeepsTheInstructionSet(t *testing.T) {
	const note = "engine.isa stays avx2, with which the run began. For sse41, start a new run in another folder with --out."
	for name, c := range map[string]struct {
		folder        string // of the run that has fixed avx2
		hasCheckpoint bool
		isFinished    bool
		asked, want   string
	}{
		"stopped":            {folder: "run", hasCheckpoint: true, asked: "sse41", want: "avx2"},
		"finished":           {folder: "run", isFinished: true, asked: "sse41", want: "avx2"},
		"stopped in twin":    {folder: rundir.Twin("run"), hasCheckpoint: true, asked: "sse41", want: "avx2"},
		"same":               {folder: "run", hasCheckpoint: true, asked: "avx2", want: "avx2"},
		"without checkpoint": {folder: "run", asked: "sse41", want: "sse41"},
	} {
		t.Run(name, func(t *testing.T) {
			q := request(t, "schedule.name=constant", "train.steps=6", "engine.name=gorgonia")
			j := begin(t, q)
			j.Recipe.Engine.ISA = "avx2"
			require.NoError(t, rundir.Make(c.folder))
			require.NoError(t, rundir.WriteRecipe(c.folder, j.Recipe))
			if c.hasCheckpoint {
				m := checkpoint.Manifest{Run: "run", RecipeHash: j.Recipe.Hash(), Recipe: string(j.Recipe.Canonical()), Step: 3, Seed: 1}
				model := map[string][]checkpoint.Tensor{rundir.ModelFile: {{Name: "w", Shape: []int{1}, Data: []float32{0}}}}
				_, err := checkpoint.Save(rundir.Checkpoints(c.folder), m, model, 1)
				require.NoError(t, err)
			}
			if c.isFinished {
				finish(t, j)
			}

			q.Resume = true
			q.Set = slices.Concat(q.Set, []string{"train.steps=7", "engine.isa=" + c.asked})
			var said string
			q.Events = func(e event.Event) { said += e.Text }
			require.Equal(t, c.want, prepared(t, q).Recipe.Engine.ISA)
			if c.want == c.asked {
				require.NotContains(t, said, "engine.isa")
			} else {
				require.Contains(t, said, note)
			}
		})
	}
}
