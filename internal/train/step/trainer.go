package step

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/gradscale"
	"github.com/metrixml/metrix/internal/engine/host"
	"github.com/metrixml/metrix/internal/engine/mixpool"
	"github.com/metrixml/metrix/internal/message/usererror"
	"github.com/metrixml/metrix/internal/numeric/bulk"
	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/internal/semi"
	"github.com/metrixml/metrix/internal/train/rowstore"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/optim"
)

// Trainer holds everything that outlives a step: the state that is the same on all workers, and the replica that computes
// with it.
type Trainer struct {
	cfg     Config
	dim     int         // dimension of an embedding
	mode    engine.Mode // how batch norm behaves in training: Train or Frozen
	replica engine.Replica
	blocks  *engine.Blocks  // the flat arrays of the weights, the statistics and the sums of gradients
	memory  *memory         // the cross-batch memory
	lossSum *engine.LossSum // the supervised loss: the weighted sum of Config.Loss and Config.Terms
	semi    *semiSupervised // nil without unlabelled rows
	sampled *sampledProxies // nil unless proxies are sampled
	stores  stores          // the images and feature maps that a step keeps for mixup
	trained []engine.Part   // the trained parts of the backbone's weights
	average averages        // the moving averages of the weights (EMA), if the run keeps any

	devices    []engine.Accelerator // the replica's accelerators, if it has any
	residences map[int]residence    // what stays in device memory during a step (residence.go), by the number of own shards
	ahead      uploadedImages       // images of the next step, already uploaded to the accelerators
	drawn      *drawnMix            // mixup of the next step, if it has been drawn in advance

	settings    *engine.Training // the loss, the optimizer and the clipping, as the replica was given them
	interleaves bool             // the replica takes its shards in any order, and can evaluate the loss of some between their forward and backward passes

	// Each step reuses the following buffers, because allocating them would cost more than the work that is done with them.
	rows               []float32    // embeddings of the global batch
	exactRowGrads      []int64      // gradient with respect to rows, summed exactly
	ownRowGrads        []float32    // gradient with respect to own rows, as floats
	mixedRows          mixedRows    // for the mixes of images or feature maps
	allNegativeBuffers allNegatives // for feature mixup with all negatives
}

// These are the indices of the step's figures in engine.Layout.Extra, the part of the sums over all workers that holds no gradients.
// One figure follows for each of Config.Terms.
const (
	extraClean = iota // the clean loss; the next two are the mixed and the mined loss
	extraMixed
	extraMined
	extraReplaced // number of replaced images
	extraTerms    // the first further term, and so the number of fixed figures
)

