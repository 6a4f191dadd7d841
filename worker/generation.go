package worker

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/engine"
	phase "github.com/metrixml/metrix/internal/progress"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/run"
	"github.com/metrixml/metrix/step"
)

// generation is one fixed membership: it ends as a whole once anything in it fails.
type generation struct {
	*step.Place
	number  run.Generation
	reason  string // why it began; empty once a record says it
	ring    *allreduce.Ring
	weights []float64       // speed by rank
	journal *rundir.Journal // rank 0 only
	sent    allreduce.Stats // by the ring, up to the last record
	began   time.Time
	asked   bool // for the next one, to write a checkpoint

	networked bool // the ranks are on several machines
	traffic   traffic
}

// newGeneration is the place of rank in a plan, whose shards have so many rows.
func newGeneration(plan api.Plan, rank run.Rank, ring *allreduce.Ring, shardRows int) *generation {
	g := &generation{number: plan.Generation, reason: plan.Reason, ring: ring, began: time.Now()}
	var owned []run.Shards
	for _, m := range plan.Members[:plan.World()] {
		owned, g.weights = append(owned, m.Shards), append(g.weights, m.Weight)
		g.networked = g.networked || m.Host != plan.Members[0].Host
	}
	g.Place = step.NewPlace(ring, rank, owned, shardRows)
	return g
}

// rows is the number of own rows of the global batch.
func (g *generation) rows() int {
	lo, hi := g.Rows()
	return hi - lo
}

// generation trains as one member of a fixed ring until the run is over or the ring breaks.
func (t *trainer) generation(ctx context.Context, plan api.Plan, rank run.Rank) (err error) {
	ring, closeRing, err := t.cfg.connectRing(plan, rank)
	if err != nil {
		return fmt.Errorf("generation %d: %w", plan.Generation, err)
	}
	defer func() { err = errors.Join(err, closeRing()) }()
	ctx = counted{ctx, &t.progress.done}
	t.progress.ring.Store(ring)
	g := newGeneration(plan, rank, ring, t.sampler.Rows()/t.cfg.Recipe.Batch.Shards)
	defer func() {
		stats := ring.Stats()
		t.noteWaits(stats)
		t.instruments.ringBytes.Add(context.Background(), stats.BytesSent)
	}()
	t.out.fault, t.out.pause = "", 0 // the next to say whether there is one is rank 0
	t.instruments.fault.Record(ctx, 0)
	t.activity = activity{}
	t.phases.beginGeneration()
	if rank == 0 {
		g.journal = t.cfg.folder.Journal()
		if err := g.journal.Open(); err != nil {
			t.out.alarm(err)
		}
		defer func() { err = errors.Join(err, g.journal.Close()) }()
		defer t.out.endGeneration()
	} else {
		defer func() { t.evaluated = false }() // whether rank 0 came to write it down is not known here
	}
	if err := t.catchUp(); err != nil {
		return err
	}
	if err := t.out.returnForBest(plan.Members[0].Worker); err != nil {
		return err
	}
	if rank == 0 && t.evaluationIsLost() {
		t.evaluated = false
	}
	if err := t.meet(ctx, g); err != nil {
		return fmt.Errorf("generation %d: %w", g.number, err)
	}
	if t.step > t.times.total {
		return fmt.Errorf("the run %s has %d steps, but the state in the output folder %s is of step %d: choose another output folder or a longer run",
			plan.Run, t.times.total, t.cfg.folder.Address(t.cfg.Out), t.step)
	}
	switch c := plan.Checkpoint; {
	case c == nil || !t.restored || t.step >= c.Step-1: // one step behind may be who trained on
	case t.step > 0: // the newer ones are damaged
		t.log.Warn("the last checkpoint cannot be used; the steps since an older one are repeated, with the same result", "step", t.step, "last checkpoint", c.Path)
	default:
		return fmt.Errorf("run %s has a checkpoint of step %d (%s), but the newest state in the output folder %s is of step %d: "+
			"give the folder that has the checkpoint, or start again with another run name", plan.Run, c.Step, c.Path, t.cfg.folder.Address(t.cfg.Out), t.step)
	}
	t.out.writes, t.out.current = rank == 0, true
	t.out.checkpoint = t.out.checkpoint || rank == 0 && t.out.wanted && t.step > 0
	t.log.Info("generation begins", "generation", g.number, "rank", rank, "workers", g.World, "shards", g.Own.Count, "step", t.step)
	if rank == 0 && t.out.lacksBest() && !t.out.recoverBest() {
		t.log.Warn("the output folder lacks the best model so far; the run fails at its end unless a later model is better", "step", t.best.BestAt)
	}
	if err := t.out.beginLog(ctx, g); err != nil {
		return err
	}
	if rank == 0 {
		t.shown.remember()
	}
	t.instruments.generations.Add(ctx, 1)
	return t.train(ctx, g)
}

// train runs the steps that are left, with evaluations and checkpoints between them.
func (t *trainer) train(ctx context.Context, g *generation) error {
	t.generations++
	if g.World != t.world && t.training.Batches.Accelerated {
		shards := *t.cfg.Recipe
		shards.Engine.Precision = "bf16" // only the command knows whether the GPUs have it, and advises on it
		for _, advice := range shards.GPUAdvice(g.World * engine.Devices(t.steps.Replica())) {
			t.log.Warn(advice)
		}
	}
	t.world = g.World
	t.inTraining = g
	t.enter(phase.ReadingData)
	stepper, err := t.method.Start(ctx, t.group(g))
	t.report() // the long work of the start is over
	if err != nil {
		return err
	}
	defer stepper.Close()
	for {
		select {
		case <-t.cfg.Stop: // a goroutine passes this on to ctx, and short steps can outrun it
			<-ctx.Done()
			return ctx.Err()
		default:
		}
		if t.evaluationDue() {
			t.enter(phase.Evaluation)
			evaluate := func(ctx context.Context) error {
				return t.steps.Averaged(t.step, func() error { return t.evaluation(ctx, g) })
			}
			if err := t.instruments.span(ctx, "evaluation", g, t.cfg.Run, t.step, evaluate); err != nil {
				return err
			}
			t.rate.skip(time.Now())
		}
		if t.times.over(&t.state) {
			return t.finish(ctx, g)
		}
		out, err := stepper.Advance(ctx, t.group(g))
		if err != nil {
			return err
		}
		if err := t.afterStep(ctx, g, out); err != nil {
			return err
		}
	}
}
