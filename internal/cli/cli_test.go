package cli

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"testing"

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
