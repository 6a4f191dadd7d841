package inputs

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/stretchr/testify/assert"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/coordinator"
	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/optim"
	"github.com/metrixml/metrix/retrieval"
	"github.com/metrixml/metrix/sampler"
)

// entries has the trials, each under the functions that it calls.
func entries() map[string]trial {
	return map[string]trial{
		"metrix.New metrix.NewForm metrix.NewFormReduced metrix.CheckMix": losses,
		"metrix.ChoosePairs metrix.ChooseNegatives":                       mixedRows,
		"sampler.New sampler.Assign":                                      batches,
		"optim.New optim.Active":                                          optimizers,
		"retrieval.Search retrieval.SearchAmong retrieval.Scan retrieval.Products retrieval.Evaluate " +
			"retrieval.Verify retrieval.NMI retrieval.MeasureGeometry": searches,
		"model.Build model.BuildHead model.Assemble":          models,
		"allreduce.New allreduce.NATS allreduce.ConfinedNATS": rings,
		"dataset.Synth dataset.Describe dataset.Verify":       datasets,
		"dataset.NewFiles dataset.Pack":                       packs,
		"coordinator.Start":                                   services,
		"api.Greet api.Encode":                                clients,
	}
}

func TestSpoiltArgumentsGiveAnErrorOrAFiniteResult(t *testing.T) {
	for name, try := range entries() {
		t.Run(name[:min(len(name), 16)], try)
	}
}

func unitRows(n int) []float32 {
	x := wave(4 * n)
	metrix.Normalize(x, x, 4)
	return x
}

func labels() []int32 { return []int32{0, 0, 1, 1, 2, 2} }

func classes() [][]int { return [][]int{{0, 1}, {2, 3}, {4, 5}, {6, 7}, {8, 9}, {10, 11}} }

func losses(t *testing.T) {
	type args struct {
		Name, Reduction string
		Threads, Lo, Hi int
		Mix             metrix.MixConfig
		Batch           metrix.Batch
		Gradient        metrix.Gradient
	}
	for _, name := range []string{"multi_similarity", "proxy_anchor", "arcface", "supcon"} {
		for _, checked := range []bool{false, true} { // Evaluate must not rely on CheckMix.
			spoiling(func() args {
				b := metrix.Batch{Embeddings: unitRows(6), Labels: labels(), Dim: 4, Proxies: wave(12), Memory: unitRows(2), MemoryLabels: []int32{0, 1}}
				if name == "arcface" {
					b.Memory, b.MemoryLabels = nil, nil
				}
				return args{name, "", 1, 0, 3, metrix.PaperMix(metrix.LevelEmbed), b, metrix.Gradient{Embeddings: make([]float32, 24), Proxies: make([]float32, 12)}}
			}, func(a args) ([]float32, error) {
				form, err := metrix.NewFormReduced(a.Name, nil, a.Reduction)
				if err == nil && checked {
					err = metrix.CheckMix(form, a.Mix, 2)
				}
				if err != nil {
					return nil, err
				}
				mix := metrix.DrawBatchMix(a.Mix, 1, 0, a.Batch.Labels)
				v, err := must(metrix.New(form, min(a.Threads, 1))).Evaluate(a.Gradient, a.Batch, mix, a.Lo, a.Hi)
				return slices.Concat(a.Gradient.Embeddings, a.Gradient.Proxies, []float32{float32(v.Total)}), err
			})(t)
		}
	}
}

func mixedRows(t *testing.T) {
	batch := metrix.Batch{Embeddings: unitRows(6), Labels: labels(), Dim: 4}
	type choice struct {
		Batch      metrix.Batch
		Choice     metrix.PairChoice
		First, End int
	}
	spoiling(func() choice { return choice{batch, metrix.PairChoice{Hardest: 1, Blocks: 3}, 0, 6} }, func(a choice) ([]float32, error) {
		_, err := metrix.ChooseNegatives(a.Batch, a.Choice, a.First, a.End)
		return nil, err
	})(t)
	type args struct {
		Mix      metrix.Mix
		Rows     metrix.MixedRows
		Gradient metrix.Gradient
	}
	spoiling(func() args {
		rows := metrix.MixedRows{Embeddings: unitRows(2), First: []int32{0, 2}, Second: []int32{3, 5}, Lambda: []float32{0.3, 0.6}}
		return args{metrix.Mix{Level: metrix.LevelFeature, Weight: 0.4}, rows, metrix.Gradient{Mixed: make([]float32, 8)}}
	}, func(a args) ([]float32, error) {
		a.Mix.Rows = &a.Rows
		v, err := must(metrix.New(must(metrix.NewForm("contrastive", nil)), 1)).Evaluate(a.Gradient, batch, a.Mix, 0, 6)
		return append(a.Gradient.Mixed, float32(v.Total)), err
	})(t)
}

