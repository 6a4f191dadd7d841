// Package app is the metrix command for Go programs. Train trains with one call.
//
// A program can also extend the command. Its main registers what it brings,
// so that recipes can name it, and then is metrix:
//
//	func main() {
//		metrix.Register(...)   // a loss
//		sampler.Register(...)  // a way to choose the classes of a batch
//		model.Register(...)    // an architecture
//		gorgonia.Register(...) // what an architecture's model.External layer computes
//		optim.Register(...)    // an optimizer
//		dataset.Register(...)  // the layout of a data set
//		os.Exit(app.Main())
//	}
//
// The program has every command of metrix. `train` starts its workers as processes of the same program, and
// `worker` is what the pods of a cluster run. All workers of a run must be the same program: recipes hold the
// names of what is registered and its constants, not what it computes. docs/guides/extending.md has the whole story,
// examples/extend one of each.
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

// Main runs the command that the arguments of this process name and returns the exit code: 0 for success, 64
// for what the user must mend, 130 if a signal stopped it, 1 for anything else.
func Main() int {
	bucket.Register(gocloud.Open)
	root := command.NewMetrix()
	// Advice must name this program, since plain metrix cannot open a model with a registered architecture.
	root.Annotations = map[string]string{cobra.CommandDisplayNameAnnotation: usertext.Quote(os.Args[0])}
	return cli.Main(root)
}
