package job

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/message/event"
)

func TestAResumeKeepsTheInstructionSet(t *testing.T) {
	for _, c := range []struct{ begun, asked, want, note string }{
		{"avx2", "sse41", "avx2", "engine.isa stays avx2, with which the run began. For sse41, start a new run in another folder with --out."},
		{"avx2", "avx2", "avx2", ""},
		{"auto", "sse41", "sse41", ""}, // The run was stopped before it had fixed one.
	} {
		t.Run(c.begun+" to "+c.asked, func(t *testing.T) {
			q := request(t, "schedule.name=constant", "train.steps=6", "engine.name=gorgonia")
			begin(t, q, "engine.isa="+c.begun)
			q.Resume = true
			q.Set = slices.Concat(q.Set, []string{"train.steps=7", "engine.isa=" + c.asked})
			var said string
			q.Events = func(e event.Event) { said += e.Text }
			require.Equal(t, c.want, prepared(t, q).Recipe.Engine.ISA)
			if c.note == "" {
				require.NotContains(t, said, "engine.isa")
			} else {
				require.Contains(t, said, c.note)
			}
		})
	}
}
