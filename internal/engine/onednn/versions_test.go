package onednn

import (
	"crypto/sha256"
	"fmt"
	"os"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/enginetest"
	"github.com/metrixml/metrix/internal/numeric/dtype"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
)

func TestVersionsWithTheSameBitsContinueEachOthersRuns(t *testing.T) {
	if runtime.GOARCH != "amd64" {
		t.Skip("the versions were compared on x86-64")
	}
	on := func(version, isa string) *opener {
		return &opener{lib: &library{version: version, isa: isa}, precision: engine.F32}
	}
	for _, own := range sameBits {
		all := engine.Descriptions(on(own, "avx2"))
		for _, other := range sameBits {
			require.Contains(t, all, on(other, "avx2").Description())
			require.NotContains(t, all, on(other, "sse41").Description())
		}
	}
	require.Len(t, engine.Descriptions(on("3.7.0", "avx2")), 1)
	require.Contains(t, engine.Descriptions(on("3.7.0", isaName(0xfef))), "onednn: fast CPU engine on oneDNN 3.7.0, instructions 0xfef, f32")
	require.Equal(t, isaName(0x3e7), isaName(0xfef))
}

// TestBitsRepeat hashes the embeddings and gradients of small networks twice. If METRIX_ONEDNN_BITS names a file, it adds large networks,
// and writes all hashes there. scripts/onednn-check.sh compares the files of several versions of oneDNN.
func TestBitsRepeat(t *testing.T) {
	testenv.Long(t)
	path := os.Getenv("METRIX_ONEDNN_BITS")
	var lines []byte
	for _, precision := range []engine.Precision{engine.F32, engine.BF16} {
		e, err := Find(precision)
		if precision == engine.BF16 && err != nil {
			continue
		}
		require.NoError(t, err)
		for _, spec := range []model.Spec{
			{Arch: "conv4", Side: 33, Width: 8},
			{Arch: "conv4", Side: 64},
			{Arch: "resnet18", Side: 64},
			{Arch: "resnet18", Side: 224},
			{Arch: "resnet50", Side: 224},
			{Arch: "resnet50", Side: 128, ImageWidth: 64},
			{Arch: "convnext_tiny", Side: 96},
			{Arch: "vit4", Side: 32, LoRA: 4},
			{Arch: "vit_s14", Side: 224},
		} {
			if path == "" && spec.Side > 64 {
				continue
			}
			spec.Dim = 100
			m, err := model.Build(spec)
			require.NoError(t, err)
			bits := bitsOf(t, e, m)
			require.Equal(t, bits, bitsOf(t, e, m), "%v %s %d", precision, spec.Arch, spec.Side)
			lines = fmt.Appendf(lines, "%v %s %d %x\n", precision, spec.Arch, spec.Side, bits)
		}
	}
	if path != "" {
		require.NoError(t, os.WriteFile(path, lines, 0o666))
	}
}

// bitsOf hashes the gradients of a step, and the embeddings after it.
func bitsOf(t *testing.T, e engine.Engine, m *model.Network) []byte {
	rows := 20 // several in a span, and pieces of two sizes
	if m.Input.H > 100 {
		rows = 4
	}
	tr := enginetest.NewTrainer(t, e, m, rows, 1, metrix.Mix{})
	x := noise(rows * m.Input.Size())
	tr.Step(t, x, 1e-3)
	sum := sha256.New()
	sum.Write(dtype.Bytes(tr.Sums))
	tape, err := tr.Forward(engine.Input{Floats: x}, rows, engine.Forward{Mode: engine.Eval})
	require.NoError(t, err)
	defer tape.Release()
	sum.Write(dtype.Bytes(tape.Embeddings()))
	return sum.Sum(nil)[:8]
}
