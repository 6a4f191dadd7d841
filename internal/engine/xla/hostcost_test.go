package xla

import (
	"context"
	flags "flag"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/xlaflags"
	"github.com/metrixml/metrix/internal/standin"
	"github.com/metrixml/metrix/internal/train/step"
	vocabulary "github.com/metrixml/metrix/run"
)

// advisedFineTuning is the recipe finetune with the batch that a run advises for eight GPUs, without its pretrained weights.
const advisedFineTuning = "finetune model.pretrained= model.arch=vit_s14 model.dim=384 model.search=none batch.classes=128 batch.shards=8"

// silentRing stands for other workers that answer at once, and add nothing.
type silentRing struct {
	step.Ring
	gathered func()
}

func (r silentRing) AllGather(context.Context, vocabulary.Step, string, []float32, []int) error {
	r.gathered()
	return nil
}

func (silentRing) AllGatherAs(context.Context, vocabulary.Step, string, []float32, []int, allreduce.Wire) error {
	return nil
}

func (silentRing) ReduceScatterInt64(context.Context, vocabulary.Step, string, []int64, []int) error {
	return nil
}

func (silentRing) ReduceScatterIntegers(context.Context, vocabulary.Step, string, allreduce.Integers, []int) error {
	return nil
}

// amongNodes makes the run behave as the first of nodes workers. Until the embeddings are gathered, its GPUs are in the forward pass.
func (x *idleRun) amongNodes(nodes int) {
	shards := x.place.Own.Count
	members := make([]vocabulary.Shards, nodes)
	for i := range members {
		members[i] = vocabulary.Shards{First: vocabulary.Shard(i * shards / nodes), Count: shards / nodes}
	}
	x.place = step.NewPlace(silentRing{gathered: func() { x.phase("forward") }}, 0, members, len(x.batch.Labels)/shards)
}

// onStandIn returns GPUs of NVIDIA's plugin on the stand-in driver. Libraries are searched where a process began, so it runs the
// benchmark again in another one.
func onStandIn(b *testing.B, gpus int) engine.Engine {
	if _, inside := os.LookupEnv("STANDIN_TRACE"); !inside {
		cmd := exec.Command(os.Args[0], "-test.run=xxx", "-test.bench="+flags.Lookup("test.bench").Value.String(), "-test.benchtime=20x")
		cmd.Env, cmd.Stdout, cmd.Stderr = slices.Concat(os.Environ(), standin.New(b).Env, []string{"STANDIN_TRACE="}), os.Stdout, os.Stderr
		require.NoError(b, cmd.Run())
		b.SkipNow()
	}
	return openGPUs(b, engine.BF16, gpus)
}

// BenchmarkHost measures the host's share of a step of eight GPUs. For mining, the embeddings must have no more dimensions than
// the embeddings that the stand-in delivers. The benchmark needs about 10 GB of memory.
func BenchmarkHost(b *testing.B) {
	e := onStandIn(b, 8)
	for _, c := range []struct {
		name, recipe string
		nodes        int
	}{
		{"fused", "sop/metrix_8gpu", 1},
		{"mined", fmt.Sprint("sop/metrix_8gpu mix.hardest=1 mix.partners=batch model.dim=", standin.Dim), 1},
		{"two_nodes", "sop/metrix_32gpu", 2},
		{"four_nodes", "sop/metrix_32gpu", 4},
		{"finetune", advisedFineTuning, 1},
	} {
		b.Run(c.name, func(b *testing.B) {
			x := openRun(b, e, recipeForGPUs(b, true, c.recipe))
			if c.nodes > 1 {
				x.amongNodes(c.nodes)
				x.batch.Next = x.next
			}
			for range 5 { // which compile
				x.step(b)
			}
			x.measure(b, func() {})
		})
	}
	b.Run("nccl", func(b *testing.B) {
		x := openRun(b, e, recipeForGPUs(b, true, "sop/metrix_8gpu"))
		x.overLink(b)
		x.batch.Next = x.next
		for range 5 {
			x.step(b)
		}
		x.measurePhases(b)
	})
	b.Run("nccl_sum", func(b *testing.B) {
		x := openRun(b, e, recipeForGPUs(b, true, "sop/metrix_8gpu"))
		x.overLink(b)
		l, spent := engine.Accelerators(x.trainer.Replica())[0].(accelerator).link, 0.0
		for b.Loop() {
			own, err := l.zeros(1024)
			require.NoError(b, err)
			before, _ := usage(b)
			require.NoError(b, allReduceOver[int64](l, own, 1024, overlapped))
			after, _ := usage(b)
			spent += after - before
			require.NoError(b, l.awaitSums())
			l.free(own...)
		}
		b.ReportMetric(1e3*spent/float64(b.N), "host-cpu-ms")
	})
	b.Run("evaluation", func(b *testing.B) {
		x := openRun(b, e, recipeForGPUs(b, true, advisedFineTuning))
		pixels := slices.Repeat([]byte{1}, evalRowMultiple*x.pixels)
		unlock := rankingOn(e).LockPixels(pixels)
		defer unlock()
		for range 5 {
			x.embedBlocks(b, pixels)
		}
		before, _ := usage(b)
		for b.Loop() {
			x.embedBlocks(b, pixels)
		}
		after, _ := usage(b)
		b.ReportMetric(1e3*(after-before)/float64(b.N), "host-cpu-ms")
	})
}

