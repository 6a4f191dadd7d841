package kube

import (
	"context"
	"fmt"
	"io"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// When its token has expired, a credential plugin prints a prompt on kubectl's standard error, and waits until the user has signed in.
// That can happen in any call of kubectl. The prompt is shown while it is valid, and the call gets the time that a person needs.

const (
	// promptDelay distinguishes a prompt from an error: after a prompt kubectl waits, and after an error it ends within this time.
	promptDelay = time.Second
	// signInTimeout is how long a device code of Microsoft Entra ID is valid.
	signInTimeout = 15 * time.Minute
)

var (
	// logLine and ownLine find what kubectl itself writes to its standard error: its log, and its warnings and errors.
	logLine = regexp.MustCompile(`(?m)^[IWEF]\d{4} \d\d:.*\n?`)
	ownLine = regexp.MustCompile(`(?m)^(Warning: |error: |Error from server|Unable to connect).*\n?`)

	promptWords = regexp.MustCompile(`(?i)sign.?in|log.?in|authenticat|authoriz|browser|passw|\b(visit|enter|tap|touch)\b`)
)

type promptsKey struct{}

// prompts is where the prompts of a command's calls go.
type prompts struct {
	out        io.Writer
	unanswered atomic.Bool // the last prompt went unanswered, so the next calls do not wait for a user who may be away
}

// ShowPrompts returns a context in which kubectl's prompts to sign in are written to out, unless ctx shows them already.
func ShowPrompts(ctx context.Context, out io.Writer) context.Context {
	if ctx.Value(promptsKey{}) != nil {
		return ctx
	}
	return context.WithValue(ctx, promptsKey{}, &prompts{out: out})
}

// stderr keeps the standard error of one call of kubectl, and passes a prompt on.
type stderr struct {
	prompts *prompts    // nil if nobody reads prompts
	limit   *time.Timer // ends the call; nil for none

	mu         sync.Mutex
	text       strings.Builder
	shownBytes int         // bytes of text that have been shown
	showTimer  *time.Timer // shows the rest of text
	ended      bool
}

func newStderr(ctx context.Context, limit *time.Timer) *stderr {
	p, _ := ctx.Value(promptsKey{}).(*prompts)
	return &stderr{prompts: p, limit: limit}
}

func (s *stderr) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.prompts != nil && s.showTimer == nil && !s.ended {
		s.showTimer = time.AfterFunc(promptDelay, s.show)
	}
	return s.text.Write(p)
}

// show passes on what has arrived, if that is a prompt or continues one.
func (s *stderr) show() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.showTimer = nil
	text := logLine.ReplaceAllString(s.text.String()[s.shownBytes:], "")
	text = strings.TrimSpace(ownLine.ReplaceAllString(text, ""))
	first := s.shownBytes == 0
	if s.ended || text == "" || first && !promptWords.MatchString(text) {
		return
	}
	if first && s.limit != nil && !s.prompts.unanswered.Load() {
		s.limit.Reset(signInTimeout)
	}
	s.shownBytes = s.text.Len()
	fmt.Fprintln(s.prompts.out, text)
}

// end returns the standard error of a finished call. It omits kubectl's log if there is other text, since the log only repeats the error.
// signedIn says that the call has succeeded with the user's credentials.
func (s *stderr) end(signedIn bool) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ended = true
	if s.showTimer != nil {
		s.showTimer.Stop()
	}
	if s.prompts != nil && (signedIn || s.shownBytes > 0) {
		s.prompts.unanswered.Store(!signedIn)
	}
	if text := strings.TrimSpace(logLine.ReplaceAllString(s.text.String(), "")); text != "" {
		return text
	}
	return strings.TrimSpace(s.text.String())
}
