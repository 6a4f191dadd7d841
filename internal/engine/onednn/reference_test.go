package onednn

import (
	"os"
	"os/exec"
	"slices"
	"testing"

	"github.com/ebitengine/purego"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/host"
	"github.com/metrixml/metrix/internal/engine/lower"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/model"
)

// envISA is oneDNN's variable for the newest processor instructions that it may use.
const envISA = "ONEDNN_MAX_CPU_ISA"

// No convolution of any architecture is left to oneDNN's reference, a loop that takes 10 to 100 times as long as what
// it has for other shapes: in no direction, for images of any size, and on older processors, too.
func TestNothingIsLeftToTheReference(t *testing.T) {
	testenv.Long(t)
	lib := *available(t, engine.F32).(*opener).lib
	if os.Getenv(envISA) == "" {
		for _, isa := range []string{"SSE41", "AVX2"} { // oneDNN reads it once in the life of a process
			if isa == "AVX2" && lib.isa == "avx2" { // which this process tests
				continue
			}
			older := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$", "-test.v")
			older.Env = append(os.Environ(), envISA+"="+isa)
			out, err := older.CombinedOutput()
			require.NoError(t, err, "%s: %s", isa, out)
			require.Contains(t, string(out), "convolutions on "+map[string]string{"SSE41": "sse41", "AVX2": "avx2"}[isa])
		}
	}
	handle, err := purego.Dlopen(lib.path, purego.RTLD_NOW|purego.RTLD_LOCAL)
	require.NoError(t, err)
	var way func(conv uintptr) string
	purego.RegisterLibFunc(&way, handle, "mx_conv_way")

	// Networks share convolutions of the same geometry, of which there are few.
	made, count := map[geometry]uintptr{}, map[string]int{}
	create, free := lib.newConv, lib.freeConv
	lib.freeConv = func(uintptr) {}
	lib.newConv = func(g *geometry, like uintptr) uintptr {
		if made[*g] == 0 {
			c := create(g, like)
			made[*g] = c
			require.Empty(t, lib.errorOf(c), "%+v", *g)
			require.NotContains(t, way(c), "ref", "%+v", *g)
			count[way(c)]++
		}
		return made[*g]
	}
	defer func() {
		for _, c := range made {
			free(c)
		}
	}()
	precisions := []bool{false}
	if lib.bf16 > 0 {
		precisions = append(precisions, true)
	}
	for _, bf16 := range precisions {
		for _, arch := range []string{"conv4", "resnet18", "resnet50", "vit4", "vit_s16", "vit_b14"} {
			for side := 16; side <= 256; side += 1 + side/64*7 {
				if m, err := model.Build(model.Spec{Arch: arch, Side: side, Dim: 128}); err == nil {
					plan(t, &lib, m, bf16)
				}
			}
		}
	}
	t.Logf("%d convolutions on %s: %v", len(made), lib.isa, count)
}

// plan makes what a training step and an embedding of 20 images would run.
func plan(t *testing.T, lib *library, m *model.Network, bf16 bool) {
	net := &network{
		lib: lib, model: m, mem: &host.Memory{}, bf16: bf16, memory: lower.NewPool(hugePage, lib.take, lib.give),
		programs: lower.NewCache[key, *program](), convs: map[convKey]*convolution{}, workers: []*worker{{}},
	}
	for _, stage := range []model.Stage{model.Backbone, model.Head} {
		_, err := net.newProgram(key{stage, engine.Eval, 20, false})
		require.NoError(t, err)
		p, err := net.newProgram(key{stage, engine.Train, 20, false})
		require.NoError(t, err)
		_, err = p.backwardPass()
		require.NoError(t, err)
	}
	require.NoError(t, net.Close())
}

// Corrections knows which runs have had their bits changed by a kernel of our own: a ResNet at 64 pixels, but not at 66.
func TestCorrections(t *testing.T) {
	e := *available(t, engine.F32).(*opener)
	lib := *e.lib
	e.lib = &lib
	for _, c := range []struct {
		isa   string
		block int
		arch  string
		side  int
		some  bool
	}{
		{"avx2", 8, "resnet18", 64, true}, {"avx2", 8, "resnet18", 66, false}, {"avx2", 8, "resnet50", 64, true}, {"avx2", 8, "conv4", 64, false},
		{"avx2", 8, "vit4", 32, false}, {"avx512_core", 16, "vit4", 32, true}, {"sse41", 8, "conv4", 64, true}, {"avx512_core", 16, "resnet18", 64, false},
	} {
		m, err := model.Build(model.Spec{Arch: c.arch, Side: c.side, Dim: 16})
		require.NoError(t, err)
		lib.isa, lib.block = c.isa, c.block
		require.Equal(t, c.some, len(e.Corrections(m)) > 0, "%+v", c)
	}
}

func TestTheCorrectionOfFiveTokens(t *testing.T) {
	for _, c := range []struct {
		precision      engine.Precision
		hardware, side int
		want           bool
	}{{engine.BF16, 1, 64, true}, {engine.BF16, 2, 64, false}, {engine.F32, 1, 64, false}, {engine.BF16, 1, 96, false}} {
		m, err := model.Build(model.Spec{Arch: "clip_b32", Side: c.side, Dim: 16})
		require.NoError(t, err)
		e := opener{lib: &library{isa: "avx512_core", block: 16, bf16: c.hardware}, precision: c.precision}
		require.Equal(t, c.want, slices.Contains(e.Corrections(m), "five tokens in emulated bf16"), "%+v", c)
	}
}