// New opens the replica of a run. Before the first step, the caller must call Initialize or write to State.
func New(cfg Config) (*Trainer, error) {
	if err := cfg.check(); err != nil {
		return nil, err
	}
	// The two callbacks for progress are optional.
	if cfg.Phase == nil {
		cfg.Phase = func(string) {}
	}
	if cfg.Begin == nil {
		cfg.Begin = func(string, int) func(int) { return func(int) {} }
	}
	// Parameters with a learning rate of 0 are frozen, so that engines can leave out their gradients.
	if cfg.Rate != nil {
		cfg.Network = cfg.Network.Freeze(func(p model.Param) bool { return cfg.Rate(p) == 0 })
	}
	t := &Trainer{cfg: cfg, dim: cfg.Network.Dim, memory: newMemory(cfg.Memory, cfg.Network.Dim, cfg.Rows)}
	t.rows, t.exactRowGrads = make([]float32, cfg.Rows*t.dim), make([]int64, cfg.Rows*t.dim)
	t.allNegativeBuffers.Pooling = mixpool.Of(cfg.Network) // It is nil if the head cannot pool a mix without forming the mixed feature map.
	if cfg.Frozen {                                        // The zero mode is engine.Train.
		t.mode = engine.Frozen
	}
	if cfg.GradientCache {
		t.stores = storesIn(cfg.Scratch)
	}
	// The order matters: the groups need the blocks, the optimizer needs the groups, and the replica needs all of them.
	training, err := t.newTraining()
	if err != nil {
		return nil, err
	}
	t.blocks = t.newBlocks() // This also sets t.sampled.
	// StillLive lets the backbone's batch norms update their running statistics even in head-only steps.
	t.blocks.StillLive = cfg.HeadOnlyLive
	training.Groups = t.groups()
	t.settings = training
	t.trained = optim.Trained(training.Groups, t.blocks.Backbone)
	optimizer, err := optim.New(cfg.Optimizer, len(t.blocks.Weights), training.Groups)
	if err != nil {
		return nil, err
	}
	// Train allocates the sums, with room for the step's figures: the fixed ones, and one for each further term of the loss.
	t.blocks.Train(optimizer, extraTerms+len(cfg.Terms))
	// Scaled sends gradients as one byte each. Their scale adapts to the clipping, and Clipping is the state for that.
	if cfg.Scaled && cfg.ClipNorm > 0 {
		t.blocks.Clipping = make([]float32, gradscale.ClippingLen)
	}
	t.resetProxyState() // Sampled proxies have an optimizer state of their own, outside the blocks.
	t.average = newAverages(cfg.Average, len(t.blocks.Weights), len(t.blocks.Buffers))
	if err := t.openReplica(); err != nil {
		return nil, err
	}
	return t, nil
}

// openReplica opens the replica on t.blocks, and notes what it can do.
func (t *Trainer) openReplica() (err error) {
	cfg := &t.cfg
	t.replica, err = cfg.Engine.Open(engine.Config{
		Network: cfg.Network, Blocks: t.blocks, Threads: cfg.Threads, Training: t.settings,
	})
	if err != nil {
		return fmt.Errorf("engine %s: %w", cfg.Engine.Name(), err)
	}
	if cfg.Scaled && !engine.ReplicaHas(t.replica, engine.ScalesGradients) {
		refusal := fmt.Errorf("the engine %s cannot send gradients as one byte; set train.wire to short, or use another engine", cfg.Engine.Name())
		return errors.Join(usererror.Mark(refusal), t.replica.Close())
	}
	t.devices = engine.Accelerators(t.replica)
	t.residences = map[int]residence{}
	t.interleaves = engine.ReplicaHas(t.replica, engine.Interleaves)
	// If the accelerators make the update themselves, they also update the averages of the weights, through Blocks.Averages.
	// host.Moves reports whether they can: not with a custom optimizer, nor with a constraint on the weights.
	if cfg.Average > 0 && len(t.devices) > 0 && host.Moves(t.settings) {
		t.blocks.Averages = t.average.values[:len(t.blocks.Weights)]
	}
	return nil
}

// newTraining returns how the replica trains, except for the optimizer's groups. It also sets t.lossSum and t.semi.
func (t *Trainer) newTraining() (*engine.Training, error) {
	cfg := &t.cfg
	loss, err := t.newLoss()
	if err != nil {
		return nil, err
	}
	// Short rounds gradients so that they take fewer bytes. Scaled, which sends them as one byte each, implies it.
	out := &engine.Training{
		Shards: cfg.Shards, Loss: loss, Optimizer: cfg.Optimizer, Short: cfg.Short || cfg.Scaled, ClipValue: cfg.ClipValue, ClipNorm: cfg.ClipNorm,
		LossShards: cfg.LossShards, Threads: cfg.Threads, Scaled: cfg.Scaled,
	}
	if cfg.Scaled && cfg.Optimizer.Name != "adam" && cfg.Optimizer.Name != "adamw" {
		return nil, fmt.Errorf("gradients of one byte are scaled by Adam's second moment, which the optimizer %s lacks; set train.wire to short", cfg.Optimizer.Name)
	}
	if cfg.Orthogonal {
		out.Constrain = t.retract // The replica calls it after every update.
	}
	// With unlabelled rows, the loss is the supervised one plus a weighted loss on mined triplets.
	if s := cfg.Semi; s != nil {
		t.semi = &semiSupervised{supervised: loss, triplets: semi.New(s.Config, cfg.Threads), weight: s.Weight}
		out.Loss = t.semi
	}
	return out, nil
}

