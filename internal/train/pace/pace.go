// Package pace measures how fast this machine computes a network, on a few rows.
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
	Rows    int // most rows of a pass
	Shards  int // shards of a step; several are summed exactly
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
	blocks  *engine.Blocks
	pixels  []float32
}

// Measure runs each kind of work twice, and times the second run, when kernels are compiled and memory is allocated.
func (p Probe) Measure() (pace Pace, err error) {
	x, err := p.open()
	if err != nil {
		return pace, err
	}
	defer func() { err = errors.Join(err, x.replica.Close()) }()
	embedding, err := secondRun(x.embed)
	pace.Embedded = embedding / float64(p.Rows)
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
// image, and the rest is a shard's overhead. The slope is noisy, so it is raised to at least embedded, the time of a forward pass.
func (x *prober) timeTraining(embedded float64) (perImage, perShard float64, err error) {
	few := max(2, x.Rows/8) // live batch norm needs two rows
	small, err := secondRun(func() error { return x.train(few) })
	if x.Rows <= few || err != nil {
		return small / float64(few), 0, err
	}
	large, err := secondRun(func() error { return x.train(x.Rows) })
	perImage = max(embedded, (large-small)/float64(x.Rows-few))
	perShard = max(0, large-perImage*float64(x.Rows))
	return perImage, perShard, err
}

func (p Probe) open() (*prober, error) {
	x := &prober{Probe: p, blocks: engine.NewBlocks(p.Network, 0), pixels: make([]float32, max(2, p.Rows)*p.Network.Input.Size())}
	// The weights and the images are arbitrary, so the seed is simply 1.
	withUniformInit(p.Network).Init(x.blocks.Weights, x.blocks.Buffers, 1)
	r := random.Of(1, random.Test)
	for i := range x.pixels {
		x.pixels[i] = float32(r.Float64() - 0.5)
	}
	c := engine.Config{Network: p.Network, Blocks: x.blocks, Threads: p.Threads}
	var err error
	if p.Mode != engine.Eval {
		if c.Training, err = x.training(); err != nil {
			return nil, err
		}
	}
	x.replica, err = p.Engine.Open(c)
	return x, err
}

// withUniformInit returns a network that draws its weights from uniform distributions, which takes a fraction of the time of normal ones.
func withUniformInit(n *model.Network) *model.Network {
	cheap := *n
	cheap.Params = slices.Clone(n.Params)
	for i, p := range n.Params {
		if p.Start == model.Kaiming || p.Start == model.Small {
			cheap.Params[i].Start = model.Uniform
		}
	}
	return &cheap
}

// training gives the blocks an optimizer. The loss is never evaluated.
func (x *prober) training() (*engine.Training, error) {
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
	for _, p := range x.Network.Params {
		g := optim.Group{Lo: p.Offset, Hi: p.Offset + p.Size}
		if !p.Frozen {
			g.LRScale = 1
		}
		t.Groups = append(t.Groups, g)
	}
	o, err := optim.New(t.Optimizer, len(x.blocks.Weights), t.Groups)
	if err == nil {
		// Train allocates the sums. 0 says that there are none beside gradients and statistics.
		x.blocks.Train(o, 0)
	}
	return t, err
}

func (x *prober) forward(rows int, mode engine.Mode) (engine.Tape, error) {
	return x.replica.Forward(engine.Input{Floats: x.pixels[:rows*x.Network.Input.Size()]}, rows, engine.Forward{Mode: mode})
}

func (x *prober) embed() error {
	tape, err := x.forward(x.Rows, engine.Eval)
	if err == nil {
		tape.Release()
	}
	return err
}

// train computes the first shard of a step.
func (x *prober) train(rows int) error {
	if err := x.replica.Begin(x.Shards); err != nil {
		return err
	}
	tape, err := x.forward(rows, x.Mode)
	if err != nil {
		return err
	}
	defer tape.Release()
	gradient := make([]float32, rows*x.Network.Dim)
	for i := range gradient {
		gradient[i] = 1e-4 * x.pixels[i%len(x.pixels)]
	}
	opt := engine.Backward{Whole: true}
	if x.Shards == 1 { // the first shard is also the last
		opt.Ready = func(int, int) {}
	}
	_, err = x.replica.Backward(tape, gradient, opt)
	return err
}

// update ends the step.
func (x *prober) update() error {
	return errors.Join(x.replica.Reduce(x.blocks.Backbone, nil), x.replica.Reduce(x.blocks.Rest(), nil), x.replica.Update(1e-6, false))
}
