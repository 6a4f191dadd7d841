package xla

import (
	"fmt"
	"sync/atomic"
	"testing"
	"unsafe"

	"github.com/ebitengine/purego"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/message/usererror"
)

// Every launch and every upload allocates. From each of them on in turn, the second of two GPUs has no memory.
func TestEveryFailedAllocationNamesItsGPU(t *testing.T) {
	const message = "Out of memory while trying to allocate 2.0KiB."
	plugin, e := newIdle(t, 2, 80, engine.BF16, 16)
	r := recipeForGPUs(t, true, "sop/multi_similarity_metrix_feature"+tiny+" batch.shards=2")
	second := openRun(t, e, r).replica(1).client
	second.gpuName = "GPU 1"
	second.functions[errorMessage] = purego.NewCallback(func(q *question) uintptr {
		q.first, q.second = handle(unsafe.StringData(message)), uintptr(len(message))
		return 0
	})
	var left atomic.Int64
	for f, device := range map[entry]int{programExecute: 7, bufferFromHost: 8} {
		works := second.functions[f]
		second.functions[f] = purego.NewCallback(func(w *words) uintptr {
			if w.at[device] == second.device && left.Add(-1) < 0 {
				return uintptr(unsafe.Pointer(plugin))
			}
			result, _, _ := purego.SyscallN(works, uintptr(unsafe.Pointer(w)))
			return result
		})
	}
	const never = 1000
	phases := map[string]bool{}
	for allowed := range int64(never) {
		left.Store(never)
		x := openRun(t, e, r)
		x.step(t)
		last := "none"
		x.phase = func(name string) { last = name }
		left.Store(allowed)
		_, err := x.trainer.Step(t.Context(), x.place, &x.batch)
		if left.Load() >= 0 {
			require.NoError(t, err)
			break
		}
		require.ErrorContains(t, err, "GPU 1 has failed: the driver is out of memory", fmt.Sprint("call ", allowed))
		require.False(t, usererror.Is(err))
		phases[last] = true
	}
	require.Subset(t, phases, map[string]bool{"none": true, "loss": true, "update": true})
}
