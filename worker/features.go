package worker

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/engine"
	"github.com/metrixml/metrix/internal/numeric/dtype"
	"github.com/metrixml/metrix/internal/training/evaluate"
	"github.com/metrixml/metrix/internal/training/featurecache"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/step"
	"github.com/metrixml/metrix/weights"
)

// trunk is what a run with model.features keep has beside its steps. These train a network whose images are the features
// that the trunk gives for images, and which are always the same: each worker computes those of a part of the images, and
// all of them have all. Checkpoints have the whole network.
type trunk struct {
	cfg     *Config
	network *model.Network // the whole
	blocks  *engine.Blocks // its weights and statistics; those behind the trunk are copied from the steps when they are asked for
	images  map[*dataset.Split]*featureRows
}

// featureRows are the features of a split.
type featureRows struct {
	rows  []float32
	done  []bool // blocks of evaluate.BlockRows images that this worker has
	whole bool   // it has all of them
}

func newTrunk(cfg *Config) (*trunk, error) {
	n, err := cfg.Recipe.NewNetwork()
	if err != nil {
		return nil, err
	}
	return &trunk{cfg: cfg, network: n, blocks: engine.NewBlocks(n, 0), images: map[*dataset.Split]*featureRows{}}, nil
}

func (t *trunk) initialize(seed uint64) {
	t.network.Init(t.blocks.Weights, t.blocks.Buffers, seed)
}

// weights are those that are not trained; none without a trunk.
func (t *trunk) weights() [][]float32 {
	if t == nil {
		return nil
	}
	return [][]float32{t.blocks.Trunk.Of(t.blocks.Weights), t.blocks.Buffers}
}

// whole is the network that a checkpoint has, with what the steps train as it is now. After writing to it, written comes
// before anything else.
func (s *state) whole(now step.State) weights.Model {
	if s.trunk == nil {
		return weights.Model{Network: s.network, Params: now.Params, Buffers: now.Buffers}
	}
	b := s.trunk.blocks
	copy(b.Head.Of(b.Weights), now.Params)
	return weights.Model{Network: s.trunk.network, Params: b.Weights, Buffers: b.Buffers}
}

// written takes over what was written to the whole network, or to the rest of the state.
func (s *state) written(now step.State) {
	if s.trunk != nil {
		b := s.trunk.blocks
		copy(now.Params, b.Head.Of(b.Weights))
	}
	s.steps.Written()
}

// gather gives all workers the features of all images. What one of them has is sent to those who join; what none
// has is computed by all, each a part.
func (t *trunk) gather(ctx context.Context, g *generation) error {
	width := t.network.Features.Size()
	for _, split := range []*dataset.Split{t.cfg.Data.Test, t.cfg.Data.Train} {
		n := len(split.Images)
		k := t.images[split]
		if k == nil {
			k = &featureRows{rows: make([]float32, n*width), done: make([]bool, (n+evaluate.BlockRows-1)/evaluate.BlockRows)}
			t.images[split] = k
		}
		has, err := g.whoHas(ctx, k.whole)
		if err != nil {
			return err
		}
		if slices.Contains(has, true) {
			err = g.ring.Broadcast(ctx, 0, "features", has, k.rows)
		} else {
			parts := g.dealImages(n)
			if err := t.compute(ctx, split, k, parts[g.Rank]); err != nil {
				return fmt.Errorf("features: %w", err)
			}
			err = g.ring.AllGather(ctx, 0, "features", k.rows, lengths(parts, width))
		}
		if err != nil {
			return err
		}
		k.whole = true
	}
	return nil
}

// whoHas tells all ranks who of them has something.
func (g *generation) whoHas(ctx context.Context, own bool) ([]bool, error) {
	x, has := make([]float32, g.World), make([]bool, g.World)
	if own {
		x[g.Rank] = 1
	}
	err := g.ring.AllGather(ctx, 0, "who has features", x, slices.Repeat([]int{1}, g.World))
	for r := range has {
		has[r] = x[r] == 1
	}
	return has, err
}

