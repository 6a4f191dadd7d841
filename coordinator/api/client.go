package api

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/nats-io/nats.go"

	"github.com/metrixml/metrix/internal/clock"
	"github.com/metrixml/metrix/run"
)

// Client speaks to a group of coordinators. It finds the leader, repeats a command whose answer was
// lost with the same id, and follows a change of leader, until the context ends: give every call a
// context with a deadline unless it may wait for a leader for ever. A refusal (an *Error) is final
// and returned at once. A Client is safe for concurrent use and owns no goroutine besides those of
// Watch.
type Client struct {
	nc    *nats.Conn
	group string

	mu     sync.Mutex
	leader string // the node that led last, "" if unknown
}

// Dial returns a client of the group that uses nc, which the caller has to close. It sends nothing yet.
func Dial(nc *nats.Conn, group string) *Client { return &Client{nc: nc, group: group} }

// Create creates the run, and also succeeds if the run exists with the same hash. It returns ErrConflict for another hash under
// the same id, and ErrRunOver for a run that is over, unless spec.Resume is set.
func (c *Client) Create(ctx context.Context, spec Spec) error {
	return c.command(ctx, Command{Op: OpCreate, Run: spec.Run, Spec: &spec})
}

// Describe returns the spec that a run was created with, or ErrUnknownRun.
func (c *Client) Describe(ctx context.Context, id run.ID) (Spec, error) {
	reply, err := c.query(ctx, Query{What: AskSpec, Run: id})
	return reply.Spec, err
}

// Join makes the worker a member, ready to train. It is idempotent. Watch must begin within the lease (about a second), or the
// membership ends. Join may return ErrUnknownRun or ErrRunOver.
func (c *Client) Join(ctx context.Context, id run.ID, m Member) error {
	return c.command(ctx, Command{Op: OpJoin, Run: id, Member: &m})
}

// Leave ends a membership at once; a supervisor that saw the worker's process die may call it too.
// Leaving without being a member is no error. The optional reason is shown to users.
func (c *Client) Leave(ctx context.Context, id run.ID, worker, reason string) error {
	return c.command(ctx, Command{Op: OpLeave, Run: id, Worker: worker, Reason: clip(reason)})
}

// Regroup asks for a new generation with the same members, because a collective of generation gen
// failed. If gen is over already, nothing happens. Regroup may return ErrNotMember or ErrRunOver.
func (c *Client) Regroup(ctx context.Context, id run.ID, worker string, gen run.Generation, reason string) error {
	return c.command(ctx, Command{Op: OpRegroup, Run: id, Worker: worker, Generation: gen, Reason: clip(reason)})
}

// Commit records a completely written checkpoint. It returns ErrConflict if a later step has been committed.
func (c *Client) Commit(ctx context.Context, id run.ID, cp Checkpoint) error {
	return c.command(ctx, Command{Op: OpCommit, Run: id, Checkpoint: &cp})
}

// Score records an evaluation; the run keeps the best and the last.
func (c *Client) Score(ctx context.Context, id run.ID, s Score) error {
	return c.command(ctx, Command{Op: OpScore, Run: id, Score: &s})
}

// Finish ends the run successfully at the given step. It is idempotent.
func (c *Client) Finish(ctx context.Context, id run.ID, step run.Step) error {
	return c.command(ctx, Command{Op: OpFinish, Run: id, Step: step})
}

// Fail ends the run with a reason.
func (c *Client) Fail(ctx context.Context, id run.ID, reason string) error {
	return c.command(ctx, Command{Op: OpFail, Run: id, Reason: clip(reason)})
}

