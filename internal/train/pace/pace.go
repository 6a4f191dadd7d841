// Package pace measures how fast this machine computes a network, on a few rows.
//
// A row is one image of a pass. A shard is the part of a step's batch that goes through the network in one pass, and a replica is an
// engine's copy of the network (package engine).
package pace

import (
	"errors"
	"slices"
	"time"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/optim"
)

// Probe says what is measured.
type Probe struct {
	Engine  engine.Engine
	Network *model.Network // its frozen parameters are not trained
	Mode    engine.Mode    // the mode of training; Eval measures only embedding
	Threads int
	Rows    int // the rows of the largest pass that is timed
	Shards  int // the shards of a step; only the first is computed, but with several its gradients go into exact sums
}

// Pace holds the measured times, in seconds.
type Pace struct {
	Embedded float64 // embedding one image in an evaluation
	Trained  float64 // one image's forward and backward pass
	Shard    float64 // overhead of a shard, beside its images
	Update   float64 // one update of the weights
}

// prober is a replica with random weights and images.
type prober struct {
	Probe
	replica engine.Replica
	blocks  *engine.Blocks // the replica's weights, statistics and sums
	pixels  []float32      // the images: Rows of them, and at least two
}

// Measure opens a replica of its own. It runs each kind of work twice, and times the second run, when kernels are compiled and memory
// is allocated. In the mode Eval, only Pace.Embedded is set.
func (p Probe) Measure() (pace Pace, err error) {
	x, err := p.open()
	if err != nil {
		return pace, err
	}
	defer func() { err = errors.Join(err, x.replica.Close()) }()
	embedSeconds, err := secondRun(x.embed)
	pace.Embedded = embedSeconds / float64(p.Rows)
	if p.Mode == engine.Eval || err != nil {
		return pace, err
	}
	if pace.Trained, pace.Shard, err = x.timeTraining(pace.Embedded); err != nil {
		return pace, err
	}
	pace.Update, err = secondRun(x.update)
	return pace, err
}

// secondRun calls work twice, and returns the seconds of the second call.
func secondRun(work func() error) (seconds float64, err error) {
	if err := work(); err != nil {
		return 0, err
	}
	begin := time.Now()
	err = work()
	return time.Since(begin).Seconds(), err
}

// timeTraining returns Pace.Trained and Pace.Shard. The times for few rows and for all rows give a line: its slope is the time of an
// image, and the rest is a shard's overhead. The slope is noisy, so it is raised to at least forwardSeconds, the time of one image's
// forward pass.
func (x *prober) timeTraining(forwardSeconds float64) (perImage, perShard float64, err error) {
	fewRows := max(2, x.Rows/8) // live batch norm needs two rows
	fewSeconds, err := secondRun(func() error { return x.trainShard(fewRows) })
	if x.Rows <= fewRows || err != nil { // One point gives no line, so all time counts for the images.
		return fewSeconds / float64(fewRows), 0, err
	}
	allSeconds, err := secondRun(func() error { return x.trainShard(x.Rows) })
	perImage = max(forwardSeconds, (allSeconds-fewSeconds)/float64(x.Rows-fewRows))
	perShard = max(0, allSeconds-perImage*float64(x.Rows))
	return perImage, perShard, err
}

// open returns a prober whose replica is ready for the mode. The caller closes the replica.
func (p Probe) open() (*prober, error) {
	// The 0 says that the loss has no proxies.
	x := &prober{Probe: p, blocks: engine.NewBlocks(p.Network, 0), pixels: make([]float32, max(2, p.Rows)*p.Network.Input.Size())}
	// The weights and the images are arbitrary, so the seed is simply 1.
	withUniformInit(p.Network).Init(x.blocks.Weights, x.blocks.Buffers, 1)
	r := random.Of(1, random.Test) // random.Test names the purpose of the numbers, which no run shares.
	for i := range x.pixels {
		x.pixels[i] = float32(r.Float64() - 0.5)
	}
	config := engine.Config{Network: p.Network, Blocks: x.blocks, Threads: p.Threads}
	var err error
	if p.Mode != engine.Eval {
		if config.Training, err = x.newTraining(); err != nil {
			return nil, err
		}
	}
	x.replica, err = p.Engine.Open(config)
	return x, err
}

