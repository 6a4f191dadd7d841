// Package cli is what all binaries under cmd/ share: exit codes, signals, flags from the environment,
// the connection to NATS.
package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"runtime/debug"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/metrixml/metrix/internal/console"
	"github.com/metrixml/metrix/internal/event"
	"github.com/metrixml/metrix/internal/storage/dircache"
	"github.com/metrixml/metrix/internal/usererror"
	"github.com/metrixml/metrix/internal/usertext"
)

// Exit codes of all binaries. deploy/k8s relies on ExitUsage: a Job must not retry it. It is that of
// sysexits.h, not 2, with which a Go program ends that panics.
const (
	ExitOK          = 0
	ExitFailure     = 1
	ExitUsage       = 64
	ExitElsewhere   = 75 // of ErrElsewhere; a Job replaces the pod, and counts no failure
	ExitInterrupted = 130
)

// Usage marks err as one that the user must mend; nil stays nil.
func Usage(err error) error { return usererror.Mark(err) }

// Main runs a command with the process's arguments and returns its exit code. An error is printed
// as one sentence.
func Main(cmd *cobra.Command) int {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(GCPercent)
	}
	if driven() {
		followParent()
	}
	Prepare(cmd)
	err := cmd.ExecuteContext(context.Background())
	code := ExitCode(err)
	if code != ExitOK && code != ExitInterrupted && !Announce("error", usererror.Sentence(err)) {
		printError(cmd, event.OfError(err))
	}
	return code
}

// printError writes an error for a person at a terminal, or else with its code, for the process that reads the output.
func printError(cmd *cobra.Command, e event.Event) {
	screen := console.Open(cmd.ErrOrStderr())
	if screen == nil {
		fmt.Fprintf(cmd.ErrOrStderr(), "%s: %s\n", cmd.Name(), e.Tagged())
		return
	}
	screen.Blank()
	screen.Paragraph(console.Failure, "error", e.Text)
}

// Prepare makes errors ours to print, and wrong flags and arguments usage errors that say where to look. No name that
// a command prints can carry an escape sequence to the terminal, and help is wrapped to its width.
func Prepare(cmd *cobra.Command) {
	cmd.SetOut(usertext.NewWriter(cmd.OutOrStdout()))
	cmd.SetErr(usertext.NewWriter(cmd.ErrOrStderr()))
	cmd.SilenceErrors, cmd.SilenceUsage = true, true
	cmd.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		return Usage(fmt.Errorf("%w; see '%s --help'", err, c.CommandPath()))
	})
	explainArgs(cmd)
	wrapHelp(cmd)
	watchInputs(cmd)
}

// explainArgs adds the line of usage to what cobra says about the arguments of cmd and of the commands below.
func explainArgs(cmd *cobra.Command) {
	if check := cmd.Args; check != nil {
		cmd.Args = func(c *cobra.Command, args []string) error {
			if err := check(c, args); err != nil {
				return Usage(fmt.Errorf("%w; usage: %s", err, c.UseLine()))
			}
			return nil
		}
	}
	for _, c := range cmd.Commands() {
		explainArgs(c)
	}
}

// ExitCode is the code that an error ends the process with.
func ExitCode(err error) int {
	switch {
	case err == nil:
		return ExitOK
	case errors.Is(err, ErrInterrupted):
		return ExitInterrupted
	case errors.Is(err, ErrElsewhere):
		return ExitElsewhere
	case usererror.Is(err), strings.HasPrefix(err.Error(), "unknown command"), strings.HasPrefix(err.Error(), "required flag"):
		return ExitUsage
	}
	return ExitFailure
}

// ErrInterrupted is returned by commands that a signal ended.
var ErrInterrupted = errors.New("interrupted")

// ErrElsewhere ends the error of a worker whose machine does not suit a run that others train.
var ErrElsewhere = errors.New("the other workers continue")

// Interrupts turns signals into requests. The first SIGINT or SIGTERM closes stop; the second
// cancels the context; after that signals have their default effect again. Under Slurm or a supervisor
// only SIGINT counts as the second: Slurm repeats SIGTERM, and sends it to supervised processes as well.
// release gives the signals back and must be called.
func Interrupts(parent context.Context) (ctx context.Context, stop <-chan struct{}, release func()) {
	ctx, cancel := context.WithCancel(parent)
	signals := make(chan os.Signal, 4)
	stopped, quit, done := make(chan struct{}), make(chan struct{}), make(chan struct{})
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	repeated := os.Getenv("SLURM_JOB_ID") != "" || Supervised() || driven()
	go func() {
		defer close(done)
		for first := true; ; first = false {
			select {
			case <-quit:
				return
			case s := <-signals:
				if first {
					close(stopped)
				} else if s == os.Interrupt || !repeated {
					cancel()
					signal.Stop(signals)
					return
				}
			}
		}
	}()
	return ctx, stopped, func() {
		signal.Stop(signals)
		close(quit)
		<-done
		cancel()
	}
}

// Interruptible runs a command with a context that the first signal ends; the next one ends the process. SIGHUP counts as a
// first signal unless it is ignored, as under nohup. It never counts as the next, since a terminal that is closed may send it twice.
// The command lists each folder of its datasets once, however often it opens them.
func Interruptible(run func(cmd *cobra.Command, args []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		ctx, release := signal.NotifyContext(cmd.Context(), os.Interrupt, syscall.SIGTERM)
		defer release()
		context.AfterFunc(ctx, release)
		if !signal.Ignored(syscall.SIGHUP) {
			var releaseHangUp context.CancelFunc
			ctx, releaseHangUp = signal.NotifyContext(ctx, syscall.SIGHUP)
			defer releaseHangUp()
		}
		cmd.SetContext(dircache.With(ctx, new(dircache.Cache)))
		err := run(cmd, args)
		if ctx.Err() != nil && errors.Is(err, context.Canceled) {
			return ErrInterrupted
		}
		return err
	}
}

// Until cancels the context when ended is closed.
func Until(parent context.Context, ended <-chan struct{}) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(parent)
	go func() {
		select {
		case <-ended:
			cancel()
		case <-ctx.Done():
		}
	}()
	return ctx, cancel
}
