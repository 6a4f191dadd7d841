package gpurank

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/testenv"
)

func TestMain(m *testing.M) { os.Exit(testenv.Run(m)) }

func TestWhichSearchesADeviceGets(t *testing.T) {
	sop := Search{Shape: Shape{Gallery: 60502, Dim: 512, Matches: 12}, Queries: 60502, OnGPU: true}
	require.Empty(t, sop.WhyOnHost(Fastest))
	onCPU, huge := sop, sop
	onCPU.OnGPU = false
	require.Equal(t, "the device is no GPU", onCPU.WhyOnHost(Fastest))
	require.Empty(t, onCPU.WhyOnHost(OnDevice))
	huge.Gallery = 1 << 22
	require.Contains(t, huge.WhyOnHost(OnDevice), "too large")
	require.Equal(t, 256, sop.Shape.Queries())
	require.Equal(t, Shown, huge.Shape.Queries())
}

func TestTheVariable(t *testing.T) {
	t.Setenv(EnvPlace, "host")
	place, err := Wanted()
	require.NoError(t, err)
	require.Equal(t, OnHost, place)
	t.Setenv(EnvPlace, "gpu")
	_, err = Wanted()
	require.EqualError(t, err, `METRIX_XLA_RANKING is "gpu"; set it to host or device, or unset it`)
}
