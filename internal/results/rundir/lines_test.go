package rundir

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/run"
)

func TestLinesOfAnotherWorkerFillTheGaps(t *testing.T) {
	received, err := ParseLines(logged(t, 2, 1, 2, 3, 5, 6).OfSteps(2, 5).Text())
	require.NoError(t, err)
	want := slices.Concat(logged(t, 1, 1), logged(t, 2, 2, 3), logged(t, 1, 4), logged(t, 2, 5))
	require.Equal(t, want, logged(t, 1, 1, 2, 4).With(received))
}

// A replaced rank 0 completes the checkpoint of step 4 when its successor has already cut the log back to step 1.
func TestALateCheckpointGetsItsLinesBack(t *testing.T) {
	out := t.TempDir()
	require.NoError(t, writeLog(t, out, 5, false, logged(t, 1, 1, 2, 3, 4, 5)).Close())
	successor := NewWriter(t.Context(), out, nil, "")
	for _, want := range [][]run.Step{{1}, {1, 2, 3, 4}} {
		j := successor.Journal()
		require.NoError(t, j.Write(want[len(want)-1], false, nil))
		require.NoError(t, j.Close())
		require.Equal(t, want, stepsIn(t, out))
	}
}

func FuzzParseLines(f *testing.F) {
	f.Add([]byte("{\"step\":2}\n{\"step\":1,\"evaluation\":{}}\n\x00\n{\"step\":2}\n{\"step\":0}"))
	f.Fuzz(func(t *testing.T, text []byte) {
		lines, err := ParseLines(text)
		if err != nil {
			return
		}
		again, err := ParseLines(lines.Text())
		require.NoError(t, err)
		require.Equal(t, lines, again)
	})
}
