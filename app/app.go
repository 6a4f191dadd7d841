// Package app is the metrix command for Go programs. Train trains with one call.
//
// A program can also extend the command. Its main function registers its own components,
// so that recipes can name them, and then runs the metrix command:
//
//	func main() {
//		metrix.Register(...)   // a loss
//		sampler.Register(...)  // a way to choose the classes of a batch
//		model.Register(...)    // an architecture
//		gorgonia.Register(...) // what an architecture's model.External layer computes
//		optim.Register(...)    // an optimizer
//		dataset.Register(...)  // the layout of a dataset
//		os.Exit(app.Main())
//	}
//
// The program has every command of metrix. `train` starts its workers as processes of the same program, and
// `worker` is what the pods of a cluster run. All workers of a run must be the same program: a recipe holds only the
// names and constants of registered components, not their code. docs/guides/extending.md is the full guide, and
// examples/extend has an example of each kind of component.
package app

import (
	"os"

	"github.com/spf13/cobra"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/command"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/bucket/gocloud"
)

// Main runs the command that the arguments of this process name, and returns the exit code: 0 for success, 64
// for an error that the user must correct, 130 if a signal stopped the command, and 1 for anything else.
func Main() int {
	bucket.Register(gocloud.Open)
	root := command.NewMetrix()
	// Advice must name this program, since plain metrix cannot open a model with a registered architecture.
	root.Annotations = map[string]string{cobra.CommandDisplayNameAnnotation: usertext.Quote(os.Args[0])}
	return cli.Main(root)
}