func batches(t *testing.T) {
	type args struct {
		Config     sampler.Config
		Classes    [][]int
		Unlabelled []int
		Speeds     []float64
	}
	for _, supers := range []int{0, 2} {
		spoiling(func() args {
			c := sampler.Config{Shards: 2, Classes: 4, Images: 2, Unlabelled: 2, SuperClasses: supers, Supers: []int{0, 0, 0, 1, 1, 1}}
			return args{c, classes(), []int{12, 13, 14}, []float64{1, 2}}
		}, func(a args) ([]float32, error) {
			_, errAssign := sampler.Assign(a.Config.Shards, a.Speeds)
			s, err := sampler.New(a.Config, a.Classes, a.Unlabelled)
			if err != nil {
				return nil, err
			}
			rows := map[int]int{}
			for _, item := range s.Batch(1) {
				rows[item.Class]++
			}
			assert.Equal(t, a.Config.Unlabelled, rows[sampler.NoClass], "%+v", a.Config)
			delete(rows, sampler.NoClass)
			assert.Len(t, rows, a.Config.Classes, "%+v", a.Config)
			for _, n := range rows {
				assert.Equal(t, a.Config.Images, n, "%+v", a.Config)
			}
			return nil, errAssign
		})(t)
	}
}

func optimizers(t *testing.T) {
	type args struct {
		Config        optim.Config
		N             int
		Groups        [2]optim.Group
		Params, Grads []float32
		LR            float64
		Active        optim.Range
	}
	for _, name := range []string{"adamw", "sgd"} {
		spoiling(func() args {
			c := optim.DefaultConfig()
			c.Name = name
			return args{c, 4, [2]optim.Group{{Hi: 2, LRScale: 1}, {Lo: 2, Hi: 4, LRScale: 1}}, wave(4), []float32{1, 0, -1, 0}, 0.1, optim.Range{Hi: 4}}
		}, func(a args) ([]float32, error) {
			o, err := optim.New(a.Config, a.N, a.Groups[:])
			for i := 0; i < 2 && err == nil; i++ {
				err = o.Step(a.Params, a.Grads, a.LR, a.Active)
			}
			return a.Params, err
		})(t)
	}
}

func searches(t *testing.T) {
	type args struct {
		Queries, Gallery retrieval.Rows
		Lo, Hi, K        int
		Among            [1]int32
		Mixed            retrieval.Mixed
		Dst              []float32
	}
	valid := func() args {
		rows := retrieval.Rows{X: unitRows(6), Dim: 4, Labels: labels(), IDs: []int64{0, 1, 2, 3, 4, 5}, Episodes: make([]int32, 6)}
		mixed := retrieval.Mixed{Rows: retrieval.Rows{X: unitRows(1), Dim: 4}, First: []int32{1}, Lambda: []float32{0.5}}
		return args{rows, rows, 0, 6, 2, [1]int32{5}, mixed, make([]float32, 36)}
	}
	ctx, opt := t.Context(), retrieval.Options{Threads: 1}
	second := func(_ any, err error) ([]float32, error) { return nil, err }
	for _, call := range []func(a args) ([]float32, error){
		func(a args) ([]float32, error) {
			return second(retrieval.Search(ctx, a.Queries, a.Gallery, a.Lo, a.Hi, a.K, opt))
		},
		func(a args) ([]float32, error) {
			return second(retrieval.SearchAmong(ctx, a.Queries, a.Gallery, a.Among[:], a.K, opt))
		},
		func(a args) ([]float32, error) {
			return nil, retrieval.Scan(ctx, a.Queries, a.Gallery, a.Among[:], func(int, []float32) {})
		},
		func(a args) ([]float32, error) {
			return a.Dst, retrieval.Products(ctx, a.Dst, a.Queries, a.Gallery, opt)
		},
		func(a args) ([]float32, error) {
			return second(retrieval.Evaluate(ctx, a.Queries, a.Gallery, a.Lo, a.Hi, opt))
		},
		func(a args) ([]float32, error) {
			results, err := retrieval.Evaluate(ctx, a.Queries, a.Gallery, 0, a.Queries.Len(), retrieval.Options{Threads: 1, MAP: true, Rerank: true})
			m := retrieval.Summarize(results, nil)
			return []float32{float32(m.MAPAtR), float32(m.MAP)}, err
		},
		func(a args) ([]float32, error) { return second(retrieval.Verify(ctx, a.Queries, a.Gallery, opt)) },
		func(a args) ([]float32, error) {
			nmi, err := retrieval.NMI(ctx, a.Queries, 1, opt)
			return []float32{float32(nmi)}, err
		},
		func(a args) ([]float32, error) {
			g, err := retrieval.MeasureGeometry(ctx, a.Queries, a.Gallery, a.Mixed, a.Mixed, opt)
			return []float32{float32(g.Alignment), float32(g.Uniformity)}, err
		},
	} {
		spoiling(valid, call)(t)
	}
}

