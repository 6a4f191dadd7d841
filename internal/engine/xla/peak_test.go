package xla

import (
	flags "flag"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/gpumemory"
	"github.com/metrixml/metrix/internal/engine/multidevice"
	"github.com/metrixml/metrix/internal/job/dryrun"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/standin"
	"github.com/metrixml/metrix/model"
)

// plainTuning is a recipe of 64 images in one shard, which needs a model.arch. Its embeddings have the dimension that the stand-in
// delivers.
var plainTuning = fmt.Sprint("finetune data.layout=sop model.search=none model.head=linear batch.classes=16 batch.images=4 model.dim=", standin.Dim)

// openGPUs opens the first GPUs of NVIDIA's plugin.
func openGPUs(t testing.TB, p engine.Precision, gpus int) engine.Engine {
	plugin, err := Look()
	require.NoError(t, err)
	plugin.Preload()
	e, err := plugin.OpenSeveral(p, []int{0, 1, 2, 3, 4, 5, 6, 7}[:gpus]...)
	require.NoError(t, err)
	return e
}

// untraced is a variable for peakOf with which the stand-in skips long copies.
const untraced = "STANDIN_TRACE="

// peakOf trains a recipe on stand-in GPUs, in a process with further variables, and returns the peak of XLA's allocator.
func peakOf(t testing.TB, machine *standin.Machine, gpus int, recipe string, env ...string) (bytes int64) {
	cmd := exec.Command(os.Args[0], "-test.run=^TestProcessOfPeakOf$", strconv.Itoa(gpus), recipe)
	cmd.Env = slices.Concat(os.Environ(), machine.Env, env)
	output, err := cmd.Output()
	require.NoError(t, err, "%s", output)
	_, err = fmt.Sscan(string(output), &bytes)
	require.NoError(t, err, "%s", output)
	return bytes
}

// peakSteps are enough for gradients of one byte, which begin after three.
const peakSteps = 4

func TestProcessOfPeakOf(t *testing.T) {
	gpus, err := strconv.Atoi(flags.Arg(0))
	if err != nil { // peakOf has not started this process
		return
	}
	r := recipeForGPUs(t, true, flags.Arg(1))
	e := openGPUs(t, engine.Precision(r.Engine.Precision), gpus)
	x := openRun(t, e, r)
	x.batch.Loaded = r.Batch.Shards <= gpus // several shards keep the gradient cache, as the estimate assumes
	for range peakSteps {
		x.step(t)
	}
	fmt.Println(multidevice.Devices(e)[0].(*device).memoryFigure(peakBytes))
}

// planOf is the dry run of a recipe at SOP's size.
func planOf(t testing.TB, gpus int, recipe string, cards ...gpumemory.Card) *dryrun.Plan {
	r := recipeForGPUs(t, true, recipe)
	data, train, err := dryrun.Expected(r)
	require.NoError(t, err)
	plan, err := dryrun.Of(r, nil, data, train)
	require.NoError(t, err)
	require.NoError(t, plan.OnGPUs(r, gpus, cards...))
	return plan
}

// networkOf takes an architecture and further settings of a recipe, and marks the frozen weights.
func networkOf(t testing.TB, settings string) *model.Network {
	r := recipeForGPUs(t, true, plainTuning+" model.arch="+settings)
	m, err := r.NewNetwork()
	require.NoError(t, err)
	rate, err := r.NewRate()
	require.NoError(t, err)
	return m.Freeze(func(p model.Param) bool { return rate != nil && rate(p) == 0 })
}

func TestTheEstimateKnowsWhatTheProgramsSave(t *testing.T) {
	for _, settings := range []string{
		"vit_s14", "vit_s14 model.frozen=blocks.8", "vit_s14 model.lora=8", "siglip_b32", "convnext_tiny", "resnet18 model.norm=batch",
	} {
		m := networkOf(t, settings)
		run := gpumemory.Run{Network: m, BF16: true, Batch: gpumemory.Batch{Rows: 8}}
		var saved int64
		for _, stage := range []model.Stage{model.Backbone, model.Head} {
			s, err := newStage(m, engine.BF16, stageKey{stage: stage, mode: engine.Frozen, rows: run.Rows}, m.NumParams())
			require.NoError(t, err)
			for _, x := range newIdleProgram(s.forward.text.Value()).results[1:] {
				saved += x.bytes()
			}
		}
		assert.InEpsilon(t, saved, run.Saved(), 0.02, settings)
	}
}

func TestTheWorkerAdvisesWhatTheDryRunDoes(t *testing.T) {
	recipe := plainTuning + " model.arch=vit4 model.width=256 data.size=512 optimizer.average=0.9"
	x := openIdleRun(t, 1, 22, true, recipe)
	_, err := x.trainer.Step(t.Context(), x.place, &x.batch)
	require.ErrorContains(t, err, advisedFor24GB(t, recipe))
	require.ErrorContains(t, err, usertext.Bytes(planOf(t, 1, recipe).GPUBytes()))
}

// Most of this run's memory is for its weights, which are updated and summed in place.
func TestNVIDIAPeakIsAsEstimated(t *testing.T) {
	recipe := plainTuning + " model.arch=vit4 model.width=768 data.size=16 batch.micro=32"
	machine := standin.New(t)
	peak := peakOf(t, machine, 1, recipe)
	require.InDelta(t, 1.1, float64(planOf(t, 1, recipe).GPUBytes())/float64(peak), 0.1)
	const sharedLaunches = peakSteps * 2 * 7 // two shards, each with a launch for every half of a block but the last
	require.Less(t, len(machine.Trace(t)["graph"][0]), sharedLaunches*3/2, "shared programs have no CUDA graphs, which would double the count")
}
