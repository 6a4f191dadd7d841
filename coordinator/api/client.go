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
//
// A command changes the replicated state, and a query only reads it. Both go through ask (leader.go), which does the retries.
type Client struct {
	nc    *nats.Conn
	group string // the name of the group, which is part of all its NATS subjects

	mu     sync.Mutex // guards leader
	leader string     // the node that led last, "" if unknown
}

// Dial returns a client of the group that uses nc, which the caller has to close. It sends nothing yet.
func Dial(nc *nats.Conn, group string) *Client { return &Client{nc: nc, group: group} }

// Create creates the run, and also succeeds if the run exists with the same spec.Hash, which identifies its recipe. It returns
// ErrConflict for another hash under the same id, and ErrRunOver for a run that is over, unless spec.Resume is set.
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
		// The command has passed this client's validation, so ErrInvalid means that a coordinator is too old to know it.
		if errors.Is(err, ErrInvalid) {
			return fmt.Errorf("run %s has ended, but is not forgotten, as a coordinator is of an earlier version: replace it first (%w)", id, err)
		}
		// errMembers says that the run's workers have not all left yet, so the command is repeated after backoffMax, the longest pause
		// between retries. Sleep fails only if ctx ends.
		if !errors.Is(err, errMembers) {
			return err
		}
		if clock.Sleep(ctx, backoffMax) != nil {
			return err
		}
	}
}

// Status returns the leader's view of the group's nodes and runs.
func (c *Client) Status(ctx context.Context) (Status, error) {
	reply, err := c.query(ctx, Query{What: AskStatus})
	return reply.Status, err
}

// AddNode makes the group admit a running node that asks to join, and returns when that node is a member. The other nodes reach it
// at address, host:port. With TLS, AddNode and RemoveNode need a coordinator's certificate.
func (c *Client) AddNode(ctx context.Context, id, address string) error {
	// The request only invites the node, which then has to ask for admission itself. The invitation is not replicated, and is lost if the
	// leader changes. So it is repeated until the node is a member.
	for {
		// The first text describes the request in errors, and "admit" is the kind of request, which selects its NATS subject.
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

// Publish sends v as news of a run to those who call Follow. News are what rank 0 publishes for dashboards and the like, and kind says
// which, such as the run's progress (NewsCourse). They bypass the coordinators and are not stored. Publish does not wait for delivery.
func (c *Client) Publish(id run.ID, kind string, v any) error {
	encoded, err := Encode(v)
	if err != nil {
		return err
	}
	return c.nc.Publish(SubjectNews(c.group, id, kind), encoded)
}

// Follow calls see with all news of the group's runs, one after the other, until the returned function is called. see gets
// the kind of news, and the value that Publish has encoded.
func (c *Client) Follow(see func(kind string, data []byte)) (stop func() error, err error) {
	if see == nil {
		return nil, fmt.Errorf("coordinator: follow the runs of group %s: the function see is nil", c.group)
	}
	// The wildcards stand for any run and any kind. The kind is the last word of a message's subject.
	sub, err := c.nc.Subscribe(SubjectNews(c.group, "*", "*"), func(m *nats.Msg) {
		see(m.Subject[strings.LastIndexByte(m.Subject, '.')+1:], m.Data)
	})
	if err != nil {
		return nil, fmt.Errorf("coordinator: follow the runs of group %s: %w", c.group, err)
	}
	return sub.Unsubscribe, nil
}

// command gives cmd a new id, and sends it until a leader has answered. All retries have that id, so it takes effect only once.
func (c *Client) command(ctx context.Context, cmd Command) error {
	cmd.ID = rand.Text()
	what := fmt.Sprintf("%s run %s", cmd.Op, cmd.Run)
	if err := cmd.Validate(); err != nil {
		return fmt.Errorf("coordinator: %s: %w", what, err)
	}
	_, err := c.ask(ctx, what, "command", cmd)
	return err
}

// query sends q until a leader has answered. q.What selects the field of the Reply that has the answer.
func (c *Client) query(ctx context.Context, q Query) (Reply, error) {
	what := q.What
	if q.Run != "" {
		what += " of run " + string(q.Run)
	}
	return c.ask(ctx, what, "query", q)
}

// clip makes a reason valid UTF-8 of at most MaxReason bytes, as a command requires. A character that the cut divides is dropped.
func clip(reason string) string {
	reason = strings.ToValidUTF8(reason, "?")
	if len(reason) <= MaxReason {
		return reason
	}
	return strings.ToValidUTF8(reason[:MaxReason-3], "") + "..."
}
