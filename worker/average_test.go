package worker

import (
	"context"
	"sync"
	"testing"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/engine"
)

// With EMA, a worker whose first step was aborted has the same state as one that has not begun.
func TestEMAAndAJoinInTheFirstStep(t *testing.T) {
	t.Parallel()
	r := parse(t, "optimizer.ema_decay=0.9")
	c, out := newCluster(t, 1, patient), t.TempDir()
	c.create("run", r, 2)
	first, lost := c.config("run", "w0", r, out), c.config("run", "w1", r, out)
	ctx, kill := context.WithCancel(t.Context())
	defer kill()
	var once sync.Once
	inStep, replaced := make(chan struct{}), make(chan struct{})
	first.Engine = hooked{first.Engine, func(mode engine.Mode) {
		if mode == engine.Train {
			once.Do(func() { close(inStep); <-replaced })
		}
	}}
	a, b := start(t.Context(), first), start(ctx, lost)
	await(t, inStep, a)
	kill()
	<-b
	b = start(t.Context(), c.config("run", "w2", r, out))
	waitFor(t, c, func(s api.RunStatus) bool { return len(s.Members) == 2 })
	close(replaced)
	requireUndisturbed(t, r, out, a, b)
}
