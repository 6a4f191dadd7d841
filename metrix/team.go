package metrix

import (
	"context"

	"github.com/metrixml/metrix/internal/numeric/parallel"
)

// team is the threads of an evaluation, with their buffers for matrix products.
type team struct {
	ctx     context.Context // context of the evaluation in progress
	buffers []buffers       // buffers of each thread
	panels  []float32       // an operand that is packed once for all threads
}

// buffers has one thread's scratch memory for matrix products.
type buffers struct {
	panels, tile, block []float32
	fused               bool // multiply rounds each multiply-add once
}

func newTeam(threads int) team {
	return team{ctx: context.Background(), buffers: make([]buffers, max(threads, 1))}
}

func (t *team) threads() int { return len(t.buffers) }

// each runs n tasks in parallel. It polls the context before each one, and skips the rest once that has ended.
func (t *team) each(n int, task func(thread, i int)) {
	parallel.For(t.threads(), n, func(thread, i int) {
		if t.ctx.Err() == nil {
			task(thread, i)
		}
	})
}

// blocks divides [0, n) into ranges of size elements, and runs a task for each range as the method each does.
func (t *team) blocks(n, size int, task func(thread, lo, hi int)) {
	t.each((n+size-1)/size, func(thread, i int) { task(thread, i*size, min((i+1)*size, n)) })
}
