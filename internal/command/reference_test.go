package command

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/command/coordinatorcmd"
)

var update = flag.Bool("update", false, "write the command reference anew")

const (
	commandReference = "../../docs/reference/commands.md"
	writeReference   = "go test ./internal/command -run TestCommandReference -update"
)

// helpOf returns what --help prints for a command.
func helpOf(t *testing.T, cmd *cobra.Command) string {
	var ofCobra, text strings.Builder
	cmd.InitDefaultHelpFlag()
	cmd.SetOut(&ofCobra)
	require.NoError(t, cmd.Help())
	require.NoError(t, cli.WriteHelp(&text, ofCobra.String()))
	return strings.TrimSpace(text.String())
}

var (
	flagLine = regexp.MustCompile(`(?m)^ +((?:-\w, )?(--[a-z-]+)(?: \S+)?)  +(\S.*)\n`)
	// repeatedInReference matches the parts of a help text that the page has elsewhere, or that only a terminal needs.
	repeatedInReference = regexp.MustCompile(`(?m)^(  -h, --help .*|To read a page of the manual: .*\n|Use ".* --help" for more .*|Available Commands:(\n  .*)+\n|Usage:(\n  [a-z ]+( \[flags\]| \[command\])?)+\n)\n`)
	emptyFlagList       = regexp.MustCompile(`(?m)^(Global )?Flags:\n(\n|\z)`)
)

type flagHelp struct{ spelling, meaning string }

// sharedFlags returns, by name, the most frequent description of each flag that several commands describe alike.
func sharedFlags(helps []string) map[string]flagHelp {
	counts, shared := map[flagHelp]int{}, map[string]flagHelp{}
	for _, line := range flagLine.FindAllStringSubmatch(strings.Join(helps, "\n"), -1) {
		name, described := line[2], flagHelp{line[1], line[3]}
		counts[described]++
		if counts[described] > max(1, counts[shared[name]]) {
			shared[name] = described
		}
	}
	return shared
}

// withoutShared replaces the descriptions of shared flags in a help text by a list of their names.
func withoutShared(help string, shared map[string]flagHelp) string {
	var names []string
	help = flagLine.ReplaceAllStringFunc(help, func(text string) string {
		line := flagLine.FindStringSubmatch(text)
		if shared[line[2]] != (flagHelp{line[1], line[3]}) {
			return text
		}
		names = append(names, line[2])
		return ""
	})
	help = strings.TrimSpace(emptyFlagList.ReplaceAllString(help, ""))
	help = strings.ReplaceAll(help, "Global Flags:", "Flags:")
	if names == nil {
		return help
	}
	return help + "\n\nShared flags: " + strings.Join(names, " ")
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
		if isSubcommand := cmd.HasParent() && cmd.Parent().HasParent(); !isSubcommand {
			fmt.Fprintf(&page, "| [`%s`](#%s) | %s |\n", cmd.CommandPath(), strings.ReplaceAll(cmd.CommandPath(), " ", "-"), cmd.Short)
		}
	}
	var helps []string
	for _, cmd := range commands {
		cmd.SetUsageFunc(nil) // a reference lists flags by name, and not in groups
		helps = append(helps, repeatedInReference.ReplaceAllString(helpOf(t, cmd)+"\n", ""))
	}
	shared := sharedFlags(helps)
	page.WriteString("\n## Shared flags\n\nThe commands below only name these flags. Every command has `--help`.\n\n```help\n")
	for _, name := range slices.Sorted(maps.Keys(shared)) {
		fmt.Fprintf(&page, "%-28s %s\n", shared[name].spelling, shared[name].meaning)
	}
	page.WriteString("```\n")
	for i, cmd := range commands {
		fmt.Fprintf(&page, "\n## %s\n\n```help\n%s\n```\n", cmd.CommandPath(), withoutShared(helps[i], shared))
	}
	if *update {
		require.NoError(t, os.WriteFile(commandReference, []byte(page.String()), 0o644))
	}
	written, err := os.ReadFile(commandReference)
	require.NoError(t, err)
	require.Equal(t, page.String(), string(written), "the help has changed; run %s", writeReference)
}
