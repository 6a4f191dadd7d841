package cli

import (
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestASpareProcessorIsAddedOnlyIfAllCompute(t *testing.T) {
	t.Setenv("GOMAXPROCS", "")
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	runtime.SetDefaultGOMAXPROCS()
	cores := runtime.GOMAXPROCS(0)
	during := func(threads int) int {
		defer SpareProcessor(threads)()
		return runtime.GOMAXPROCS(0)
	}
	require.Equal(t, cores+1, during(cores))
	require.Equal(t, cores, runtime.GOMAXPROCS(0))
	require.Equal(t, cores, during(cores-1))
	t.Setenv("GOMAXPROCS", "1")
	require.Equal(t, cores, during(cores))
}
