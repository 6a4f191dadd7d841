package cli

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"
)

// What a signal has ended says so, also if its error has the cause of the context.
func TestASignalEndsACommand(t *testing.T) {
	cmd := &cobra.Command{SilenceErrors: true, SilenceUsage: true, RunE: Interruptible(func(cmd *cobra.Command, _ []string) error {
		require.NoError(t, syscall.Kill(os.Getpid(), syscall.SIGTERM))
		<-cmd.Context().Done()
		return fmt.Errorf("embedding: %w", context.Cause(cmd.Context()))
	})}
	cmd.SetArgs([]string{})
	require.ErrorIs(t, cmd.ExecuteContext(t.Context()), ErrInterrupted)
}

// A terminal that is closed sends SIGHUP, which would end this process if it were not caught.
func TestAHangUpLetsACommandCleanUp(t *testing.T) {
	if signal.Ignored(syscall.SIGHUP) {
		t.Skip("the test runs under nohup")
	}
	cmd := &cobra.Command{SilenceErrors: true, SilenceUsage: true, RunE: Interruptible(func(cmd *cobra.Command, _ []string) error {
		require.NoError(t, syscall.Kill(os.Getpid(), syscall.SIGHUP))
		<-cmd.Context().Done()
		return cmd.Context().Err()
	})}
	cmd.SetArgs([]string{})
	require.ErrorIs(t, cmd.ExecuteContext(t.Context()), ErrInterrupted)
}

// Only the last signal of each row can insist.
func TestWhichSignalGivesUpTheCheckpoint(t *testing.T) {
	const hup, interrupt, term = syscall.SIGHUP, syscall.SIGINT, syscall.SIGTERM
	for _, c := range []struct {
		name    string
		signals []syscall.Signal
		gap     time.Duration
		relayed bool
		insists bool
	}{
		{"Ctrl-C twice", []syscall.Signal{interrupt, interrupt}, 0, true, true},
		{"kill twice", []syscall.Signal{term, term}, duplicateWindow, false, true},
		{"timeout", []syscall.Signal{term, term}, time.Millisecond, false, false},
		{"Slurm", []syscall.Signal{term, term}, time.Minute, true, false},
		{"a closed terminal", []syscall.Signal{interrupt, hup, hup}, time.Minute, false, false},
		{"systemd", []syscall.Signal{hup, term}, time.Minute, false, false},
	} {
		requests := stopRequests{relayed: c.relayed}
		now := time.Unix(1, 0)
		for i, s := range c.signals {
			require.Equal(t, c.insists && i == len(c.signals)-1, requests.insists(s, now), c.name)
			now = now.Add(c.gap)
		}
	}
}
