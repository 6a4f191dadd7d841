package devices

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestTheRemedyForAnotherEngineNamesItsCause(t *testing.T) {
	const (
		portable = "gorgonia: portable CPU engine in Go, matrix products by "
		fast     = "onednn: fast CPU engine on oneDNN 2.6.3, "
	)
	assert.Contains(t, Remedy(portable+"OpenBLAS 0.3.21 for Nehalem", fast+"avx2, f32"), "needs the engine onednn")
	assert.Contains(t, Remedy(portable+"gonum (Go)", portable+"OpenBLAS 0.3.21 for Haswell"), "Install the library")
	assert.Contains(t, Remedy(portable+"OpenBLAS 0.3.9 for Haswell", portable+"OpenBLAS 0.3.21 for Haswell"), "Install the library")
	assert.Contains(t, Remedy(fast+"avx2, f32", portable+"gonum (Go)"), "set METRIX_ONEDNN_SHIM=/dev/null")
	assert.Empty(t, Remedy("xla: T4", "xla: H100"))
	for _, level := range isaLevels() {
		blas := Remedy(portable+"OpenBLAS 0.3.21 for Prescott", portable+"OpenBLAS 0.3.21 for "+level.processor)
		dnn := Remedy(fast+"avx, f32", fast+level.name+", f32")
		if level.supported {
			assert.Contains(t, blas, "set OPENBLAS_CORETYPE="+level.processor)
			assert.Contains(t, dnn, "set ONEDNN_MAX_CPU_ISA=")
		} else {
			assert.Empty(t, dnn, "no variable gives a processor what it lacks")
		}
	}
}
