package kube

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"sync"
	"time"

	"github.com/metrixml/metrix/internal/clock"
	"github.com/metrixml/metrix/internal/message/event"
)

// A Temporary is an idle pod that sees the cluster's volumes. In an exchange, kubectl exec starts metrix in that pod, which reads a
// Question as JSON from its input, and writes a reply. Ask repeats the exchange if the connection breaks. The pod's side is
// Serve (inpod.go).

const (
	// silenceTimeout limits the time without any data from a pod. After a laptop has slept, its connections are dead without an error.
	silenceTimeout = time.Minute
	// linkTries limits the consecutive attempts of an exchange without progress. With the pauses, they outlast an outage of two minutes.
	linkTries = 9
	// podTries takes the place of linkTries if the pod was reached and has failed, or if the user may not exec into it.
	podTries = 3
	// mostPauseIntervals limits the pause between two attempts. The pause is counted in intervals between two polls of the cluster, and
	// doubles from one.
	mostPauseIntervals = 30
)

// errSilent is the cause with which the watchdog ends an exchange.
var errSilent = fmt.Errorf("nothing has arrived for %v", silenceTimeout)

// permanentError is an error that a retry would only repeat.
type permanentError struct{ error }

func (f permanentError) Unwrap() error { return f.error }

// Ask sends a question to the pod, with retries, and returns the answer. If the pod reports an error, the answer is returned
// with it, since its Text may have notes for the user.
func (t *Temporary) Ask(ctx context.Context, q Question) (a Answer, err error) {
	err = t.withRetries(ctx, func() (bool, error) {
		a, err = t.askOnce(ctx, q, nil)
		return false, err // A question has no partial progress.
	})
	return a, err
}

// askOnce sends a question without retries. body, if not nil, writes what follows the question. An error that the pod reports is
// permanent.
func (t *Temporary) askOnce(ctx context.Context, q Question, body func(io.Writer) error) (a Answer, err error) {
	err = t.exchange(ctx, q, body, func(r io.Reader) error { return json.NewDecoder(r).Decode(&a) })
	if err == nil && a.Error != "" {
		err = permanentError{errors.New(event.Parse(a.Error).Text)} // Parse separates the text from an event's code.
	}
	return a, err
}

// withRetries repeats an attempt until it succeeds, fails with a permanentError, or has failed too often in a row. An attempt that
// has advanced, such as by copying some pieces, resets that count and is repeated at once. A lost pod is replaced.
func (t *Temporary) withRetries(ctx context.Context, attempt func() (advanced bool, err error)) error {
	for tries := 1; ; tries++ {
		advanced, err := attempt()
		if err == nil || errors.As(err, new(permanentError)) {
			return err
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		switch {
		case advanced:
			tries = 0
		case tries >= podTries && commandFailed(err):
			return fmt.Errorf("the temporary pod has failed; it needs an image of this version of metrix, and enough --memory: %w", err)
		case tries >= podTries && isForbidden(err):
			return fmt.Errorf("metrix needs the right to exec into pods, which the role edit has: %w", err)
		case tries >= linkTries:
			return fmt.Errorf("the connection to the cluster has failed %d times in a row (%w); repeat the command to continue", tries, err)
		default:
			t.job.Events.Infof("The temporary pod does not answer; trying again.")
			pause := t.job.pollInterval() * time.Duration(min(1<<(tries-1), mostPauseIntervals))
			if err := clock.Sleep(ctx, pause); err != nil {
				return err
			}
		}
		if err := t.revive(ctx); err != nil { // This starts the pod again if it is known to be gone.
			return err
		}
	}
}

// exchange runs Serve in the pod, and sends it q, followed by what body writes; body may be nil. read consumes the reply. exchange
// closes the pod's input only after that, since Serve then ends, and Kubernetes drops the output that is still on its way. It ends
// kubectl if the pod is silent.
func (t *Temporary) exchange(ctx context.Context, q Question, body func(io.Writer) error, read func(io.Reader) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	// afterFunc is time.AfterFunc, except in tests. Every read and write restarts the watchdog.
	watchdog := t.afterFunc(silenceTimeout, func() { cancel(errSilent) })
	defer watchdog.Stop()
	// command prepares kubectl, and extends the watchdog while the user signs in. explain words an error of kubectl for people.
	// "worker" is the name of the container.
	cmd, explain := command(ctx, watchdog, t.job.Namespace, "exec", "-i", t.name, "-c", "worker", "--", "metrix", "job", "--in-pod", "-")
	toPod, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	fromPod, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return permanentError{explain(err)}
	}
	stopClosing := context.AfterFunc(ctx, func() { _ = fromPod.Close() }) // a child of kubectl may keep the pipe open
	defer stopClosing()
	alive := func() { watchdog.Reset(silenceTimeout) }

	var writer sync.WaitGroup
	// An error of the connection is worth a retry. Any other error, in writing here or in reading below, is permanent.
	writer.Go(func() {
		request := &watched{pipe: toPod, reportAlive: alive}
		err := json.NewEncoder(request).Encode(q)
		if err == nil && body != nil {
			err = body(request)
		}
		if err != nil && !request.broken {
			cancel(permanentError{err})
		}
	})
	reply := &watched{source: fromPod, reportAlive: alive}
	err = read(reply)
	if err != nil && !reply.broken {
		cancel(permanentError{unreadableReply(err)})
	}
	_ = toPod.Close() // this also ends the writer goroutine
	writer.Wait()
	exitErr := explain(cmd.Wait())
	if err == nil { // the reply is complete, however kubectl has ended
		return nil
	}
	// The cause is a permanent error from above, errSilent, or that of the caller's context. It says more than the exit of kubectl.
	return cmp.Or(context.Cause(ctx), exitErr, errors.New("the reply has ended early"))
}

// unreadableReply explains an error in reading a reply, unless the error comes from this machine's disk.
func unreadableReply(err error) error {
	if errors.As(err, new(*fs.PathError)) {
		return err
	}
	return fmt.Errorf("the reply of the temporary pod cannot be read; it needs an image of this version of metrix: %w", err)
}

// watched is one direction of the connection to a pod: either pipe is set, for writing, or source, for reading.
type watched struct {
	pipe        io.Writer
	source      io.Reader
	reportAlive func() // is called after every read or write
	broken      bool   // the connection itself has failed, and not the code that uses it
}

func (w *watched) Write(p []byte) (int, error) { return w.note(w.pipe.Write(p)) }

func (w *watched) Read(p []byte) (int, error) { return w.note(w.source.Read(p)) }

// note records the outcome of a read or a write, and passes it on.
func (w *watched) note(n int, err error) (int, error) {
	w.broken = w.broken || err != nil
	w.reportAlive()
	return n, err
}
