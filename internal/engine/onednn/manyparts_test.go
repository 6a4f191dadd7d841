package onednn

import (
	"errors"
	"fmt"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/model"
)

// An op that two threads share is never left to one thread of many.
func TestManyThreadsShareWhatTwoShare(t *testing.T) {
	e := available(t, engine.F32).(*opener)
	for _, m := range []*model.Network{
		beginning(t, model.Spec{Arch: "resnet50", Side: 128}, 8),
		beginning(t, model.Spec{Arch: "vit_s14", Side: 168, Width: 192}, 5),
		beginning(t, model.Spec{Arch: "convnext_tiny", Side: 128}, 3),
	} {
		shared := func(threads int) (ops []string) {
			g := evalProgram(t, opened(t, e, m, 1), 1).graph
			b := g.builder(1)
			b.workers, b.parts = threads, threads
			for i, o := range g.ops {
				// oneDNN decides whether its own convolutions can be divided.
				if conv, ok := o.op.(*convOp); ok && conv.c.base.pointwise == 0 {
					continue
				}
				if d, ok := o.op.(divisible); ok && d.division(b).worthASection {
					ops = append(ops, fmt.Sprintf("%d: %T", i, o.op))
				}
			}
			return ops
		}
		byTwo := shared(2)
		require.NotEmpty(t, byTwo, m.Name)
		require.Equal(t, byTwo, shared(128), m.Name)
	}
}

// barrierTime is what a section is assumed to cost beside its tasks.
const barrierTime = 5 * time.Microsecond

// recordTasks makes the tasks of a section append their times to a list. They must run one after the other.
func recordTasks(s *section, times *[]time.Duration) {
	var began time.Time
	begin := func(*execution, *worker, span) { began = time.Now() }
	end := func(*execution, *worker, span) { *times = append(*times, time.Since(began)) }
	s.steps = slices.Concat([]func(*execution, *worker, span){begin}, s.steps, []func(*execution, *worker, span){end})
	for i, task := range s.extra {
		s.extra[i] = func(r *execution, w *worker) {
			begin(r, w, span{})
			task(r, w)
			end(r, w, span{})
		}
	}
}

// onCores returns how long some tasks would take if each went to the first free core.
func onCores(cores int, tasks []time.Duration) time.Duration {
	busy := make([]time.Duration, cores)
	for _, task := range tasks {
		busy[slices.Index(busy, slices.Min(busy))] += task
	}
	return slices.Max(busy)
}

// BenchmarkSingleImageOnManyCores estimates the latency of a backbone. It times each task on one core, and ignores the traffic between cores.
func BenchmarkSingleImageOnManyCores(b *testing.B) {
	for _, arch := range []string{"vit_s14", "resnet50", "resnet18", "convnext_tiny"} {
		for _, cores := range []int{1, 4, 16, 64, 128} {
			b.Run(fmt.Sprintf("%s/cores=%d", arch, cores), func(b *testing.B) {
				defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // A team then has one worker.
				m, err := model.Build(model.Spec{Arch: arch, Side: 224, Dim: 8})
				require.NoError(b, err)
				net, x := opened(b, available(b, engine.F32).(*opener).Sharing(cores), m, 1), noise(m.Input.Size())
				features(b, net, x)
				k := key{model.Backbone, engine.Eval, 1, net.classTokenLayers != nil}
				p, err := net.programs.Get(k, func() (*program, error) { return nil, errors.New("the image took another program") })
				require.NoError(b, err)
				times := make([][]time.Duration, len(p.forward.sections))
				for i, s := range p.forward.sections {
					recordTasks(s, &times[i])
				}
				best := slices.Repeat([]time.Duration{time.Hour}, len(times))
				for b.Loop() {
					clear(times)
					features(b, net, x)
					for i, tasks := range times {
						best[i] = min(best[i], onCores(cores, tasks))
					}
				}
				var latency time.Duration
				for _, t := range best {
					latency += t + barrierTime
				}
				b.ReportMetric(1000*latency.Seconds(), "estimated-ms")
			})
		}
	}
}