// withUniformInit returns a network that draws its weights from uniform distributions, which takes a fraction of the time of normal ones.
func withUniformInit(n *model.Network) *model.Network {
	cheap := *n
	cheap.Params = slices.Clone(n.Params)
	for i, p := range n.Params {
		if p.Start == model.Kaiming || p.Start == model.Small { // These two initialisations draw from normal distributions.
			cheap.Params[i].Start = model.Uniform
		}
	}
	return &cheap
}

// newTraining returns the engine's settings for training, and gives the blocks an optimizer and sums. An engine requires a loss, but
// it is never evaluated, so any will do.
func (x *prober) newTraining() (*engine.Training, error) {
	form, err := metrix.NewForm("supcon", nil)
	if err != nil {
		return nil, err
	}
	loss, err := metrix.New(form, x.Threads)
	if err != nil {
		return nil, err
	}
	t := &engine.Training{Shards: x.Shards, Loss: engine.Supervised{Loss: loss}, Optimizer: optim.DefaultConfig(), Threads: x.Threads}
	t.Optimizer.Threads = x.Threads
	// Each parameter is a group of the optimizer. A frozen one keeps LRScale 0, and so is not updated.
	for _, param := range x.Network.Params {
		group := optim.Group{Lo: param.Offset, Hi: param.Offset + param.Size}
		if !param.Frozen {
			group.LRScale = 1
		}
		t.Groups = append(t.Groups, group)
	}
	optimizer, err := optim.New(t.Optimizer, len(x.blocks.Weights), t.Groups)
	if err == nil {
		// Train allocates the sums. 0 says that there are none beside gradients and statistics.
		x.blocks.Train(optimizer, 0)
	}
	return t, err
}

// forward runs the forward pass on the first images. The caller releases the tape, which has the activations.
func (x *prober) forward(rows int, mode engine.Mode) (engine.Tape, error) {
	return x.replica.Forward(engine.Input{Floats: x.pixels[:rows*x.Network.Input.Size()]}, rows, engine.Forward{Mode: mode})
}

// embed embeds all rows as an evaluation does.
func (x *prober) embed() error {
	tape, err := x.forward(x.Rows, engine.Eval)
	if err == nil {
		tape.Release()
	}
	return err
}

// trainShard begins a step in which this worker owns all shards, and runs the forward and backward pass of the first.
func (x *prober) trainShard(rows int) error {
	if err := x.replica.Begin(x.Shards); err != nil {
		return err
	}
	tape, err := x.forward(rows, x.Mode)
	if err != nil {
		return err
	}
	defer tape.Release()
	// Small arbitrary values stand in for the gradient of the loss with respect to the embeddings.
	gradient := make([]float32, rows*x.Network.Dim)
	for i := range gradient {
		gradient[i] = 1e-4 * x.pixels[i%len(x.pixels)]
	}
	// Whole says that the pass completes its shard. Ready is set only for a worker's last shard, and so marks it. The engine reports
	// finished gradients to it, which nothing needs here.
	opt := engine.Backward{Whole: true}
	if x.Shards == 1 { // the first shard is also the last
		opt.Ready = func(int, int) {}
	}
	_, err = x.replica.Backward(tape, gradient, opt)
	return err
}

// update ends the step that trainShard has begun. It reduces the backbone's sums and the rest without other workers (nil), and updates
// the weights with a tiny learning rate. The false says that the backbone is updated too, and not only the head.
func (x *prober) update() error {
	return errors.Join(x.replica.Reduce(x.blocks.Backbone, nil), x.replica.Reduce(x.blocks.Rest(), nil), x.replica.Update(1e-6, false))
}
