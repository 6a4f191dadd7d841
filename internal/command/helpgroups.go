package command

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"
)

// commandGroup has the commands for one task, the most used first.
type commandGroup struct {
	title    string
	commands []*cobra.Command
}

// addGroups adds commands, which the help lists in this order. Cobra's own groups are sorted by name, unless a global variable is changed for
// the whole program.
func addGroups(root *cobra.Command, groups []commandGroup) {
	var grouped []*cobra.Command
	for _, g := range groups {
		grouped = append(grouped, g.commands...)
	}
	root.AddCommand(grouped...)
	usual := root.UsageFunc()
	root.SetUsageFunc(func(cmd *cobra.Command) error {
		if cmd != root {
			return usual(cmd)
		}
		others := slices.DeleteFunc(slices.Clone(root.Commands()), func(c *cobra.Command) bool { return c.Hidden || slices.Contains(grouped, c) })
		out := root.OutOrStderr()
		fmt.Fprintf(out, "Usage:\n  %s [command]\n", root.CommandPath())
		for _, g := range append(slices.Clip(groups), commandGroup{"Other", others}) {
			fmt.Fprintf(out, "\n%s:\n", g.title)
			for _, c := range g.commands {
				fmt.Fprintf(out, "  %-*s %s\n", c.NamePadding(), c.Name(), c.Short)
			}
		}
		_, err := fmt.Fprintf(out, "\nFlags:\n%s\nUse \"%s [command] --help\" for more information about a command.\n", root.LocalFlags().FlagUsages(), root.CommandPath())
		return err
	})
}
