package onednn

import (
	"fmt"
	"math"
	"os"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/cpu"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/model"
)

// onAVX2 runs a test on AVX2, for which oneDNN is known to have fast kernels with channels last. oneDNN reads its instruction set once in
// the life of a process, so a newer processor runs the test in a child process.
func onAVX2(t *testing.T, test func(blocked, last engine.Engine)) {
	e := available(t, engine.F32).(*opener)
	if e.lib.isa == "avx2" {
		test(e, e.ChannelsLast())
		return
	}
	if !cpu.X86.HasAVX2 {
		t.Skip("this processor has no AVX2")
	}
	require.NotEqual(t, "AVX2", os.Getenv(envISA), "oneDNN ignores the variable, and uses %s", e.lib.isa)
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$", "-test.v")
	child.Env = append(os.Environ(), envISA+"=AVX2")
	out, err := child.CombinedOutput()
	require.NoError(t, err, "%s", out)
	require.Contains(t, string(out), "--- PASS: "+t.Name())
}

// opsOf counts the ops of a graph by their type.
func opsOf(g *graph) map[string]int {
	counts := map[string]int{}
	for _, o := range g.ops {
		counts[fmt.Sprintf("%T", o.op)[len("*onednn."):]]++
	}
	return counts
}

// Blocks keep channels last from one to the next. In Eval mode their convolutions do the sums, the ReLUs and the GELUs.
func TestChannelsLastIsKeptAndFused(t *testing.T) {
	onAVX2(t, func(blocked, last engine.Engine) {
		for _, c := range []struct {
			m        *model.Network
			reorders int
		}{
			{beginning(t, model.Spec{Arch: "resnet50", Side: 64, Width: 16}, 9), 3}, // around the max pooling, and at the end
			{beginning(t, model.Spec{Arch: "vit_s14", Side: 56, Width: 32}, 8), 4},  // before the tokens, in the first block, and at the end
		} {
			net := opened(t, last, c.m, 1)
			ops := opsOf(evalProgram(t, net, 1).graph)
			require.Equal(t, c.reorders, ops["reorderOp"], ops)
			require.Zero(t, ops["joinOp"]+ops["reluOp"]+ops["geluOp"]+ops["norm"], ops)

			training, err := net.newGraph(model.Backbone, engine.Frozen, false)
			require.NoError(t, err)
			for _, conv := range training.convs[1:] { // oneDNN may lack the weight gradient of the first
				require.EqualValues(t, 1, conv.base.channelsLast, conv.name)
			}

			x := noise(c.m.Input.Size())
			want, got := features(t, opened(t, blocked, c.m, 1), x), features(t, net, x)
			var largest, difference float64
			for i, w := range want {
				largest = max(largest, math.Abs(float64(w)))
				difference = max(difference, math.Abs(float64(w-got[i])))
			}
			t.Logf("%s: largest difference %.2g of %.2g", c.m.Name, difference, largest)
			require.Less(t, difference, 1e-4*largest)
		}
	})
}

// A residual sum does not write over a value that is read later.
func TestFusedSumKeepsAnInputThatIsStillNeeded(t *testing.T) {
	onAVX2(t, func(blocked, last engine.Engine) {
		product := func(name string) model.Layer { return &model.Conv{Name: name, In: 16, Out: 16, Kernel: 1, Stride: 1} }
		inner := &model.Residual{Name: "inner", Main: []model.Layer{product("a"), product("b")}}
		backbone := []model.Layer{product("stem"), &model.Residual{Name: "outer", Main: []model.Layer{inner, &model.Residual{Name: "direct", Main: []model.Layer{product("c")}}}}}
		m, err := model.Assemble("nested", model.Shape{C: 16, H: 5, W: 5}, backbone, []model.Layer{&model.AvgMaxPool{}, &model.L2Norm{}})
		require.NoError(t, err)
		x := noise(m.Input.Size())
		require.InDeltaSlice(t, features(t, opened(t, blocked, m, 1), x), features(t, opened(t, last, m, 1), x), 1e-4)
	})
}

// The probe accepts the same call. Where it cancels, the output is a rounding error, and differs from the exact zero.
func TestProbeSeesRounding(t *testing.T) {
	onAVX2(t, func(_, last engine.Engine) {
		layer := &model.Conv{Name: "product", In: 64, Out: 16, Kernel: 1, Stride: 1}
		m, err := model.Assemble("product", model.Shape{C: 64, H: 1, W: 1}, []model.Layer{layer}, []model.Layer{&model.L2Norm{}})
		require.NoError(t, err)
		c := evalProgram(t, opened(t, last, m, 1), 1).graph.convs[0]
		same := func(w *worker, x, weights, bias, y uintptr) {
			w.runPrimitive(c, c.firstPrimitive[forward], x, weights, bias, y)
		}
		require.True(t, c.probe(same, 1, false))
		require.True(t, c.probe(same, 1, true))
		require.False(t, c.probe(func(*worker, uintptr, uintptr, uintptr, uintptr) {}, 1, false))
		require.False(t, c.probe(func(*worker, uintptr, uintptr, uintptr, uintptr) {}, 1, true), "the rounding error is not zero")
	})
}

func TestTrainingInBF16TakesChannelsLastWithOneDNN3(t *testing.T) {
	for version, want := range map[string]bool{"2.6.3": false, "3.2.0": true} {
		net := &network{lib: &library{version: version}, channelsLast: true, bf16: true}
		require.Equal(t, want, net.triesChannelsLast(model.Backbone, engine.Train))
		require.True(t, net.triesChannelsLast(model.Backbone, engine.Eval))
	}
}

func TestChannelsLastContinuesOnlyItsOwnVersion(t *testing.T) {
	e := &opener{lib: &library{version: "3.2.0", isa: "avx2"}, precision: engine.F32}
	require.Len(t, engine.Descriptions(e.ChannelsLast()), 1)
	require.NotEqual(t, e.Description(), e.ChannelsLast().Description())
}