// measurePhases reports the processor time of each phase of a step.
func (x *idleRun) measurePhases(b *testing.B) {
	last, _ := usage(b)
	spent := map[string]float64{}
	x.phase = func(name string) {
		now, _ := usage(b)
		spent[name] += now - last
		last = now
	}
	for b.Loop() {
		x.step(b)
	}
	for name, seconds := range spent {
		b.ReportMetric(1e3*seconds/float64(b.N), name+"-cpu-ms")
	}
}

// BenchmarkHostOfThePaper is the host's share of a step of the paper's SOP recipes on one GPU, with the next batch loaded in time.
// It ends with JAX's, if python3 has that.
func BenchmarkHostOfThePaper(b *testing.B) {
	e := onStandIn(b, 1)
	for _, name := range []string{"multi_similarity_metrix_feature", "contrastive_metrix_feature"} {
		b.Run(name, func(b *testing.B) {
			x := openRun(b, e, recipeForGPUs(b, true, "sop/"+name))
			x.batch.Next = x.next
			for range 20 { // which compile both types of pairs, and record CUDA graphs
				x.step(b)
			}
			x.measure(b, func() {})
		})
	}
	b.Run("JAX", func(b *testing.B) {
		if exec.Command("python3", "-c", "import jax, jax_cuda12_plugin").Run() != nil {
			b.Skip("needs JAX and its Python package for CUDA 12, in the version of the plugin in deploy/gpu-packages.txt")
		}
		cmd := exec.Command("python3", "../../../bench/peers/jax_host.py", "100")
		cmd.Env = append(os.Environ(), "PYTHONPATH="+os.Getenv(EnvPlugin), "JAX_SKIP_CUDA_CONSTRAINTS_CHECK=1", "XLA_PYTHON_CLIENT_PREALLOCATE=false",
			xlaflags.Env+"="+os.Getenv(xlaflags.Env)+" --xla_gpu_deterministic_ops --xla_gpu_enable_triton_gemm=false")
		cmd.Stderr = os.Stderr
		output, err := cmd.Output()
		require.NoError(b, err)
		milliseconds, err := strconv.ParseFloat(strings.TrimSpace(string(output)), 64)
		require.NoError(b, err)
		for b.Loop() { // so that the function is not called again
		}
		b.ReportMetric(milliseconds, "host-cpu-ms")
	})
}

// embedBlocks embeds a block of images on each device, as an evaluation does.
func (x *idleRun) embedBlocks(t testing.TB, pixels []byte) {
	images := engine.Input{Pixels: pixels, Mirrored: make([]bool, evalRowMultiple), Deviation: [3]float32{1, 1, 1}}
	var devices sync.WaitGroup
	for d := range engine.Devices(x.trainer.Replica()) {
		devices.Go(func() {
			tape, err := x.trainer.Replica().Forward(images, evalRowMultiple, engine.Forward{Shard: d, Mode: engine.Eval})
			if assert.NoError(t, err) {
				tape.Release()
			}
		})
	}
	devices.Wait()
}
