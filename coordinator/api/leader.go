package api

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/metrixml/metrix/internal/clock"
)

// This file has the way in which a Client finds the leader, caches its id, and repeats a request until the leader answers.
// A refusal is an *Error with which the leader has answered. It is final, whereas most other errors are worth another attempt.

const (
	findWindow      = 250 * time.Millisecond // how long the first node may take to say whether it leads
	findGrace       = 30 * time.Millisecond  // how long the other nodes may take after the first answer
	attemptTimeout  = 500 * time.Millisecond // how long a leader may take to answer before it is asked again
	lateAnswerLimit = 30 * time.Second       // how long the answer to an earlier attempt still counts
	backoffMin      = 10 * time.Millisecond  // the first pause between attempts; it doubles up to backoffMax
	backoffMax      = 100 * time.Millisecond
	joinWaitPause   = time.Second // pause between the requests of a worker that has to wait before it may join
	nodesToName     = 9           // how many nodes an error lists
)

var errNoConnection = errors.New("coordinator: the NATS connection is nil; open one with nats.Connect")

// ask sends a message to the leader's subject of the given kind, such as "command", and retries until the leader answers or ctx
// ends. A command carries its own id, so a retry is harmless. what describes the request in errors.
func (c *Client) ask(ctx context.Context, what string, kind string, message any) (Reply, error) {
	if c.nc == nil {
		return Reply{}, errNoConnection
	}
	if !ValidToken(c.group) {
		return Reply{}, fmt.Errorf("coordinator: %s: %.80q cannot name a group: use 1 to 64 letters, digits, '-' or '_'", what, c.group)
	}
	payload, err := Encode(message)
	if err != nil {
		return Reply{}, err
	}
	q := &question{client: c, kind: kind, payload: payload, decided: make(chan outcome, 1)}
	// Deferred calls run in reverse, so the attempts that are still running are cancelled before this waits for them.
	defer q.attempts.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var lastErr error
	for pause := backoffMin; ; pause = min(2*pause, backoffMax) {
		reply, err := q.startAndAwait(ctx)
		var refusal *Error
		switch {
		case err == nil:
			return reply, nil
		case errors.As(err, &refusal), isFinal(err):
			return Reply{}, fmt.Errorf("coordinator: %s: %w", what, err)
		}
		if ctx.Err() == nil || lastErr == nil { // an attempt cut short by ctx says less than the one before
			lastErr = err
		}
		wait := pause
		if reply.Wait { // The leader has told a worker to join later. Such a reply comes together with an error.
			wait = joinWaitPause
		}
		if clock.Sleep(ctx, wait) != nil {
			return Reply{}, fmt.Errorf("coordinator: %s: gave up: %w; the last attempt: %v", what, ctx.Err(), lastErr)
		}
	}
}

// question has the attempts of one call of ask. They overlap, because a leader with a slow disk may answer none of them in time.
type question struct {
	client   *Client
	kind     string         // kind is the last element of the NATS subject, such as "command".
	payload  []byte         // payload is the encoded message, which is the same in every attempt.
	attempts sync.WaitGroup // attempts counts the goroutines that still wait for an answer.
	decided  chan outcome   // decided has the first success or refusal of any attempt.
}

// outcome is the result of one attempt.
type outcome struct {
	reply Reply
	err   error
}

// startAndAwait starts one attempt, and waits for it for attemptTimeout. Unlike Client.askOnce, it leaves a slow attempt running,
// and returns the late answer to an earlier attempt if one has come. Only the goroutine of ask calls it.
func (q *question) startAndAwait(ctx context.Context) (Reply, error) {
	if len(q.decided) > 0 { // This goroutine alone receives from decided, so the next line cannot block.
		o := <-q.decided
		return o.reply, o.err
	}
	node, err := q.client.find(ctx)
	if err != nil {
		return Reply{}, err
	}
	// A success or a refusal decides the whole question, even if it comes late. Any other failure concerns only this attempt.
	failed := make(chan outcome, 1)
	q.attempts.Go(func() {
		reply, err := q.client.request(ctx, node, q.kind, q.payload, lateAnswerLimit)
		isRefusal := errors.As(err, new(*Error))
		results := failed
		if err == nil || isRefusal {
			results = q.decided
		}
		select {
		case results <- outcome{reply, err}:
		default: // Another attempt has already decided the question.
		}
	})
	var o outcome
	select {
	case o = <-q.decided:
	case o = <-failed:
	case <-time.After(attemptTimeout):
		// The node is slow or gone. Forgetting it as the leader makes the next attempt look for the leader again.
		q.client.replaceLeader(node, "")
		o.err = errRetry(node, context.DeadlineExceeded)
	}
	return o.reply, o.err
}

// isFinal reports whether trying again over the same connection is useless.
func isFinal(err error) bool {
	return errors.Is(err, nats.ErrConnectionClosed) || errors.Is(err, nats.ErrInvalidConnection) ||
		errors.Is(err, nats.ErrMaxPayload) || errors.Is(err, nats.ErrConnectionDraining)
}

// errRetry wraps what went wrong in an attempt that is worth repeating.
func errRetry(node string, err error) error { return fmt.Errorf("ask coordinator %s: %w", node, err) }

