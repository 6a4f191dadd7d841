// Package cli has what all binaries under cmd/ share: exit codes, signal handling, flags from the environment, and
// the connection to NATS.
package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime/debug"

	"github.com/spf13/cobra"

	"github.com/metrixml/metrix/internal/message/console"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/message/usererror"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/storage/scratch"
)

// Exit codes of all binaries. deploy/k8s relies on ExitUsage: a Job must not retry a pod that ends with it. Its value is
// EX_USAGE of sysexits.h. It is not 2, because that is the exit code of a Go program that panics.
const (
	ExitOK          = 0
	ExitFailure     = 1
	ExitUsage       = 64
	ExitElsewhere   = 75  // the code of ErrElsewhere; a Job replaces the pod, and counts no failure
	ExitInterrupted = 130 // the code of ErrInterrupted, as shells report an end by SIGINT
)

// Usage marks err as an error that the user must fix; nil stays nil.
func Usage(err error) error { return usererror.Mark(err) }

// Main runs a command with the process's arguments and returns its exit code. An error is printed
// as one sentence.
func Main(cmd *cobra.Command) int {
	// GCPercent is lower than Go's default, since the heap is mostly large arrays of numbers, which cost the collector little.
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(GCPercent)
	}
	// Driven reports that metrix's Python package has started this process. followParent then makes it stop when Python ends.
	if Driven() {
		followParent()
	}
	// Remove the temporary folders that dead processes have left behind.
	scratch.Tidy()
	err := Execute(cmd)
	code := ExitCode(err)
	// Announce reports whether it has passed the error to the Python package. If not, the error is printed.
	if code != ExitOK && code != ExitInterrupted && !Announce("error", usererror.Sentence(err)) {
		printError(cmd, event.OfError(err))
	}
	return code
}

// Execute prepares a command and runs it. An unknown subcommand is a usage error.
func Execute(cmd *cobra.Command) error {
	Prepare(cmd)
	found, err := cmd.ExecuteContextC(context.Background())
	if found.CalledAs() == "" { // Cobra has not found the command that the arguments name.
		return Usage(err)
	}
	return err
}

// printError writes an error to standard error. A terminal gets a formatted paragraph. Anything else gets one line, which begins with
// the program's name and ends with the event's code, if it has one, for the process that reads it.
func printError(cmd *cobra.Command, e event.Event) {
	screen := console.Open(cmd.ErrOrStderr())
	if screen == nil { // Standard error is no terminal.
		fmt.Fprintln(cmd.ErrOrStderr(), errorPrefix(cmd.Name())+e.Tagged())
		return
	}
	screen.Blank() // erases any line of progress on which the cursor stands
	screen.Paragraph(console.Failure, "error", e.Text)
}

// Prepare sets a command up for Main. It stops cobra from printing errors, and turns wrong flags and arguments into usage
// errors that point to the help. It escapes all output, so that no printed name can carry an escape sequence to the terminal,
// and it wraps help to the terminal's width.
func Prepare(cmd *cobra.Command) {
	cmd.SetOut(usertext.NewWriter(cmd.OutOrStdout()))
	cmd.SetErr(usertext.NewWriter(cmd.ErrOrStderr()))
	cmd.SilenceErrors, cmd.SilenceUsage = true, true
	cmd.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		return Usage(fmt.Errorf("%w; see '%s --help'", err, c.CommandPath()))
	})
	cmd.InitDefaultCompletionCmd() // Cobra would add its subcommand completion only when it runs, too late for the calls below.
	explainArgs(cmd)
	requireFlags(cmd)
	wrapHelp(cmd)
	// Warn when a repeated input flag, such as --data, replaces its earlier value.
	watchInputs(cmd)
}

// explainArgs adds the usage line to cobra's errors about the arguments of cmd and of its subcommands.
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

// requireFlags turns a missing required flag into a usage error, for cmd and all its subcommands. Cobra checks these flags after
// PreRunE, with an error that cannot be marked. So the check is made at the end of PreRunE.
func requireFlags(cmd *cobra.Command) {
	ownPreRun := cmd.PreRunE
	cmd.PreRunE = func(c *cobra.Command, args []string) error {
		if ownPreRun != nil {
			if err := ownPreRun(c, args); err != nil {
				return err
			}
		}
		return Usage(c.ValidateRequiredFlags())
	}
	for _, c := range cmd.Commands() {
		requireFlags(c)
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
	case usererror.Is(err):
		return ExitUsage
	}
	return ExitFailure
}

// ErrInterrupted is returned by commands that a signal ended.
var ErrInterrupted = errors.New("interrupted")

// ErrElsewhere is wrapped by the error of a worker whose hardware does not suit a run that other workers train. Its text is
// the end of that error's message.
var ErrElsewhere = errors.New("the other workers continue")

// Until returns a context that ends with parent, or when ended is closed. The caller must call the returned function to release it.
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
