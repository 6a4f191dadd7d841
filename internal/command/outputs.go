package command

import (
	"cmp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/metrixml/metrix/internal/cli"
)

// This file adds two things to the commands that write files, each from a table: they refuse a bucket where only a disk will do
// (refuseBuckets), and they finish their work even if nobody reads their output any more (outliveReaders).

// localOutputs lists, for each command, the outputs that cannot be in a bucket. They are flags, or arguments with the names that
// the command's usage line gives them.
func localOutputs() map[string][]string {
	return map[string][]string{
		"certs":       {"DIR"},
		"compare":     {"--page", "--out"},
		"data synth":  {"DIR"},
		"data table":  {"--out"},
		"data verify": {"--out"},
		"eval":        {"--predictions"},
		"export":      {"--out", "--output"},
		"fetch":       {"[FOLDER]"},
		"search":      {"--page"},
	}
}

// refuseBuckets makes commands refuse a URL for their localOutputs, before they do any work.
func refuseBuckets(root *cobra.Command) {
	for name, outputs := range localOutputs() {
		cmd, _, _ := root.Find(strings.Fields(name)) // A test runs each command, so each exists.
		cmd.PreRunE = func(cmd *cobra.Command, args []string) (err error) {
			for _, output := range outputs {
				what := strings.Trim(output, "[]") + " of " + name // as in "FOLDER of fetch"
				err = cmp.Or(err, cli.LocalPath(what, givenFor(cmd, args, output)))
			}
			return err
		}
	}
}

// givenFor returns the value of a flag or an argument, or "" if an optional argument is left out. An argument must be in the usage line.
func givenFor(cmd *cobra.Command, args []string, name string) string {
	if flag, isFlag := strings.CutPrefix(name, "--"); isFlag {
		return cmd.Flag(flag).Value.String()
	}
	argumentNames := strings.Fields(cmd.Use)[1:] // The first word is the command.
	if at := slices.Index(argumentNames, name); at < len(args) {
		return args[at]
	}
	return ""
}

// writers lists the commands that write files, each with the flags that make it write. A command without flags always writes.
// worker and coordinator call cli.OutliveReader themselves, because they are also separate programs. metrix job is not listed,
// since it only waits for Jobs, which go on without it.
func writers() map[string][]string {
	return map[string][]string{
		"audit":       nil,
		"certs":       nil,
		"compare":     {"page", "out"},
		"data pack":   nil,
		"data synth":  nil,
		"data table":  nil,
		"data verify": {"out"},
		"embed":       nil,
		"eval":        {"predictions", "calibrate"},
		"export":      nil,
		"fetch":       nil,
		"search":      {"page"},
		"sweep":       nil,
		"train":       nil,
	}
}

// outliveReaders makes the commands that write files go on after their pipe or terminal is closed.
func outliveReaders(root *cobra.Command) {
	for name, flags := range writers() {
		cmd, _, _ := root.Find(strings.Fields(name)) // A test runs each command, so each exists.
		run := cmd.RunE
		cmd.RunE = func(cmd *cobra.Command, args []string) error {
			onlyPlans, _ := cmd.Flags().GetBool("dry-run") // false without that flag
			writes := flags == nil || slices.ContainsFunc(flags, cmd.Flags().Changed)
			if writes && !onlyPlans {
				cli.OutliveReader(cmd)
			}
			return run(cmd, args)
		}
	}
}
