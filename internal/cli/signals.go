package cli

import (
	"context"
	"errors"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/storage/dircache"
)

// duplicateWindow is the time after a SIGTERM in which another SIGTERM counts as the same request. timeout(1) signals its
// child, and then the child's process group.
const duplicateWindow = time.Second

// stopRequests interprets the signals of a process. The first SIGINT, SIGTERM or SIGHUP asks the process to stop and to save
// its work. It aborts without saving only if a person or a script insists with another signal.
type stopRequests struct {
	// relayed says that SIGTERM may arrive more than once: Slurm repeats it, and sends it to supervised processes as well.
	relayed bool
	askedAt time.Time // time of the first SIGINT or SIGTERM
}

// insists reports whether a signal asks to stop at once. A hang-up does not count: a terminal that is closed may send it twice, and
// systemd sends it together with SIGTERM.
func (r *stopRequests) insists(s os.Signal, now time.Time) bool {
	switch {
	case s == syscall.SIGHUP:
		return false
	case r.askedAt.IsZero():
		r.askedAt = now
		return false
	}
	// After the first request, Ctrl-C always insists. SIGTERM insists only if it cannot be a repetition of that request.
	mayBeRepetition := r.relayed || now.Sub(r.askedAt) < duplicateWindow
	return s == os.Interrupt || !mayBeRepetition
}

// listen calls stop at the first signal, and abort at a signal that insists. Later signals have their default effect again.
// An ignored SIGHUP, as under nohup, stays ignored. release stops listening.
func listen(stop func(), abort func(syscall.Signal)) (release func()) {
	var hangUp []os.Signal // SIGHUP, unless it is ignored
	if !signal.Ignored(syscall.SIGHUP) {
		hangUp = append(hangUp, syscall.SIGHUP)
	}
	signals := make(chan os.Signal, 4)
	signal.Notify(signals, append(hangUp, os.Interrupt, syscall.SIGTERM)...)
	// Supervised and Driven say that another process of metrix, or the Python package, has started this one.
	requests := stopRequests{relayed: os.Getenv("SLURM_JOB_ID") != "" || Supervised() || Driven()}
	quit := make(chan struct{})
	done := make(chan struct{})
	go func() {
		defer close(done)
		for first := true; ; first = false {
			select {
			case <-quit:
				return
			case s := <-signals:
				if first {
					// The signal may have ended the terminal, or a tee that reads the output. The process must survive that to save its work.
					outlive(append(hangUp, syscall.SIGPIPE)...)
					stop()
				}
				if requests.insists(s, time.Now()) {
					signal.Stop(signals)
					abort(s.(syscall.Signal))
					return
				}
			}
		}
	}()
	return func() {
		signal.Stop(signals)
		close(quit)
		<-done
	}
}

// outlive keeps signals from ending this process. Unlike signal.Ignore, it does not affect the programs that the process starts.
func outlive(signals ...os.Signal) { signal.Notify(make(chan os.Signal, 1), signals...) }

// Interrupts is for commands that stop in two stages. The first signal closes stop, and a signal that insists cancels the
// context. release stops listening for signals, and must be called.
func Interrupts(parent context.Context) (ctx context.Context, stop <-chan struct{}, release func()) {
	ctx, cancel := context.WithCancel(parent)
	stopped := make(chan struct{})
	unlisten := listen(func() { close(stopped) }, func(syscall.Signal) { cancel() })
	return ctx, stopped, func() {
		unlisten()
		cancel()
	}
}

// Interruptible runs a command with a context that the first signal cancels. A signal that insists ends the process.
// The context has a dircache.Cache, so the command lists each folder of its datasets once, however often it opens them.
func Interruptible(run func(cmd *cobra.Command, args []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		ctx, cancel := context.WithCancel(cmd.Context())
		defer cancel()
		// listen has restored the signal's default effect before it calls abort, so sending the signal again ends the process.
		release := listen(cancel, func(s syscall.Signal) { _ = syscall.Kill(os.Getpid(), s) })
		defer release()
		cmd.SetContext(dircache.With(ctx, new(dircache.Cache)))
		err := run(cmd, args)
		if ctx.Err() != nil && errors.Is(err, context.Canceled) {
			return ErrInterrupted
		}
		return err
	}
}

// OutliveReader is for a command that writes files: it goes on when its pipe or its terminal is closed, and what it prints is dropped.
// Other commands end with SIGPIPE, as filters do.
func OutliveReader(cmd *cobra.Command) {
	outlive(syscall.SIGPIPE)
	cmd.SetOut(droppable(cmd.OutOrStdout()))
	cmd.SetErr(droppable(cmd.ErrOrStderr()))
}

// droppable returns a writer that does not fail once the reader of a pipe or a terminal is gone. A file on a disk keeps its errors.
func droppable(out io.Writer) io.Writer {
	f, isFile := usertext.Raw(out).(*os.File)
	if !isFile {
		return out
	}
	info, err := f.Stat()
	if err != nil || info.Mode().IsRegular() {
		return out
	}
	return usertext.NewWriter(stream{f})
}

// stream is a pipe, a socket or a terminal.
type stream struct{ file *os.File }

// Write implements io.Writer.
func (s stream) Write(b []byte) (int, error) {
	n, err := s.file.Write(b)
	if errors.Is(err, syscall.EPIPE) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EIO) {
		return len(b), nil
	}
	return n, err
}

// Fd lets package console recognise a terminal.
func (s stream) Fd() uintptr { return s.file.Fd() }
