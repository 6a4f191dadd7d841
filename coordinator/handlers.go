package coordinator

import (
	"errors"
	"time"

	"github.com/metrixml/metrix/coordinator/api"
)

// The handlers of the service each take the encoded request of a client, and return its reply.

// command commits a client's command if admission control accepts it.
func (s *service) command(data []byte) api.Reply {
	cmd, err := api.Decode[Command](data)
	if err != nil {
		return refuse(err)
	}
	if cmd.Op == api.OpExpire {
		return refuse(api.Errorf(api.CodeInvalid, "only the leader ends memberships by expiry: leave instead"))
	}
	if reply, final := s.admission.review(cmd); final { // Admission answers the command itself, and it is not committed.
		return reply
	}
	// A worker that leaves soon after joining makes its host wait before it may join again. That has to be decided while the worker
	// is still a member, and takes effect only if the leave is committed.
	startBackoff := func() {}
	if cmd.Op == api.OpLeave {
		startBackoff = s.admission.prepareBackoff([]api.Lease{{Run: cmd.Run, Worker: cmd.Worker}}, time.Now())
	}
	result, err := s.proposer.propose(cmd)
	if err != nil {
		s.log.Debug("command not committed", "op", cmd.Op, "run", cmd.Run, "error", err)
		return s.consensus.notLeader() // the client retries the command with the same id
	}
	startBackoff()
	return api.Reply{Error: result.Err}
}

// beat renews a worker's lease, and returns the plan if the worker's is out of date.
func (s *service) beat(data []byte) api.Reply {
	b, err := api.Decode[api.Beat](data)
	if err != nil {
		return refuse(err)
	}
	isPlanHeld := s.proposer.held.contains(b.Run) // A plan that the leader holds back (heldplans.go) is not returned.
	lease, isMember, plan, refusal := s.consensus.fsm.lookUpBeat(b, isPlanHeld)
	if isMember {
		s.admission.recordBeat(lease, b, time.Now())
	}
	return api.Reply{Error: refusal, Plan: plan}
}

// query answers from the leader's state.
func (s *service) query(data []byte) api.Reply {
	q, err := api.Decode[api.Query](data)
	if err != nil {
		return refuse(err)
	}
	switch q.What {
	case api.AskStatus:
		return api.Reply{Status: s.status()}
	case api.AskSpec:
		if spec, ok := s.consensus.fsm.spec(q.Run); ok {
			return api.Reply{Spec: spec}
		}
		return refuse(unknownRun(q.Run))
	}
	return refuse(api.Errorf(api.CodeInvalid, "%.40q is not a question: ask for %s or %s", q.What, api.AskSpec, api.AskStatus))
}

// refuse returns a reply that carries err. An error that is no api.Error gets CodeInvalid.
func refuse(err error) api.Reply {
	var refusal *api.Error
	if !errors.As(err, &refusal) {
		refusal = api.Errorf(api.CodeInvalid, "%v", err)
	}
	return api.Reply{Error: refusal}
}
