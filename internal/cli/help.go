package cli

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/metrixml/metrix/internal/message/console"
)

// switchValues is what pflag writes after every flag that needs no value.
const switchValues = "[=true|false]"

// WriteHelp writes a help text. It wraps the text on a terminal, and otherwise keeps its lines for programs that search it.
func WriteHelp(out io.Writer, text string) error {
	text = strings.ReplaceAll(text, switchValues, strings.Repeat(" ", len(switchValues))) // The blanks keep the columns.
	if screen := console.Open(out); screen != nil {
		return screen.Help(text)
	}
	_, err := io.WriteString(out, text)
	return err
}

// wrapHelp passes the help of a command and of its subcommands through WriteHelp.
func wrapHelp(root *cobra.Command) {
	plain := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		var text strings.Builder
		out := cmd.OutOrStdout()
		cmd.SetOut(&text)
		plain(cmd, args)
		cmd.SetOut(out)
		if err := WriteHelp(out, text.String()); err != nil {
			cmd.PrintErrln(err)
		}
	})
}

// FlagGroup is a heading in a command's help, with the flags that are listed under it.
type FlagGroup struct {
	Title string
	Flags string // flag names in the order of the help, separated by spaces
}

// GroupFlags makes the help of a command without subcommands list its flags in groups. Flags that are in no group come last.
func GroupFlags(cmd *cobra.Command, groups ...FlagGroup) {
	cmd.SetUsageFunc(func(cmd *cobra.Command) error {
		text := fmt.Sprintf("Usage:\n  %s\n", cmd.UseLine())
		if cmd.HasExample() {
			text += fmt.Sprintf("\nExamples:\n%s\n", cmd.Example)
		}
		var listed []string
		for _, g := range groups {
			names := strings.Fields(g.Flags)
			text += flagSection(cmd, g.Title, names)
			listed = append(listed, names...)
		}
		var others []string
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if !slices.Contains(listed, f.Name) {
				others = append(others, f.Name)
			}
		})
		_, err := io.WriteString(cmd.OutOrStderr(), text+flagSection(cmd, "Other flags", others))
		return err
	})
}

// flagSection describes some flags of a command under a title.
func flagSection(cmd *cobra.Command, title string, names []string) string {
	section := pflag.NewFlagSet(title, pflag.ContinueOnError)
	section.SortFlags = false
	for _, name := range names {
		if f := cmd.Flags().Lookup(name); f != nil {
			section.AddFlag(f)
		}
	}
	if !section.HasAvailableFlags() {
		return ""
	}
	return fmt.Sprintf("\n%s:\n%s", title, section.FlagUsages())
}
