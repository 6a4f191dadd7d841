package coordinator

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/nats-io/nats.go"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/clock"
)

const (
	maxConcurrentRequests = 64          // commands and queries answered at once
	drainPatience         = time.Second // how long the NATS server may take to confirm that it sends no more
)

// service is the node's API on NATS. It dispatches requests to their handlers (handlers.go) if this node leads, and redirects
// them to the leader otherwise. The last word of a subject names one of six kinds of message:
//
//   - find asks every node who it is and whether it leads.
//   - beat is the heartbeat of a worker, which renews its lease.
//   - command changes the replicated state, and query reads it.
//   - admit adds or removes a node.
//   - echo is a message from this node to itself, which shows that NATS still delivers.
type service struct {
	cfg        Config
	log        hclog.Logger
	life       *lifecycle  // its ctx ends with the node, which then waits for the goroutines of life.running
	consensus  *consensus  // says whether this node leads
	membership *membership // answers find
	proposer   *proposer   // commits commands; used by the handlers
	admission  *admission  // tracks the workers' leases; used by the handlers

	inbox              chan *nats.Msg // find, echo and beat: answered from memory
	commandsAndQueries chan *nats.Msg // command and query: may wait for a commit
	nodeChanges        chan *nats.Msg // admit: read by the loop in leadership.go, which also empties it at the end
	subs               []*nats.Subscription
	// lastEcho is when an echo last returned from NATS. The node sets it at its start, so it is never nil. The leader judges the leases
	// at this time, so that a worker does not lose its lease for beats that this node has not received or handled.
	lastEcho atomic.Pointer[time.Time]
}

// start subscribes to the node's subjects. Discovery requests (find) and beats have their own goroutine, which never blocks.
// Commands and queries are answered concurrently, so that a request that waits for a commit delays no other.
func (s *service) start() error {
	group, id := s.cfg.Group, s.cfg.ID
	for subject, channel := range map[string]chan *nats.Msg{
		api.SubjectFind(group):            s.inbox,
		api.Subject(group, id, "echo"):    s.inbox, // queued behind the beats that arrived earlier
		api.Subject(group, id, "beat"):    s.inbox,
		api.Subject(group, id, "admit"):   s.nodeChanges,
		api.Subject(group, id, "command"): s.commandsAndQueries,
		api.Subject(group, id, "query"):   s.commandsAndQueries,
	} {
		sub, err := s.cfg.NATS.ChanSubscribe(subject, channel)
		if err != nil {
			return fmt.Errorf("coordinator %s: subscribe to %s: %w", id, subject, err)
		}
		s.subs = append(s.subs, sub)
	}
	s.life.running.Go(s.serveInbox)
	s.life.running.Go(s.serveWork)
	s.life.running.Go(s.sendEchoes)
	return nil
}

// stop ends the subscriptions. When it returns, every message that the server still had for
// this node is in its channels, so that none is left without an answer.
func (s *service) stop() error {
	var errs []error
	for _, sub := range s.subs {
		err := sub.Drain()
		alreadyEnded := errors.Is(err, nats.ErrConnectionClosed) || errors.Is(err, nats.ErrBadSubscription)
		if err != nil && !alreadyEnded {
			errs = append(errs, err)
		}
	}
	// Drain does not wait. The flush is a round trip to the server, whose answer follows the last messages.
	if s.cfg.NATS.IsConnected() && len(s.subs) > 0 {
		if err := s.cfg.NATS.FlushTimeout(drainPatience); err != nil {
			s.log.Debug("last messages not fetched; their senders will ask again", "error", err)
		}
	}
	return errors.Join(errs...)
}

// serveInbox handles echoes, discovery requests and beats in the order of their arrival, until the node ends.
func (s *service) serveInbox() {
	for {
		select {
		case <-s.life.ctx.Done():
			s.redirectQueued(s.inbox)
			return
		case m := <-s.inbox:
			switch m.Subject {
			case api.Subject(s.cfg.Group, s.cfg.ID, "echo"):
				now := time.Now()
				s.lastEcho.Store(&now)
			case api.SubjectFind(s.cfg.Group):
				s.respond(m, s.membership.hello())
			default: // Beats are the only other messages in the inbox.
				s.answerIfLeading(m, s.beat)
			}
		}
	}
}

// serveWork answers each command or query on a goroutine of its own. It takes a slot before it takes a message, so that at most
// maxConcurrentRequests are in progress and the others stay in the channel.
func (s *service) serveWork() {
	slots := make(chan struct{}, maxConcurrentRequests)
	for {
		select {
		case <-s.life.ctx.Done():
			s.redirectQueued(s.commandsAndQueries)
			return
		case slots <- struct{}{}:
		}
		select {
		case <-s.life.ctx.Done():
			s.redirectQueued(s.commandsAndQueries)
			return
		case m := <-s.commandsAndQueries:
			s.life.running.Go(func() {
				defer func() { <-slots }()
				if m.Subject == api.Subject(s.cfg.Group, s.cfg.ID, "command") {
					s.answerIfLeading(m, s.command)
				} else {
					s.answerIfLeading(m, s.query)
				}
			})
		}
	}
}

// redirectQueued redirects the requests that are still queued when the node ends. Discovery requests get no answer.
func (s *service) redirectQueued(messages chan *nats.Msg) {
	for {
		select {
		case m := <-messages:
			if m.Subject != api.SubjectFind(s.cfg.Group) {
				s.respond(m, s.consensus.notLeader())
			}
		default:
			return
		}
	}
}

// answerIfLeading answers a message if this node leads, and redirects its sender otherwise.
func (s *service) answerIfLeading(m *nats.Msg, answer func(data []byte) api.Reply) {
	if s.consensus.leading() {
		s.respond(m, answer(m.Data))
	} else {
		s.respond(m, s.consensus.notLeader())
	}
}

// respond answers a message with v, an api.Reply or an api.Hello. If the answer cannot be sent, the client times out and retries.
func (s *service) respond(m *nats.Msg, v any) {
	payload, err := api.Encode(v)
	if err != nil {
		// refuse wraps the error in a reply, so that the client learns why it gets no answer.
		payload, _ = api.Encode(refuse(api.Errorf(api.CodeInvalid, "the answer cannot be sent: %v", err)))
	}
	if err := m.Respond(payload); err != nil {
		s.log.Debug("answer not sent", "subject", m.Subject, "error", err)
	}
}

// sendEchoes sends an echo as often as the leader checks the leases, until the node ends. It waits for no commit, so a slow disk
// does not look like a broken connection.
func (s *service) sendEchoes() {
	for {
		_ = s.cfg.NATS.Publish(api.Subject(s.cfg.Group, s.cfg.ID, "echo"), nil) // an error shows as a missing echo
		if clock.Sleep(s.life.ctx, leaseCheck) != nil {
			return
		}
	}
}

// echoLost reports whether no echo has returned for the length of a lease.
func (s *service) echoLost(now time.Time) bool { return now.Sub(*s.lastEcho.Load()) > s.cfg.Lease }
