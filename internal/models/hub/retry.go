package hub

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strconv"
	"time"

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
	wait   time.Duration // that the server asks for; negative if it does not
}

func (e *busy) Is(target error) bool { return target == ErrAway }

// untilReset finds the seconds in the header RateLimit, such as "resolvers";r=0;t=55.
var untilReset = regexp.MustCompile(`;\s*r=0;\s*t=(\d+)`)

// overloaded returns the error of an answer that is a busy, or nil.
func (c *Client) overloaded(answer *http.Response, file string) error {
	if answer.StatusCode < 500 && answer.StatusCode != http.StatusTooManyRequests {
		return nil
	}
	e := &busy{fmt.Errorf("%s of %s is not on this machine, and %s answers %s; try again later", file, c.name, c.endpoint, answer.Status), answer.Status, -1}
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
	for try := 0; ; try++ {
		err := do()
		var b *busy
		if !errors.As(err, &b) || try == retries || b.wait > longestWait {
			return err
		}
		wait := b.wait
		if wait < 0 {
			wait = c.backoff << try
		}
		if c.progress != nil {
			c.progress.Note(fmt.Sprintf("%s answers %s; trying again in %v.", c.endpoint, b.status, wait))
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(wait):
		}
	}
}
