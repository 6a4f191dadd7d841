package command

import (
	"cmp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/metrixml/metrix/internal/cli"
)

// localOutputs lists by command the outputs that cannot be in a bucket: flags, and arguments as its usage line names them.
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

// refuseBuckets makes commands refuse a URL for those outputs, before they do any work.
func refuseBuckets(root *cobra.Command) {
	for name, outputs := range localOutputs() {
		cmd, _, _ := root.Find(strings.Fields(name)) // a test runs each
		cmd.PreRunE = func(cmd *cobra.Command, args []string) (err error) {
			for _, output := range outputs {
				err = cmp.Or(err, cli.LocalPath(strings.Trim(output, "[]")+" of "+name, givenFor(cmd, args, output)))
			}
			return err
		}
	}
}

// givenFor returns the value of a flag or an argument.
func givenFor(cmd *cobra.Command, args []string, name string) string {
	if flag, isFlag := strings.CutPrefix(name, "--"); isFlag {
		return cmd.Flag(flag).Value.String()
	}
	if at := slices.Index(strings.Fields(cmd.Use)[1:], name); at < len(args) {
		return args[at]
	}
	return ""
}

// writers lists the commands that write files, each with the flags that make it do so. One without flags always does. A worker and a
// coordinator say so themselves, because they are also programs of their own. metrix job only waits for Jobs, which go on without it.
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

// outliveReaders makes the commands that write files go on when nobody reads their messages any more.
func outliveReaders(root *cobra.Command) {
	for name, flags := range writers() {
		cmd, _, _ := root.Find(strings.Fields(name)) // a test runs each
		run := cmd.RunE
		cmd.RunE = func(cmd *cobra.Command, args []string) error {
			onlyPlans, _ := cmd.Flags().GetBool("dry-run") // false without that flag
			if !onlyPlans && (flags == nil || slices.ContainsFunc(flags, cmd.Flags().Changed)) {
				cli.OutliveReader(cmd)
			}
			return run(cmd, args)
		}
	}
}
