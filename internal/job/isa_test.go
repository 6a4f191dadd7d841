package job

import (
	"context"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine/onednn"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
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

// limitOneDNN makes this machine compute at sse41, as an older processor would.
func limitOneDNN(t *testing.T) {
	t.Helper()
	if !strings.HasPrefix(onednn.ISA(), "avx") { // This also starts oneDNN, so that the limit does not outlast the test.
		t.Skip("this needs oneDNN and a processor with AVX2")
	}
	t.Setenv("ONEDNN_MAX_CPU_ISA", "SSE41")
}

const overridden = "engine.isa is avx2, but ONEDNN_MAX_CPU_ISA overrides it; a run that begins here has engine.isa=sse41"

func TestANewJobRecordsTheInstructionSetInUse(t *testing.T) {
	limitOneDNN(t)
	for purpose, want := range map[Purpose]string{Train: "sse41", DryRun: "sse41", Submit: "avx2"} {
		q := request(t, "engine.name=onednn", "engine.isa=avx2")
		q.Purpose = purpose
		var said string
		q.Events = func(e event.Event) { said += e.Text }
		j := prepared(t, q)
		if purpose == DryRun {
			said = strings.Join(j.Needs.Advice, "")
		}
		require.Equal(t, want, j.Recipe.Engine.ISA)
		require.Equal(t, want == "sse41", strings.Contains(said, overridden), said)
	}
}

func TestEachRunOfAResumedJobRecordsItsInstructionSet(t *testing.T) {
	for name, c := range map[string]struct {
		twin, own  string // the levels in the stored recipes
		isFinished bool   // of the twin
		want       []string
		warnings   int
	}{
		"nothing has trained":        {twin: "avx2", own: "avx2", want: []string{"sse41", "sse41"}, warnings: 2},
		"the twin has finished":      {twin: "avx2", own: "avx2", isFinished: true, want: []string{"avx2", "sse41"}, warnings: 1},
		"the twin had another level": {twin: "avx2", own: "sse41", isFinished: true, want: []string{"avx2", "sse41"}},
		"the own run has no level":   {twin: "avx2", own: "auto", isFinished: true, want: []string{"avx2", "auto"}},
	} {
		t.Run(name, func(t *testing.T) {
			q := request(t, "compare=without_mixing", "engine.name=onednn")
			limitOneDNN(t)
			runs, err := begin(t, q).Runs()
			require.NoError(t, err)
			for i, level := range []string{c.twin, c.own} {
				runs[i].Recipe.Engine.ISA = level
				require.NoError(t, rundir.Make(runs[i].Out))
				require.NoError(t, rundir.WriteRecipe(runs[i].Out, runs[i].Recipe))
			}
			if c.isFinished {
				require.NoError(t, os.WriteFile(rundir.ResultFile(runs[0].Out), []byte(`{"finished": true}`), 0o666))
			}

			q.Resume = true
			var said string
			q.Events = func(e event.Event) { said += e.Text }
			var levels []string
			_, err = Execute(t.Context(), prepared(t, q), func(_ context.Context, r Run) (*scoring.Result, error) {
				levels = append(levels, r.Recipe.Engine.ISA)
				if r.Out == q.Out {
					return nil, nil
				}
				return new(scoring.Result), nil
			})
			require.NoError(t, err)
			require.Equal(t, c.want, levels)
			require.Equal(t, c.warnings, strings.Count(said, overridden), said)
		})
	}
}