func tinySpec() model.Spec { return model.Spec{Arch: "conv4", Side: 16, Dim: 4, Width: 8} }

func models(t *testing.T) {
	for _, spec := range []model.Spec{tinySpec(), {Arch: "resnet18", Side: 32, Dim: 4}, {Arch: "vit_s16", Side: 32, Dim: 4}} {
		spoiling(func() model.Spec { return spec }, func(s model.Spec) ([]float32, error) {
			_, err := model.BuildHead(s) // which calls the other two
			return nil, err
		})(t)
	}
}

func ringConfig() allreduce.Config {
	c := allreduce.DefaultConfig()
	c.Run, c.Generation, c.World = "test", 1, 1
	return c
}

func rings(t *testing.T) {
	type args struct {
		Config allreduce.Config
		X, Sum []float32
		Parts  []int
	}
	spoiling(func() args { return args{ringConfig(), wave(3), wave(3), []int{3}} }, func(a args) ([]float32, error) {
		ring, err := allreduce.New(a.Config, nil)
		if err == nil {
			err = ring.AllGather(t.Context(), 0, "test", a.X, a.Parts)
		}
		if err == nil {
			err = ring.Sum(t.Context(), 0, "test", a.Sum, [][]float32{a.X})
		}
		return a.Sum, err
	}, ".Config.Run")(t)
	_, err := allreduce.ConfinedNATS(nil, ringConfig(), func(error) {})
	assert.ErrorContains(t, err, "connection is nil")
	_, err = allreduce.NATS(nil, ringConfig())
	assert.ErrorContains(t, err, "connection is nil")
	err = must(allreduce.New(ringConfig(), nil)).AllReduce(t.Context(), 0, "test", nil, wave(3), []int{3}, allreduce.Float32)
	assert.ErrorContains(t, err, "summands are nil")
}

func tinySynth() dataset.SynthConfig { return dataset.SynthConfig{Classes: 2, Images: 2, Side: 16} }

func datasets(t *testing.T) {
	spoiling(tinySynth, func(c dataset.SynthConfig) ([]float32, error) { return nil, dataset.Synth(t.Context(), t.TempDir(), c) })(t)
	_, err := dataset.Describe(t.Context(), nil)
	assert.ErrorContains(t, err, "is nil")
	_, err = dataset.Verify(t.Context(), nil, "")
	assert.ErrorContains(t, err, "is nil")
}

func packs(t *testing.T) {
	dir := t.TempDir()
	assert.NoError(t, dataset.Synth(t.Context(), dir, tinySynth()))
	type args struct {
		Set     *dataset.Set
		Options dataset.PackOptions
	}
	set, tries := must(dataset.Open(dir, "")), 0
	spoiling(func() args { return args{set, dataset.PackOptions{Threads: 1}} }, func(a args) ([]float32, error) {
		tries++
		out := filepath.Join(dir, fmt.Sprint("pack", tries))
		defer os.RemoveAll(out)
		return nil, dataset.Pack(t.Context(), out, a.Set, a.Options)
	})(t)
	_, _, err := dataset.NewFiles(t.Context(), nil)
	assert.ErrorContains(t, err, "is nil")
}

// services has no valid call, which needs a cluster.
func services(t *testing.T) {
	for want, c := range map[string]coordinator.Config{
		"node's id": {}, "NATS connection": {ID: "a"}, "lease is -1ns": {ID: "a", Lease: -1}, "heartbeat -1ns": {ID: "a", Heartbeat: -1},
	} {
		_, err := coordinator.Start(context.Background(), c)
		assert.ErrorContains(t, err, want)
	}
}

// clients has no valid call, which needs a coordinator.
func clients(t *testing.T) {
	ctx, none := context.Background(), api.Dial(nil, "group")
	_, status := none.Status(ctx)
	_, watch := none.Watch(ctx, "run", "worker", func() api.Progress { return api.Progress{} })
	_, follow := none.Follow(func(string, []byte) {})
	greet := api.Greet(ctx, nil, "group", func(api.Hello) bool { return false })
	for i, err := range []error{status, watch, follow, greet, none.Finish(ctx, "run", 1), none.AddNode(ctx, "a", "a:1"), none.Publish("run", "news", 1)} {
		assert.ErrorContains(t, err, "connection", "call %d", i)
	}

	unused := new(nats.Conn)
	_, watch = api.Dial(unused, "group").Watch(ctx, "run", "worker", nil)
	_, follow = api.Dial(unused, "group").Follow(nil)
	for i, err := range []error{watch, follow, api.Greet(ctx, unused, "group", nil)} {
		assert.ErrorContains(t, err, "is nil", "call %d", i)
	}
	_, err := api.Encode(make(chan int))
	assert.Error(t, err)
}
