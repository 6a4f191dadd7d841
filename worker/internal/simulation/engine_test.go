package simulation

import (
	"context"
	"math"
	"sync/atomic"
	"time"

	"github.com/metrixml/metrix/internal/clock"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/host"
	"github.com/metrixml/metrix/model"
)

// toy is an engine that takes virtual time and next to no real time. Its outputs depend on images and weights, and its gradients on
// the loss, so a wrong, missing or repeated step changes the result.
type toy struct {
	ctx          context.Context
	of           *process
	work         *work
	shard, image time.Duration // time to train on a shard, and to evaluate an image
}

// work counts the forward passes of all engines.
type work struct{ shards, evaluated atomic.Int64 }

func (toy) Name() string        { return "gorgonia" }
func (toy) Description() string { return "simulated" }

func (e toy) Open(c engine.Config) (engine.Replica, error) {
	return host.Open(c, func(n *model.Network, mem *host.Memory, _ int) (host.Net, error) { return toyNet{e, n, mem}, nil })
}

func (e toy) compute(d time.Duration) error {
	_ = clock.Sleep(e.ctx, d)
	return clock.Sleep(e.ctx, e.of.frozen.left())
}

type toyNet struct {
	toy
	network *model.Network
	mem     *host.Memory
}

type tape struct {
	stage model.Stage
	rows  int
	out   []float32
}

func (t *tape) Out() []float32 { return t.out }
func (t *tape) Release()       {}

func (n toyNet) Forward(stage model.Stage, mode engine.Mode, x []float32, rows int) (host.Tape, error) {
	in, width := n.network.StageInput(stage).Size(), n.network.StageOutput(stage).Size()
	lo, hi := n.network.StageRange(stage)
	t := &tape{stage, rows, make([]float32, rows*width)}
	for r := range rows {
		row, squares := t.out[r*width:][:width], 1e-9
		for j := range row {
			row[j] = x[r*in+j*97%in]*n.mem.Params[lo+j%(hi-lo)] + 0.01
			squares += float64(row[j] * row[j])
		}
		for j := range row {
			row[j] /= float32(math.Sqrt(squares))
		}
	}
	switch {
	case stage == model.Head:
		return t, nil
	case mode == engine.Eval:
		n.work.evaluated.Add(int64(rows))
		return t, n.compute(n.image * time.Duration(rows))
	}
	n.work.shards.Add(1)
	return t, n.compute(n.shard / 3)
}

func (n toyNet) Backward(of host.Tape, dOut []float32, ready func(lo, hi int)) (dMaps []float32, err error) {
	t := of.(*tape)
	lo, hi := n.network.StageRange(t.stage)
	for i := lo; i < hi; i++ {
		n.mem.Grads[i] += dOut[i%len(dOut)]
	}
	if t.stage == model.Backbone {
		err = n.compute(n.shard * 2 / 3)
	} else {
		dMaps = make([]float32, t.rows*n.network.Features.Size())
		for i := range dMaps {
			dMaps[i] = dOut[i%len(dOut)]
		}
	}
	if ready != nil && err == nil {
		ready(lo, hi)
	}
	return dMaps, err
}

func (toyNet) Close() error { return nil }
