package host

import (
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/gradscale"
	"github.com/metrixml/metrix/optim"
)

// scaleShard scales the gradients of a whole shard in a part of Blocks.Sums, if this step scales them. It reports whether it does.
func scaleShard(b *engine.Blocks, t *engine.Training, part engine.Part) bool {
	s := gradscale.Of(b, t, part)
	if !s.On() {
		return false
	}
	for _, p := range optim.Trained(t.Groups, part) {
		s.Apply(p.Of(b.Sums), gradscale.Squares(b, p), t.Threads)
	}
	return true
}

// unscale turns the scaled sums of an update into gradients, and clips them by value, which Reduce does only for unscaled sums.
func unscale(b *engine.Blocks, t *engine.Training, active engine.Part) {
	for _, stage := range []engine.Part{b.Backbone, b.Head} {
		s := gradscale.Of(b, t, stage)
		if !s.On() || stage.Lo < active.Lo {
			continue
		}
		for _, p := range optim.Trained(t.Groups, stage) {
			s.Undo(p.Of(b.Sums), gradscale.Squares(b, p), float32(t.ClipValue), t.Threads)
		}
	}
}
