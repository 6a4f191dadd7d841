package processors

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
		defer Spare(threads)()
		require.Equal(t, cores, Cores())
		return runtime.GOMAXPROCS(0)
	}
	require.Equal(t, cores+1, during(cores))
	require.Equal(t, cores, runtime.GOMAXPROCS(0))
	require.Equal(t, cores, during(cores-1))

	restore := Spare(cores)
	require.Equal(t, cores+1, during(cores+1), "a second call adds none")
	require.Equal(t, cores+1, runtime.GOMAXPROCS(0), "a second call takes none away")
	restore()

	t.Setenv("GOMAXPROCS", "1")
	require.Equal(t, cores, during(cores))
}

func TestAProgramKeepsItsOwnNumberOfProcessors(t *testing.T) {
	t.Setenv("GOMAXPROCS", "")
	own := runtime.NumCPU() + 3
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(own))
	Spare(own)()
	require.Equal(t, own, runtime.GOMAXPROCS(0))
}
