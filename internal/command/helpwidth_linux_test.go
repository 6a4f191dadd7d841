package command

import (
	"os"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/command/coordinatorcmd"
)

// requireHelpFits runs a program on a terminal with so many columns. Only a word that is longer by itself may exceed them.
func requireHelpFits(t *testing.T, columns int, root *cobra.Command, args ...string) {
	t.Helper()
	done := make(chan error, 1)
	_, lines := drawn(t, func(terminal *os.File) {
		require.NoError(t, unix.IoctlSetWinsize(int(terminal.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: screenRows, Col: uint16(columns)}))
		fd, err := unix.Dup(int(terminal.Fd())) // a long help blocks until drawn reads it
		require.NoError(t, err)
		own := os.NewFile(uintptr(fd), "terminal")
		root.SetOut(own)
		root.SetArgs(args)
		cli.Prepare(root)
		go func() {
			defer own.Close()
			done <- root.Execute()
		}()
	})
	require.NoError(t, <-done)
	require.Greater(t, len(lines), 3, args)
	for _, line := range lines {
		oneWord := !strings.Contains(strings.TrimSpace(line), " ")
		assert.True(t, oneWord || utf8.RuneCountInString(line) <= columns, "%d columns, %s %v: %s", columns, root.Name(), args, line)
	}
}

func TestHelpFitsTheTerminal(t *testing.T) {
	if testing.Short() {
		t.Skip("slow under the race detector")
	}
	t.Setenv("TERM", "dumb") // no pager
	for _, columns := range []int{60, 80, 100} {
		for _, cmd := range withSubcommands(NewMetrix()) {
			requireHelpFits(t, columns, NewMetrix(), append(strings.Fields(cmd.CommandPath())[1:], "--help")...)
		}
		for _, topic := range []string{"train", "recipe", "recipe --help", "docs", "docs/reference/commands.md", "docs/guides/kubernetes.md"} {
			requireHelpFits(t, columns, NewMetrix(), strings.Fields("help "+topic)...)
		}
		requireHelpFits(t, columns, NewWorker(), "--help")
		requireHelpFits(t, columns, coordinatorcmd.New(), "--help")
	}
}
