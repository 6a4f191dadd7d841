package engines

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/metrixml/metrix/engine/cuda/probe"
)

// cuBLAS 12.8 to 13.1 is unsafe on compute capability 10 and 11, as JAX's plugin for CUDA says.
func TestTheHazardOfCuBLASOnBlackwell(t *testing.T) {
	for _, c := range []struct {
		capability, cuBLAS string
		warns              bool
	}{
		{"10.0", "12.9.1", true}, {"10.3", "12.8.0", true}, {"11.0", "13.1.0", true},
		{"10.0", "13.2.0", false}, {"10.0", "13.10.0", false}, {"10.0", "", false}, {"9.0", "12.9.1", false}, {"12.0", "12.9.1", false},
	} {
		hazard := cuBLASHazard(&probe.Machine{Devices: []probe.Device{{Capability: c.capability}}, CuBLAS: probe.Library{Version: c.cuBLAS}})
		assert.Equal(t, c.warns, strings.Contains(hazard, "CUDA 13"), "%+v", c)
	}
}
