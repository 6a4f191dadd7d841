package worker

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/internal/train/step"
	"github.com/metrixml/metrix/run"
)

// mortal is a transport whose rank dies when it has received so many frames.
type mortal struct {
	allreduce.Transport
	left atomic.Int32
	die  func()
}

// tight has small frames, so that a rank which hands a state over has to wait for those who take it.
type tight struct{ allreduce.Transport }

func (tight) MaxFrame() int { return 2 << 10 }

func (m *mortal) Receive(ctx context.Context, from run.Rank) ([]byte, error) {
	if m.left.Add(-1) < 0 {
		m.die()
		<-ctx.Done()
		return nil, context.Cause(ctx)
	}
	return m.Transport.Receive(ctx, from)
}

// dieAfter makes every transport that connect returns mortal.
func dieAfter(frames int32, die func(), connect func(allreduce.Config) (allreduce.Transport, error)) func(allreduce.Config) (allreduce.Transport, error) {
	return func(rc allreduce.Config) (allreduce.Transport, error) {
		t, err := connect(rc)
		m := &mortal{Transport: tight{t}, die: die}
		m.left.Store(frames)
		return m, err
	}
}

// meeting is a generation in which ranks can meet, and which nobody joins.
func meeting(t *testing.T, transport allreduce.Transport, rank, world int) *generation {
	cfg := allreduce.DefaultConfig()
	cfg.Run, cfg.Generation, cfg.Rank, cfg.World = "tiny", 3, run.Rank(rank), world
	ring, err := allreduce.New(cfg, transport)
	require.NoError(t, err)
	return &generation{Place: &step.Place{Rank: cfg.Rank, World: world}, ring: ring, untilJoin: context.Background()}
}

// A generation may end at any frame of a handover: every rank still holds a whole state then, its own or
// the one that it was to take over.
func TestAHandoverLeavesEveryRankAWholeState(t *testing.T) {
	t.Parallel()
	newcomer, holder, twin := newTestTrainer(t, t.TempDir()), newTestTrainer(t, t.TempDir()), newTestTrainer(t, t.TempDir())
	all := []*trainer{newcomer, holder, twin}
	params := func(tr *trainer) []float32 { return stateOf(t, tr).Params }
	own := slices.Clone(params(newcomer))
	params(holder)[0]++
	copy(params(twin), params(holder))
	holder.step, twin.step = 5, 5
	done := false
	for frames := int32(1); !done; frames += 5 {
		ctx, end := context.WithCancel(t.Context())
		var met sync.WaitGroup
		for rank, transport := range allreduce.Memory(len(all)) {
			m := &mortal{Transport: tight{transport}, die: end}
			m.left.Store(math.MaxInt32)
			if rank == 0 {
				m.left.Store(frames)
			}
			g := meeting(t, m, rank, len(all))
			met.Go(func() { _ = all[rank].meet(ctx, g) })
		}
		met.Wait()
		end()
		for _, tr := range all[1:] {
			require.EqualValues(t, 5, tr.step, "after %d frames", frames)
			require.Equal(t, params(holder), params(tr))
		}
		if done = newcomer.step == 5; done {
			require.Equal(t, params(holder), params(newcomer))
			require.Greater(t, frames, int32(8), "the newcomer has died in the middle")
		} else {
			require.EqualValues(t, 0, newcomer.step)
			require.Equal(t, own, params(newcomer), "after %d frames", frames)
		}
	}
}

// Workers join one by one, and each second one is lost while it takes over the state. No step is done
// twice, though there is no checkpoint to return to.
func TestScalingUpLosesNoStep(t *testing.T) {
	testenv.LongConcurrent(t)
	t.Parallel()
	r := parse(t, "batch.shards=8", "train.steps=24", "train.checkpoint_every_steps=0")
	c, out := newCluster(t, 1, patient), t.TempDir()
	c.create("run", r, 1)
	plans, err := c.client.Watch(t.Context(), "run", "observer", func() api.Progress { return api.Progress{} })
	require.NoError(t, err)
	var others []<-chan outcome
	join := func(last run.Step) {
		name := fmt.Sprintf("w%d", len(others)+1)
		cfg := c.config("run", name, r, out)
		ctx, die := context.WithCancel(context.Background())
		t.Cleanup(die)
		frames := int32(math.MaxInt32)
		if last%2 == 0 {
			frames = int32(8 + last)
		}
		cfg.Connect = dieAfter(frames, die, cfg.Connect)
		others = append(others, start(ctx, cfg))
		for p := range plans {
			if p.Has(name) || strings.Contains(p.Reason, name+" left") {
				return
			}
		}
	}
	first := c.config("run", "w0", r, out)
	first.Connect = dieAfter(math.MaxInt32, nil, first.Connect)
	var done []run.Step
	first.OnStep = func(s run.Step, _ scoring.Loss) {
		done = append(done, s)
		if len(others) < 14 {
			join(s)
		}
	}
	a := start(context.Background(), first)
	require.NoError(t, (<-a).err)
	for _, o := range others {
		<-o
	}
	require.Len(t, done, 24)
	require.EqualValues(t, 24, done[23])
	requireUndisturbed(t, r, out)
	records, err := rundir.ReadJournal(out)
	require.NoError(t, err)
	require.Equal(t, 8, records[len(records)-1].Workers)
}
