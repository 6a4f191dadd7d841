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

func TestRoundsAtOtherLevel(t *testing.T) {
	dnn := func(isa string) string { return "onednn: fast CPU engine on oneDNN 3.2.0, " + isa + ", f32" }
	blas := func(processor string) string { return "gorgonia: products by OpenBLAS 0.3.21 for " + processor }
	for _, c := range []struct {
		got, want, precision string
		differs              bool
	}{
		{dnn("avx2"), dnn("avx2"), "f32", false},
		{dnn("avx2"), dnn("avx512_core"), "f32", true},
		{dnn("avx512_core_amx"), dnn("avx512_core"), "f32", false},
		{dnn("avx512_core_amx"), dnn("avx512_core_bf16"), "bf16", true},
		{blas("Zen"), blas("Haswell"), "f32", false},
		{blas("Cooperlake"), blas("SkylakeX"), "f32", false},
		{blas("Zen"), blas("SkylakeX"), "f32", true},
		{dnn("avx2"), blas("SkylakeX"), "f32", false},
		{dnn("avx2"), "", "f32", false},
	} {
		assert.Equal(t, c.differs, RoundsAtOtherLevel(c.got, c.want, c.precision), c)
	}
}
