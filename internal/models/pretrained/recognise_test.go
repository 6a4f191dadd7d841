package pretrained

import (
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"
)

// The weights fit no architecture as it is, so all are tried. The largest has over a gigabyte of parameters.
func TestRecognisingWeightsAllocatesNoArchitecture(t *testing.T) {
	file := filepath.Join(t.TempDir(), "bare.safetensors")
	require.NoError(t, os.WriteFile(file, []byte(safetensors(t, conv4(t)[1:])), 0o644))
	n, err := Find(t.Context(), file, nil)
	require.NoError(t, err)

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, err = n.recognise(t.Context())
	runtime.ReadMemStats(&after)
	require.ErrorContains(t, err, "fit none of metrix's architectures")
	allocated := after.TotalAlloc - before.TotalAlloc
	t.Logf("%d MB allocated", allocated>>20)
	require.Less(t, allocated, uint64(100<<20))
}