// groups returns the optimizer's groups: it cuts the weights where the stage, the weight decay or the learning rate changes. Proxies are
// the last group.
func (t *Trainer) groups() []optim.Group {
	var out []optim.Group
	lastStage := model.Backbone
	for _, p := range t.cfg.Network.Params {
		decay := 0.0
		if p.Decay {
			decay = t.cfg.Decay
		}
		rate := 1.0
		if t.cfg.Rate != nil {
			rate = t.cfg.Rate(p)
		}
		last := len(out) - 1
		extendsLast := last >= 0 && out[last].WeightDecay == decay && out[last].LRScale == rate && p.Stage == lastStage
		if extendsLast {
			out[last].Hi = p.Offset + p.Size
		} else {
			out = append(out, optim.Group{Lo: p.Offset, Hi: p.Offset + p.Size, LRScale: rate, WeightDecay: decay})
		}
		lastStage = p.Stage
	}
	if proxies := t.blocks.Proxies; proxies.Len() > 0 {
		out = append(out, optim.Group{Lo: proxies.Lo, Hi: proxies.Hi, LRScale: t.cfg.ProxyRate, WeightDecay: t.cfg.Decay})
	}
	return out
}

// Initialize sets the state of a run that has not begun.
func (t *Trainer) Initialize() error {
	b := t.blocks
	// b.Params() is the part of the weights that belongs to the network; the proxies follow it.
	t.cfg.Network.Init(b.Params().Of(b.Weights), b.Buffers, t.cfg.Seed)
	// All other state is reset: the optimizer's moments, the clipping, the cross-batch memory and the averages.
	bulk.Clear(b.Optimizer.Block())
	clear(b.Clipping)
	clear(t.memory.rows)
	clear(t.memory.marks)
	t.clearAverages()
	t.resetProxyState()
	// The proxies of all classes are drawn from a normal distribution, each from its own random numbers.
	proxies := t.proxies()
	numProxies := len(proxies) / t.dim
	std := math.Sqrt(2 / float64(max(numProxies, 1))) // Kaiming's fan-out, as in the reference code of Proxy Anchor
	if t.cfg.ProxyStd > 0 {
		std = t.cfg.ProxyStd
	}
	countDone := t.cfg.Begin("proxies initialised", numProxies) // It reports progress.
	parallel.For(t.cfg.Threads, numProxies, func(_, c int) {
		defer countDone(1)
		r := random.Of(t.cfg.Seed, random.ProxyInit, uint64(c))
		for i := range t.dim {
			proxies[c*t.dim+i] = float32(std * r.Norm())
		}
	})
	b.Version++ // The replica must load the weights again.
	if t.cfg.Orthogonal || startsOrthonormal(t.cfg.Network) {
		return t.retract(b.Weights)
	}
	return nil
}

// startsOrthonormal reports whether the embedding layer begins with orthonormal weights. It does in a transformer (n.Tokens)
// and where the network asks for it, unless its weights are to be drawn uniformly.
func startsOrthonormal(n *model.Network) bool {
	uniform := func(p model.Param) bool { return p.Name == "embedding.weight" && p.Start == model.Uniform }
	return (n.Tokens || n.Orthonormal) && !slices.ContainsFunc(n.Params, uniform)
}

