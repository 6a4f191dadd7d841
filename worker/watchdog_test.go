package worker

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/run"
)

// A worker whose card hangs is named and leaves; the others go on, and it joins again once it gets on.
func TestAWorkerThatHangsLeavesUntilItGoesOn(t *testing.T) {
	r := parse(t)
	c, out := newCluster(t, 1, patient), t.TempDir()
	c.create("run", r, 2)
	first, second := c.config("run", "w0", r, out), c.config("run", "w1", r, out)
	goOn, back := make(chan struct{}), make(chan struct{})
	first.OnStep = at(15, func() {
		close(goOn)
		<-back
	})
	forwards := 0
	second.patience = patience{hangs: 300 * time.Millisecond, lostFrames: time.Minute}
	second.Engine = hooked{second.Engine, func(mode engine.Mode) {
		if mode != engine.Train {
			return
		}
		if forwards++; forwards == 9 {
			<-goOn
		}
	}}
	a, b := start(context.Background(), first), start(context.Background(), second)
	waitFor(t, c, func(s api.RunStatus) bool {
		return strings.Contains(s.Reason, "w1 left: it made no progress for 300ms")
	})
	await(t, goOn, a)
	waitFor(t, c, func(s api.RunStatus) bool { return len(s.Members) == 2 })
	close(back)
	requireUndisturbed(t, r, out, a, b)
}

// A worker without others is watched, too.
func TestALoneWorkerThatHangsSaysSo(t *testing.T) {
	r := parse(t)
	c, out := newCluster(t, 1, patient), t.TempDir()
	c.create("run", r, 1)
	cfg, goOn, forwards := c.config("run", "w0", r, out), make(chan struct{}), 0
	cfg.patience = patience{hangs: 300 * time.Millisecond}
	cfg.Engine = hooked{cfg.Engine, func(mode engine.Mode) {
		if forwards++; forwards == 9 {
			<-goOn
		}
	}}
	alone := start(context.Background(), cfg)
	waitFor(t, c, func(s api.RunStatus) bool { return strings.Contains(s.Reason, "w0 left: it made no progress") })
	close(goOn)
	requireUndisturbed(t, r, out, alone)
}

// A call that ignores its context cannot be ended, so Run returns without it, and the process can exit.
func TestAWorkerThatStaysStuckGivesUp(t *testing.T) {
	m := &member{cfg: &Config{Run: "run", Name: "w0", images: &imageFiles{}, patience: patience{}.orDefault()}, log: discard()}
	m.cfg.Coordinator = newCluster(t, 1, patient).client
	w, now := watch{progress: &progress{}, images: m.cfg.images}, time.Now()
	alone := api.Plan{Members: []api.Member{{Worker: "w0"}}} // whose patience doubles for the next generation only
	for minutes := range 11 {
		stuck := m.checkProgress(t.Context(), &w, now.Add(time.Duration(minutes)*time.Minute), alone, 0, func(error) {})
		require.Equal(t, []bool{minutes >= 5, minutes >= 10}, []bool{w.left, stuck}, minutes)
	}
}

// lossy is a transport that loses everything from some frame on.
type lossy struct {
	allreduce.Transport
	left *atomic.Int32
}

func (l lossy) Send(ctx context.Context, to run.Rank, frame []byte) error {
	if l.left.Add(-1) < 0 {
		return nil
	}
	return l.Transport.Send(ctx, to, frame)
}

// Frames may be lost without a trace. When all workers wait for each other they meet again.
func TestWorkersThatWaitForEachOtherMeetAgain(t *testing.T) { loseFramesAfter(t, 40) }

// A worker whose hello is not answered repeats it, which is no progress.
func TestWorkersMeetAgainAfterALostHandshake(t *testing.T) { loseFramesAfter(t, 1) }

// loseFramesAfter trains with two workers. In the first generation, only so many frames of one of them arrive.
func loseFramesAfter(t *testing.T, frames int32) {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	r := parse(t)
	c, out := newCluster(t, 1, patient), t.TempDir()
	c.create("run", r, 2)
	var workers []<-chan outcome
	for _, name := range []string{"w0", "w1"} {
		cfg := c.config("run", name, r, out)
		cfg.patience = patience{hangs: time.Minute} // the default wait for lost frames is longer than the pause between two hellos
		connect, generations := cfg.Connect, 0
		cfg.Connect = func(rc allreduce.Config) (allreduce.Transport, error) {
			t, err := connect(rc)
			if generations++; name == "w1" && generations == 1 {
				left := new(atomic.Int32)
				left.Store(frames)
				t = lossy{t, left}
			}
			return t, err
		}
		workers = append(workers, start(ctx, cfg))
	}
	requireUndisturbed(t, r, out, workers...)
}

// A faster worker evaluates more, and the run keeps its bits.
func TestEvaluationIsDealtByWeight(t *testing.T) {
	r := parse(t)
	c, out := newCluster(t, 1, patient), t.TempDir()
	c.create("run", r, 2)
	slow, fast := c.config("run", "w0", r, out), c.config("run", "w1", r, out)
	slow.Weight, fast.Weight = 1, 3
	requireUndisturbed(t, r, out, start(context.Background(), slow), start(context.Background(), fast))
}
