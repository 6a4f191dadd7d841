package app

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/coordinatorcmd"
)

var update = flag.Bool("update", false, "write the command reference anew")

const (
	commandReference = "../../docs/reference/commands.md"
	writeReference   = "go test ./internal/app -run TestCommandReference -update"
)

// helpOf returns what --help prints for a command.
func helpOf(t *testing.T, cmd *cobra.Command) string {
	var text strings.Builder
	cmd.InitDefaultHelpFlag()
	cmd.SetOut(&text)
	require.NoError(t, cmd.Help())
	return strings.TrimSpace(text.String())
}

// withSubcommands lists a command and the visible ones below it.
func withSubcommands(cmd *cobra.Command) []*cobra.Command {
	all := []*cobra.Command{cmd}
	for _, below := range cmd.Commands() {
		if below.IsAvailableCommand() {
			all = append(all, withSubcommands(below)...)
		}
	}
	return all
}

func TestCommandReference(t *testing.T) {
	commands := append(withSubcommands(NewMetrix())[1:], coordinatorcmd.New())
	var page strings.Builder
	fmt.Fprintf(&page, "# Commands\n\nThis page is generated from the commands' own help by `%s`.\n", writeReference)
	page.WriteString("The program `worker` is the same as `metrix worker`. `metrix help recipe` prints the [keys of a recipe](recipe.md).\n")
	page.WriteString("\n| command | purpose |\n|---|---|\n")
	for _, cmd := range commands {
		fmt.Fprintf(&page, "| [`%s`](#%s) | %s |\n", cmd.CommandPath(), strings.ReplaceAll(cmd.CommandPath(), " ", "-"), cmd.Short)
	}
	for _, cmd := range commands {
		fmt.Fprintf(&page, "\n## %s\n\n```text\n%s\n```\n", cmd.CommandPath(), helpOf(t, cmd))
	}
	if *update {
		require.NoError(t, os.WriteFile(commandReference, []byte(page.String()), 0o644))
	}
	written, err := os.ReadFile(commandReference)
	require.NoError(t, err)
	require.Equal(t, page.String(), string(written), "the help has changed; run %s", writeReference)
}
