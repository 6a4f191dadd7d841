package gpudriver

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// cuBLAS 12.8 to 13.1 is unsafe on compute capability 10 and 11, as JAX's plugin for CUDA says.
func TestTheHazardOfCuBLASOnBlackwell(t *testing.T) {
	for _, c := range []struct {
		capability int32
		cuBLAS     string
		refused    bool
	}{
		{10, "12.9.1", true}, {10, "12.8.0", true}, {11, "13.1.0", true},
		{10, "13.2.0", false}, {10, "13.10.0", false}, {10, "", false}, {9, "12.9.1", false}, {12, "12.9.1", false},
	} {
		assert.Equal(t, c.refused, hasTensorMemory(c.capability) && freesTwice(c.cuBLAS), "%+v", c)
	}
}
