package hub

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strconv"
	"time"

	"github.com/cenkalti/backoff/v7"

	"github.com/metrixml/metrix/internal/message/event"
)

const (
	retries     = 4
	longestWait = 5 * time.Minute // the window of Hugging Face's rate limits
)

// busy is the error of an answer after which a request is worth repeating: 429 or 5xx. It is an ErrAway.
type busy struct {
	error
	status string
	wait   time.Duration // the wait that the server asks for; negative if it asks for none
}

func (e *busy) Is(target error) bool { return target == ErrAway }

// Unwrap tells backoff.Retry how long the server asks to wait.
func (e *busy) Unwrap() error {
	if e.wait < 0 {
		return nil
	}
	return backoff.RetryAfter(e.wait, nil)
}

// untilReset finds the seconds in the header RateLimit, such as "resolvers";r=0;t=55.
var untilReset = regexp.MustCompile(`;\s*r=0;\s*t=(\d+)`)

// overloaded returns a *busy error for an answer with the status 429 or 5xx, and otherwise nil.
func (c *Client) overloaded(answer *http.Response, file string) error {
	if answer.StatusCode < 500 && answer.StatusCode != http.StatusTooManyRequests {
		return nil
	}
	e := &busy{
		error:  fmt.Errorf("%s of %s is not on this machine, and %s answers %s; try again later", file, c.name, c.endpoint, answer.Status),
		status: answer.Status,
		wait:   -1,
	}
	after := answer.Header.Get("Retry-After")
	if m := untilReset.FindStringSubmatch(answer.Header.Get("RateLimit")); m != nil && after == "" {
		after = m[1]
	}
	if n, err := strconv.ParseUint(after, 10, 32); err == nil {
		e.wait = time.Duration(n) * time.Second
	}
	return event.ModelUnreachable.MarkAbout(c.name.String(), e)
}

// retry calls do again while the server is busy, after the time that it asks for or with exponential backoff.
func (c *Client) retry(ctx context.Context, do func() error) error {
	attempt := func() (struct{}, error) {
		err := do()
		var b *busy
		// Success, any other error and too long a wait end the attempts. Permanent returns nil for nil.
		if !errors.As(err, &b) || b.wait > longestWait {
			return struct{}{}, backoff.Permanent(err)
		}
		return struct{}{}, err
	}
	announce := func(err error, wait time.Duration) {
		var b *busy
		if c.progress != nil && errors.As(err, &b) {
			c.progress.Note(fmt.Sprintf("%s answers %s; trying again in %v.", c.endpoint, b.status, wait))
		}
	}
	doubling := &backoff.ExponentialBackOff{InitialInterval: c.backoff, Multiplier: 2, MaxInterval: longestWait}
	_, err := backoff.Retry(ctx, attempt,
		backoff.WithBackOff(doubling), backoff.WithMaxTries(1+retries), backoff.WithMaxElapsedTime(0), backoff.WithNotify(announce))
	return backoff.LastError(err)
}