// retract makes the weights of the embedding layer orthonormal. A vision transformer starts with such weights: with at least as many
// dimensions as its tokens have, embeddings then have the same similarities as the pretrained backbone's outputs.
func (t *Trainer) retract(weights []float32) error {
	for _, p := range t.cfg.Network.Params {
		if p.Name == "embedding.weight" && p.Start != model.Zero { // a residual head begins as zeros, and is left alone
			if err := semi.Retract(p.Slice(weights), p.Shape[0], p.Shape[1]); err != nil {
				return fmt.Errorf("keeping %s orthonormal: %w", p.Name, err)
			}
		}
	}
	return nil
}

// State is what is the same on all workers, and what a checkpoint keeps. Its slices are shared with the
// Trainer.
type State struct {
	Params, Buffers []float32 // the network's parameters and batch norm statistics
	Proxies         []float32 // Dim floats each; empty for losses without proxies
	Optimizer       *optim.Optimizer
	ProxyState      []float32 // the optimizer's state of the proxies, if they are sampled; sampled proxies are not averaged
	Memory, Marks   []float32 // embeddings and classes of the cross-batch memory
	Averages        []float32 // EMA of weights, proxies and statistics, if any; Trainer.Averaged swaps it with the current values
	Clipping        []float32 // adapts the scale of one-byte gradients to the clipping; empty unless the run has both
}

// Blocks lists all of the state, as arrays in a fixed order. It is unrelated to the type engine.Blocks.
func (s State) Blocks() [][]float32 {
	blocks := [][]float32{s.Params, s.Buffers, s.Proxies, s.Optimizer.Block(), s.Memory, s.Marks}
	if len(s.Averages) > 0 {
		blocks = append(blocks, s.Averages)
	}
	if len(s.ProxyState) > 0 {
		blocks = append(blocks, s.ProxyState)
	}
	if len(s.Clipping) > 0 {
		blocks = append(blocks, s.Clipping)
	}
	return blocks
}

// State returns the state as it is now.
func (t *Trainer) State() (State, error) {
	b := t.blocks
	// Fetch copies newer weights and optimizer state from the devices to b. It may find that the last step's gradients were out of
	// range, an error that diverged translates.
	err := diverged(t.replica.Fetch())
	// t.proxyState also clears what the last sample of proxies has left in the blocks and the averages, since workers may differ in it.
	return State{
		Params: b.Params().Of(b.Weights), Buffers: b.Buffers, Proxies: t.proxies(), Optimizer: b.Optimizer,
		Memory: t.memory.rows, Marks: t.memory.marks, Averages: t.average.values, ProxyState: t.proxyState(t.average.values), Clipping: b.Clipping,
	}, err
}

// Written makes the replica load the state again. It must be called after State has been written to, before anything else.
func (t *Trainer) Written() { t.blocks.Version++ }

// Replica returns the replica, which embeds images with the current weights.
func (t *Trainer) Replica() engine.Replica { return t.replica }

// Close frees what the Trainer holds.
func (t *Trainer) Close() error {
	release(t.ahead.shards) // This frees the device memory of images that no step has taken.
	return errors.Join(t.replica.Close(), t.stores.close())
}

// stores hold what a step that mixes images or feature maps needs of all own rows at once. With the
// gradient cache, which is there to save memory, they are files.
type stores struct {
	own      rowstore.Store // own images or feature maps, in the order of the batch
	others   rowstore.Store // other workers' images or feature maps that are mixed here, in the order of partners.otherRows
	mapGrads rowstore.Store // gradients with respect to own feature maps, of the clean rows
	mixGrads rowstore.Store // gradients with respect to mixed feature maps: own mixes, then those of mixing.returned
	incoming rowstore.Store // rows of other workers on their way to the accelerators, in place of all of the above; never a file
}

// storesIn returns stores that keep their rows in files in dir.
func storesIn(dir string) stores {
	s := rowstore.Store{Dir: dir}
	return stores{own: s, others: s, mapGrads: s, mixGrads: s}
}

func (s *stores) close() error {
	return errors.Join(s.own.Close(), s.others.Close(), s.mapGrads.Close(), s.mixGrads.Close())
}