// compute makes the features of a part of a split: those that neither this worker nor its disk has.
func (t *trunk) compute(ctx context.Context, split *dataset.Split, k *featureRows, p engine.Part) error {
	const block = evaluate.BlockRows
	e := evaluate.Embedder{Network: t.network, Transform: t.cfg.Recipe.Data.Transform(), Threads: t.cfg.Threads, Features: true, Frozen: split == t.cfg.Data.Train}
	defer func() {
		if e.Replica != nil {
			_ = e.Replica.Close() // it has given what it had
		}
		t.blocks.Sums, t.blocks.Exact = nil, nil
	}()
	store, width := t.store(e.Frozen), e.Width()
	for lo := p.Lo; lo < p.Hi; lo += block {
		if k.done[lo/block] {
			continue
		}
		hi := min(lo+block, p.Hi)
		rows := k.rows[lo*width : hi*width]
		sums, err := sumsOf(ctx, split, lo, hi, t.cfg.Threads)
		if err != nil {
			return err
		}
		if !store.Load(rows, sums) {
			if e.Replica == nil {
				t.cfg.Logger.Info("computing the features of images", "images", p.Hi-lo)
				if e.Replica, err = t.open(e.Frozen); err != nil {
					return err
				}
			}
			if err := e.Embed(ctx, rows, split, lo, hi); err != nil {
				return err
			}
			if err := save(store, rows, split, lo, sums); err != nil {
				t.cfg.Logger.Warn("features cannot be kept for other runs", "error", err)
				store = nil
			}
		}
		k.done[lo/block] = true
	}
	return nil
}

// open opens a replica that gives features: frozen, as one that trains does.
func (t *trunk) open(frozen bool) (engine.Replica, error) {
	c := engine.Config{Network: t.network, Blocks: t.blocks, Threads: t.cfg.Threads}
	if frozen {
		t.blocks.Train(nil, 0)
		c.Training = &engine.Training{Shards: 1}
	}
	return t.cfg.Engine.Open(c)
}

// save keeps features on the disk, but for those of images that are not what their sums say.
func save(store *featurecache.Store, rows []float32, split *dataset.Split, lo int, sums []string) error {
	for i := range sums {
		if split.Replaced(lo+i) != nil {
			return nil
		}
	}
	return store.Save(rows, sums)
}

// sumsOf identifies the images [lo, hi) of a split.
func sumsOf(ctx context.Context, split *dataset.Split, lo, hi, threads int) ([]string, error) {
	sums := make([]string, hi-lo)
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(threads)
	for i := range sums {
		g.Go(func() error {
			return dataset.Persistently(ctx, func() (err error) {
				sums[i], err = split.Sum(lo + i)
				return err
			})
		})
	}
	return sums, g.Wait()
}

// store is the one of this network; nil if nothing is to be kept.
func (t *trunk) store(frozen bool) *featurecache.Store {
	if t.cfg.Features == "" {
		return nil
	}
	sum := sha256.New()
	for _, block := range t.weights() {
		sum.Write(dtype.Bytes(block))
	}
	fmt.Fprintln(sum, frozen && len(t.blocks.Buffers) > 0) // otherwise there is nothing to freeze
	for _, p := range t.network.Params {
		fmt.Fprintln(sum, p.Name, p.Shape, p.Stage)
	}
	m, images := t.cfg.Recipe.Model, *t.cfg.Recipe.Data.Transform()
	images.Scale, images.Ratio, images.Flip, images.Color = [2]float64{}, [2]float64{}, 0, 0
	images.Operations, images.Magnitude, images.Erase = 0, 0, 0
	return featurecache.Open(t.cfg.Features, sum.Sum(nil), m.Arch, m.Pool, m.Registers, fmt.Sprintf("%+v", images), t.cfg.Engine.Description(), arithmetic(), numerics)
}

// embed writes the embeddings of images [lo, hi) of a split to dst, from their features if they are kept.
func (t *trunk) embed(ctx context.Context, e *evaluate.Embedder, dst []float32, split *dataset.Split, lo, hi int) error {
	if t == nil {
		return e.Embed(ctx, dst, split, lo, hi)
	}
	width := e.Network.Input.Size()
	features := t.images[split].rows[lo*width : hi*width]
	err := e.EmbedEach(ctx, dst, hi-lo, func(_ context.Context, row []float32, i int) error {
		copy(row, features[i*width:])
		return nil
	})
	for i := range hi - lo {
		if evaluate.IsZero(features[i*width : (i+1)*width]) { // of a broken image
			clear(dst[i*e.Width() : (i+1)*e.Width()])
		}
	}
	return err
}