// askOnce asks the leader once, looking for it first if it is not known. A refusal is an *Error. Beats use it (watch.go), since
// the next beat takes the place of a retry.
func (c *Client) askOnce(ctx context.Context, kind string, payload []byte) (Reply, error) {
	node, err := c.find(ctx)
	if err != nil {
		return Reply{}, err
	}
	return c.request(ctx, node, kind, payload, attemptTimeout)
}

// request sends one request to a node. The node is no longer cached as the leader unless it answers as the leader within limit.
func (c *Client) request(ctx context.Context, node, kind string, payload []byte, limit time.Duration) (Reply, error) {
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	msg, err := c.nc.RequestWithContext(limited, Subject(c.group, node, kind), payload)
	if err != nil {
		c.replaceLeader(node, "")
		return Reply{}, errRetry(node, err)
	}
	reply, err := Decode[Reply](msg.Data)
	if err != nil {
		c.replaceLeader(node, "")
		// The error of Decode is an *Error, which would count as a final refusal. Only its text is kept, so that the caller retries.
		return Reply{}, errRetry(node, errors.New(err.Error()))
	}
	if reply.Error == nil {
		return reply, nil
	}
	if reply.Error.Code == CodeNotLeader {
		// The code also comes with Wait, from a node that does lead and only asks the worker to come again later. That node stays cached.
		if !reply.Wait {
			c.replaceLeader(node, reply.Leader) // reply.Leader is the node that may lead instead, or "".
		}
		return reply, errRetry(node, errors.New(reply.Error.Message))
	}
	return reply, reply.Error
}

// replaceLeader makes successor the cached leader, provided that the cache still has former. Otherwise a concurrent call has
// already replaced it. "" stands for an unknown leader. The leader also becomes unknown if successor is no valid id, or equals former.
func (c *Client) replaceLeader(former, successor string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.leader != former {
		return
	}
	c.leader = ""
	if successor != former && ValidToken(successor) {
		c.leader = successor
	}
}

// find returns the cached leader, or asks all nodes and takes the one that says it leads.
func (c *Client) find(ctx context.Context) (string, error) {
	c.mu.Lock()
	node := c.leader
	c.mu.Unlock()
	if node != "" {
		return node, nil
	}
	searchCtx, cancel := context.WithTimeout(ctx, findWindow)
	defer cancel()
	var responders, faults []string
	err := Greet(searchCtx, c.nc, c.group, func(hello Hello) bool {
		if hello.Leading {
			node = hello.ID
			return false // No further answer is needed.
		}
		if len(responders) == 0 { // The first answer shortens the wait for the others.
			time.AfterFunc(findGrace, cancel)
		}
		responders = append(responders, hello.ID)
		if hello.Fault != "" { // The node reports a problem with its disk or its certificate.
			faults = append(faults, hello.ID+" says that "+hello.Fault)
		}
		return true
	})
	if err != nil {
		return "", fmt.Errorf("look for the leader of group %s: %w", c.group, err)
	}
	if node == "" {
		return "", c.noLeaderError(responders, faults)
	}
	c.replaceLeader("", node)
	return node, nil
}

// Greet asks all nodes of a group who they are, and calls heard with each answer until ctx ends or heard returns false.
func Greet(ctx context.Context, nc *nats.Conn, group string, heard func(Hello) bool) error {
	if nc == nil {
		return errNoConnection
	}
	if heard == nil {
		return errors.New("coordinator: greet: the function heard is nil")
	}
	inbox := nc.NewInbox()
	answers := make(chan *nats.Msg, 64) // SubscribeSync would allocate room for 64 thousand messages
	sub, err := nc.ChanSubscribe(inbox, answers)
	if err != nil {
		return err
	}
	defer sub.Unsubscribe() //nolint:errcheck // fails only on a closed connection
	if err := nc.PublishRequest(SubjectFind(group), inbox, nil); err != nil {
		return err
	}
	for {
		select {
		case <-ctx.Done():
			return nil // a timeout is no error: nodes that have not answered are left out
		case m := <-answers:
			hello, err := Decode[Hello](m.Data)
			if err != nil || !ValidToken(hello.ID) {
				continue // This also skips the "no responders" message of NATS, since a node may still subscribe in time.
			}
			if wantsMore := heard(hello); !wantsMore {
				return nil
			}
		}
	}
}

// noLeaderError returns the error for a search that found no leader. responders has the nodes that answered, and faults what
// they reported.
func (c *Client) noLeaderError(responders, faults []string) error {
	if len(responders) == 0 {
		return fmt.Errorf("no coordinator of group %s answers on %s: check that one runs there with the same group", c.group, strings.Join(c.nc.Servers(), ", "))
	}
	if len(faults) > 0 {
		return fmt.Errorf("no coordinator of group %s leads: %s; %d coordinator(s) answer, and a majority must run",
			c.group, strings.Join(faults[:min(len(faults), nodesToName)], "; "), len(responders))
	}
	return fmt.Errorf("coordinators %s of group %s answer, but none leads: a majority must run and reach each other",
		strings.Join(responders[:min(len(responders), nodesToName)], ", "), c.group)
}
