package devices

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/metrixml/metrix/internal/engine"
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

// described is an engine with a description, and then its earlier ones.
type described struct {
	engine.Engine
	all []string
}

func (e described) Description() string           { return e.all[0] }
func (e described) EarlierDescriptions() []string { return e.all[1:] }

func TestRoundsAs(t *testing.T) {
	dnn := func(version, isa string) string {
		return "onednn: fast CPU engine on oneDNN " + version + ", " + isa + ", f32"
	}
	blas := func(processor string) string { return "gorgonia: products by OpenBLAS 0.3.21 for " + processor }
	for _, c := range []struct {
		own               []string
		stored, precision string
		alike             bool
	}{
		{[]string{dnn("3.2.0", "avx2")}, dnn("3.2.0", "avx2"), "f32", true},
		{[]string{dnn("3.2.0", "avx2")}, dnn("3.2.0", "avx512_core"), "f32", false},
		{[]string{dnn("3.2.0", "avx512_core_amx")}, dnn("3.2.0", "avx512_core"), "f32", true},
		{[]string{dnn("3.2.0", "avx512_core_amx")}, dnn("3.2.0", "avx512_core_bf16"), "bf16", false},
		{[]string{dnn("3.2.0", "avx2")}, dnn("3.9.0", "avx2"), "f32", false},
		{[]string{dnn("3.2.0", "avx512_core_vnni"), dnn("2.6.3", "avx512_core_vnni")}, dnn("2.6.3", "avx512_core"), "f32", true},
		{[]string{blas("Zen")}, blas("Haswell"), "f32", true},
		{[]string{blas("Cooperlake")}, blas("SkylakeX"), "f32", true},
		{[]string{blas("Zen")}, blas("SkylakeX"), "f32", false},
		{[]string{dnn("3.2.0", "avx2")}, blas("Haswell"), "f32", false},
		{[]string{"xla: H100"}, "xla: H100", "bf16", true},
		{[]string{"xla: H100"}, "xla: A100", "bf16", false},
	} {
		assert.Equal(t, c.alike, RoundsAs(described{all: c.own}, c.stored, c.precision), c)
	}
}
