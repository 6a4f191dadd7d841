package cli

import (
	"fmt"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/metrixml/metrix/internal/message/usertext"
)

// inputFlag is a flag that names one input. Its last value wins, because scripts append to a command to override it. Somebody who
// repeats it to use two inputs gets a warning.
type inputFlag struct {
	pflag.Value
	cmd     *cobra.Command
	name    string
	earlier string
}

// Set implements pflag.Value.
func (f *inputFlag) Set(value string) error {
	if f.earlier != "" && f.earlier != value {
		first, second := usertext.Quote(f.earlier), usertext.Quote(value)
		text := fmt.Sprintf("Warning: --%s takes one value, so %s is ignored and %s is used.", f.name, first, second)
		if f.name == "data" {
			text += fmt.Sprintf(" To use both, combine them: metrix data pack %s %s PACK", first, second)
		}
		fmt.Fprintln(f.cmd.ErrOrStderr(), text)
	}
	f.earlier = value
	return f.Value.Set(value)
}

// watchInputs makes a command and its subcommands warn when a repeated input flag replaces its earlier value.
func watchInputs(cmd *cobra.Command) {
	for _, name := range []string{"data", "model", "from", "checkpoint", "recipe", "index", "gallery", "embeddings"} {
		flag := cmd.Flags().Lookup(name)
		if flag == nil {
			continue
		}
		if _, watched := flag.Value.(*inputFlag); !watched {
			flag.Value = &inputFlag{Value: flag.Value, cmd: cmd, name: name}
		}
	}
	for _, c := range cmd.Commands() {
		watchInputs(c)
	}
}
