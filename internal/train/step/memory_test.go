package step

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/run"
)

func TestAMemoryThatStartsEmptyHoldsNoRowOfTheWarmUp(t *testing.T) {
	m := newMemory(Memory{Size: 5, Start: 3, StartsEmpty: true}, 1, 2)
	for step, want := range [][]int32{{}, {}, {}, {}, {6, 7}, {6, 7, 8, 9}, {11, 7, 8, 9, 10}} {
		_, labels := m.read(run.Step(step))
		require.Equal(t, want, append([]int32{}, labels...), "step %d", step)
		m.enqueue(run.Step(step), []float32{1, 1}, []int32{int32(2 * step), int32(2*step + 1)})
	}
}

// The memory holds the last rows that were trained on, whatever its size is to the batch's.
func TestMemoryHoldsTheLastRows(t *testing.T) {
	const batch, dim = 6, 2
	for _, size := range []int{1, 4, 6, 7, 15, 100} {
		m := newMemory(Memory{Size: size, Start: 2}, dim, batch)
		var all []int32 // row i of the run is (i, -i), of class 70000 + i
		for step := range run.Step(9) {
			rows, labels := m.read(step)
			if step < 2 {
				require.Empty(t, labels, "nothing before start")
			} else {
				require.Len(t, rows, len(labels)*dim)
				require.ElementsMatch(t, all[max(0, len(all)-size):], labels, "size %d, step %d", size, step)
			}
			for i, label := range labels {
				at := float32(label - 70000)
				require.Equal(t, []float32{at, -at}, rows[i*dim:(i+1)*dim])
			}
			var x []float32
			var y []int32
			for range batch {
				at := int32(len(all))
				x, y = append(x, float32(at), -float32(at)), append(y, 70000+at)
				all = append(all, 70000+at)
			}
			m.enqueue(step, x, y)
		}
	}
}
