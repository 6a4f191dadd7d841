package simstore

import (
	"context"
	"errors"
	"net/http"
	"os"
	"sync/atomic"
	"time"

	"github.com/aws/smithy-go"

	"github.com/metrixml/metrix/internal/clock"
	"github.com/metrixml/metrix/internal/storage/bucket"
)

// Verb is a kind of request.
type Verb string

const (
	List     Verb = "LIST"
	Head     Verb = "HEAD"
	Get      Verb = "GET"
	Put      Verb = "PUT"
	Delete   Verb = "DELETE"
	Begin    Verb = "BEGIN" // Begin and the following verbs belong to multipart uploads.
	Part     Verb = "PART"
	Complete Verb = "COMPLETE"
	Abort    Verb = "ABORT"
)

// Request describes one try of a client.
type Request struct {
	Client string // Client is the name of the client that makes the request.
	Verb   Verb
	Name   string // Name is the object's name, or the prefix of a listing.
	Bytes  int64  // Bytes is the number of bytes that are sent or asked for.

	from *Client // from is that client. Client.do fills in both fields.
}

// Changes reports whether the request writes or deletes an object.
func (r Request) Changes() bool { return r.Verb == Put || r.Verb == Complete || r.Verb == Delete }

// Client is the store as one process reaches it. It implements bucket.S3.
type Client struct {
	MayNotDelete bool // MayNotDelete simulates credentials without s3:DeleteObject.

	store  *Store
	name   string
	faults faults // faults has the time at which each of this client's own faults ends. store.mu guards it.
	killed atomic.Bool
}

// Client returns a new client. name identifies it in its requests.
func (s *Store) Client(name string) *Client { return &Client{store: s, name: name} }

func (c *Client) String() string { return c.name }

// Context returns a context with which bucket.Open uses this client.
func (c *Client) Context(ctx context.Context) context.Context { return bucket.WithClient(ctx, c) }

// Fail gives this client a fault from now on, for the duration d. A fault of that kind that lasts longer is not shortened.
func (c *Client) Fail(kind Fault, d time.Duration) {
	c.store.mu.Lock()
	defer c.store.mu.Unlock()
	c.faults.extend(kind, d)
}

// Kill cuts the client off for good, so that what its process does while it unwinds has no effect.
func (c *Client) Kill() { c.killed.Store(true) }

var errKilled = errors.New("the process was killed")

// faultLeft returns how much longer a fault lasts for this client, whether it is its own or one of the whole store.
func (c *Client) faultLeft(kind Fault) time.Duration {
	c.store.mu.Lock()
	defer c.store.mu.Unlock()
	return max(0, time.Until(c.faults[kind]), time.Until(c.store.faults[kind]))
}

// refusal is an error response of the store, in the form that Amazon's client returns.
type refusal struct {
	smithy.GenericAPIError
	status int
}

func (r *refusal) HTTPStatusCode() int { return r.status }

// do makes a request, with retries. effect is what the request does in the store. It runs under the store's lock, and returns the
// HTTP status. It may run in several tries, if their answers are lost.
func (c *Client) do(ctx context.Context, r Request, effect func() int) error {
	r.Client = c.name
	r.from = c
	for attempt := 1; ; attempt++ {
		status, err := c.try(ctx, r, effect)
		if err == nil && status != http.StatusOK {
			err = &refusal{smithy.GenericAPIError{Code: http.StatusText(status)}, status}
		}
		throttled := status == http.StatusTooManyRequests
		retryable := throttled || status == http.StatusServiceUnavailable || errors.Is(err, os.ErrDeadlineExceeded)
		// bucket.Tries is the number of tries that a real client makes. Package bucket repeats a completion itself.
		if !retryable || attempt == bucket.Tries || r.Verb == Complete {
			return err
		}
		// As in Amazon's client, the pause is random, and its bound doubles with each try.
		pause := c.store.upTo(time.Second << attempt) // upTo draws a duration from 0 to its argument.
		if throttled {
			pause = max(pause, time.Second)
		}
		if err := clock.Sleep(ctx, pause); err != nil {
			return err
		}
	}
}

// try makes one attempt at a request, under the faults that last at that moment. Frozen holds the request back, Silent loses
// it, and Unavailable answers 503 without effect. Unanswered lets it take effect, and loses the answer. The status is 0
// if no answer comes.
func (c *Client) try(ctx context.Context, r Request, effect func() int) (status int, err error) {
	s := c.store
	err = clock.Sleep(ctx, c.timeToArrive(r))
	// The fault may be extended during the sleep, so it is checked again.
	for err == nil && c.faultLeft(Frozen) > 0 {
		err = clock.Sleep(ctx, c.faultLeft(Frozen))
	}
	switch {
	case err != nil:
		return 0, err
	case c.killed.Load():
		return 0, errKilled
	case c.faultLeft(Silent) > 0:
		return 0, timeOut(ctx)
	case c.faultLeft(Unavailable) > 0:
		status = http.StatusServiceUnavailable
	default:
		status = s.serve(r, effect)
	}
	// Served is a test's hook, which sees every request that has reached the store, even if its answer is then lost.
	if s.Served != nil {
		s.Served(r, status)
	}
	if c.faultLeft(Unanswered) > 0 {
		return 0, timeOut(ctx)
	}
	// The answer takes half of the average latency. timeToArrive has drawn a time whose mean is the other half.
	return status, clock.Sleep(ctx, s.Latency/2)
}

// timeToArrive draws the time until a request takes effect. It adds a random latency, the transfer of the bytes, the delay that a
// test's hook asks for, and up to 3 s under the fault Slow.
func (c *Client) timeToArrive(r Request) time.Duration {
	s := c.store
	d := s.upTo(s.Latency)
	if s.Bandwidth > 0 {
		d += time.Duration(r.Bytes) * time.Second / time.Duration(s.Bandwidth)
	}
	if s.Delay != nil {
		d += s.Delay(r)
	}
	if c.faultLeft(Slow) > 0 {
		d += s.upTo(3 * time.Second)
	}
	return d
}

// serve runs effect under the store's lock, unless the request exceeds a rate limit. It returns the status.
func (s *Store) serve(r Request, effect func() int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.admits(r) {
		return s.Throttled // This is the status with which the simulated service refuses, 429 or 503.
	}
	return effect()
}

// timeOut waits for as long as a real client waits on a silent connection, and returns that client's error.
func timeOut(ctx context.Context) error {
	if err := clock.Sleep(ctx, bucket.Silence); err != nil {
		return err
	}
	return os.ErrDeadlineExceeded
}
