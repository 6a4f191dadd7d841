package coordinator

import (
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/run"
)

// enqueuePatience is how long a busy raft may take to accept a proposal.
const enqueuePatience = 2 * time.Second

// proposer commits commands on the leader and publishes the plans that result.
type proposer struct {
	cfg       Config
	log       hclog.Logger
	consensus *consensus

	held    heldPlans
	metrics instruments
}

// propose commits a command and publishes the plans that it changed. Plans caused by joins and leaves may be held back and merged
// (heldplans.go). After an error it is unknown whether another leader will commit the command.
func (p *proposer) propose(cmd Command) (Result, error) {
	start := time.Now()
	cmd.At, cmd.Version = start.UnixMilli(), cmd.Op.Version()
	entry, err := api.Encode(cmd)
	if err != nil {
		return Result{}, err
	}
	future := p.consensus.raft.Apply(entry, enqueuePatience)
	if err := future.Error(); err != nil {
		return Result{}, fmt.Errorf("coordinator %s: commit %s: %w", p.cfg.ID, cmd.Op, err)
	}
	result, ok := future.Response().(Result)
	if !ok {
		return Result{}, errors.New("coordinator: a log entry was applied without a result")
	}
	p.metrics.committed(cmd, result, time.Since(start))
	for _, id := range result.Changed {
		// Joined says that the plan only adds a member. A plan after a leave waits only if the run's last plan is very recent.
		if result.Joined {
			p.held.hold(id, start)
			continue
		}
		if cmd.Op == api.OpLeave {
			isHeld := p.held.holdLeave(id, time.Now())
			if isHeld {
				continue
			}
		}
		p.publish(id)
	}
	return result, nil
}

// publish sends a run's plan to its subscribers. A worker that misses it gets it in the reply to its next beat.
func (p *proposer) publish(id run.ID) {
	p.held.release(id)
	plan, ok := p.consensus.fsm.plan(id)
	if !ok {
		return
	}
	p.held.published(id, len(plan.Members), time.Now())
	p.log.Info(fmt.Sprintf("run %s is %s: %s", id, plan.Phase, plan.Reason), "generation", plan.Generation, "workers", plan.World(), "members", len(plan.Members))
	payload, err := api.Encode(plan)
	if err == nil {
		err = p.cfg.NATS.Publish(api.SubjectPlan(p.cfg.Group, id), payload)
	}
	if err != nil {
		p.log.Warn("the plan could not be pushed; workers learn of it from their heartbeat replies", "run", id, "error", err)
	}
}