// Remove makes the coordinators forget a run, which frees its name. A run that is not over is first failed with the given reason,
// so that its workers end, and Remove returns when they have. The run's files stay. Remove may return ErrUnknownRun.
func (c *Client) Remove(ctx context.Context, id run.ID, reason string) error {
	if err := c.Fail(ctx, id, reason); err != nil && !errors.Is(err, ErrRunOver) {
		return err
	}
	for {
		err := c.command(ctx, Command{Op: OpRemove, Run: id})
		if errors.Is(err, ErrInvalid) { // the command passed this client's validation, so a coordinator does not know it
			return fmt.Errorf("run %s has ended, but is not forgotten, as a coordinator is of an earlier version: replace it first (%w)", id, err)
		}
		// errMembers says that the run's workers have not all left yet, so the command is repeated.
		if !errors.Is(err, errMembers) {
			return err
		}
		if clock.Sleep(ctx, backoffMax) != nil {
			return err
		}
	}
}

// Status returns what the leader knows.
func (c *Client) Status(ctx context.Context) (Status, error) {
	reply, err := c.query(ctx, Query{What: AskStatus})
	return reply.Status, err
}

// AddNode makes the group admit a running node that asks to join, and returns when that node is a member. The other nodes reach it
// at address, host:port. With TLS, AddNode and RemoveNode need a coordinator's certificate.
func (c *Client) AddNode(ctx context.Context, id, address string) error {
	// The request only invites the node, which then has to ask for admission itself. Only the leader's memory has the invitation, so it
	// is repeated until the node is a member.
	for {
		if _, err := c.ask(ctx, "add coordinator "+id, "admit", Admission{Node: id, Address: address}); err != nil {
			return err
		}
		s, err := c.Status(ctx)
		if err == nil && slices.ContainsFunc(s.Nodes, func(n Node) bool { return n.ID == id }) {
			return nil
		}
		if clock.Sleep(ctx, backoffMax) != nil {
			return fmt.Errorf("coordinator %s does not ask to be admitted: check that it runs, with the same --group, NATS server and peers", id)
		}
	}
}

// RemoveNode takes a node out of the group, also one that is lost. The node ends when it learns of it.
func (c *Client) RemoveNode(ctx context.Context, id string) error {
	_, err := c.ask(ctx, "remove coordinator "+id, "admit", Admission{Node: id, Remove: true})
	return err
}

// Publish sends v to the current subscribers of one kind of a run's news. News are what rank 0 publishes for those who watch, such
// as the run's progress (NewsCourse). Publish does not wait for delivery.
func (c *Client) Publish(id run.ID, news string, v any) error {
	b, err := Encode(v)
	if err != nil {
		return err
	}
	return c.nc.Publish(SubjectNews(c.group, id, news), b)
}

// Follow calls see with all news of the group's runs, one after the other, until the returned function is called.
func (c *Client) Follow(see func(news string, data []byte)) (stop func() error, err error) {
	if see == nil {
		return nil, fmt.Errorf("coordinator: follow the runs of group %s: the function see is nil", c.group)
	}
	sub, err := c.nc.Subscribe(SubjectNews(c.group, "*", "*"), func(m *nats.Msg) {
		see(m.Subject[strings.LastIndexByte(m.Subject, '.')+1:], m.Data)
	})
	if err != nil {
		return nil, fmt.Errorf("coordinator: follow the runs of group %s: %w", c.group, err)
	}
	return sub.Unsubscribe, nil
}

// command sends cmd under a new id until a leader answered it.
func (c *Client) command(ctx context.Context, cmd Command) error {
	cmd.ID = rand.Text()
	what := fmt.Sprintf("%s run %s", cmd.Op, cmd.Run)
	if err := cmd.Validate(); err != nil {
		return fmt.Errorf("coordinator: %s: %w", what, err)
	}
	_, err := c.ask(ctx, what, "command", cmd)
	return err
}

func (c *Client) query(ctx context.Context, q Query) (Reply, error) {
	what := q.What
	if q.Run != "" {
		what += " of run " + string(q.Run)
	}
	return c.ask(ctx, what, "query", q)
}

// clip cuts a reason to what a command may carry.
func clip(reason string) string {
	reason = strings.ToValidUTF8(reason, "?")
	if len(reason) <= MaxReason {
		return reason
	}
	return strings.ToValidUTF8(reason[:MaxReason-3], "") + "..."
}
