package command

import (
	"strconv"

	"github.com/spf13/pflag"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/job"
)

// shortcutFlags adds --model and --epochs, as other trainers have them. They append overrides of recipe keys to set, so they and
// the flags --set apply in the order of the command line.
func shortcutFlags(f *pflag.FlagSet, set *[]string) {
	f.Func("model", "pretrained model: a `name` on huggingface.co, or a path; short for --set model.pretrained=NAME", func(name string) error {
		*set = append(*set, "model.pretrained="+strconv.Quote(name))
		return nil
	})
	f.Func("epochs", "`number` of epochs; short for --set train.epochs=N --set train.steps=0", func(text string) error {
		var epochs int
		if err := cli.Positive(&epochs)(text); err != nil {
			return err
		}
		*set = append(*set, job.Epochs(epochs)...)
		return nil
	})
}

// verboseFlag adds the flag that gives a terminal all details, as a pipe gets them.
func verboseFlag(f *pflag.FlagSet, verbose *bool) {
	f.BoolVarP(verbose, "verbose", "v", false, "print all details on a terminal, as when the output is piped")
}
