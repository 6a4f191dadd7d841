package command

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/devices"
	"github.com/metrixml/metrix/internal/embeddings/encoder"
	"github.com/metrixml/metrix/internal/embeddings/serve"
	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/models/trained"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/recipe"
)

// openNetwork opens what a user has named as the network to use: see trained.Open.
func openNetwork(ctx context.Context, name string) (*trained.Network, error) {
	n, err := trained.Open(ctx, name, fetching())
	if errors.Is(err, context.Canceled) {
		return nil, cli.ErrInterrupted
	}
	if result, unread := rundir.ReadResult(name); err == nil && unread == nil && result.Pending != "" {
		fetching().Note(fmt.Sprintf("the %s of %s is pending, so this is the model from before it; metrix train with --resume continues the run", result.Pending, name))
	}
	return n, cli.Usage(err)
}

// openNetwork also gives the network its fit and its precision. If its embeddings will be compared with those of an index, that is not nil.
func (o *encoding) openNetwork(ctx context.Context, name string, index *vectors.Table) (*trained.Network, error) {
	n, err := openNetwork(ctx, name)
	if err != nil {
		return nil, err
	}
	if o.fit != "" {
		if err := n.SetFit(o.fit); err != nil {
			return nil, cli.Usage(err)
		}
	}
	if index != nil {
		if n.Published && o.fit == "" && index.Fit != "" { // also another pretrained model, which replaces the index
			_ = n.SetFit(index.Fit) // only a run refuses it
		}
		n.PrepareAs(index.Network, index.Preprocessing)
	}
	o.choosePrecision(n, index)
	if !n.Recipe.KeepsFeatures() {
		return n, nil
	}
	as := recipe.Engine{ISA: "auto", Precision: n.Recipe.Engine.Precision}
	devices.FixISA(&as)
	return n, devices.UseISA(as.ISA) // The feature cache is shared only with workers that use the same instructions.
}

// choosePrecision takes that of the flag, or else that of the model's index, or else the model's default.
func (o *encoding) choosePrecision(n *trained.Network, index *vectors.Table) {
	network, _ := n.Identity()
	switch e := &n.Recipe.Engine; {
	case o.precision != "":
		devices.UsePrecision(e, o.precision)
	case index != nil && index.Network == network:
		if slices.Contains(precisions(), index.Precision) && index.Precision != e.Precision {
			devices.UsePrecision(e, index.Precision)
		}
	case n.HasNoRun():
		devices.UseDefaultPrecision(n.Recipe, o.engine)
	}
}

// precisions are the values of --precision.
func precisions() []string { return []string{"f32", "tf32", "bf16"} }

// encoding are the flags of commands that embed images.
type encoding struct {
	engine    string
	precision string // empty for the default
	fit       string // of a pretrained model; empty for its own
	threads   int
	devices   devices.Count // 0 for the default of the command
	threshold *float64      // in place of the model's
}

func (o *encoding) flags(f *pflag.FlagSet) {
	o.threads = runtime.GOMAXPROCS(0)
	f.StringVar(&o.engine, "engine", "auto", devices.Usage)
	f.Func("precision", "`type` to compute in: f32, tf32 or bf16; f32 is used where another is unavailable or slower (default: the index's, or else the model's)", o.parsePrecision)
	f.Func("threads", "`number` of cores to use, at most 1024 (default: all)", cli.Threads(&o.threads, 1))
}

func (o *encoding) parsePrecision(text string) error {
	if !slices.Contains(precisions(), text) {
		return errors.New("it must be f32, tf32 or bf16")
	}
	o.precision = text
	return nil
}

// devicesFlag is of the commands that embed whole datasets.
func (o *encoding) devicesFlag(f *pflag.FlagSet, usual string) {
	f.Func("devices", "`number` of GPUs to use, or all (default: "+usual+")", o.devices.Parse)
}

// newEncoder opens a network on the devices that the flags ask for, and otherwise on all.
func (o *encoding) newEncoder(n *trained.Network) (*encoder.Encoder, error) {
	if o.devices == 0 {
		return encoder.New(n, o.engine, o.threads)
	}
	all, at, err := devices.OpenCount(n.Recipe, o.engine, o.devices)
	if err != nil {
		return nil, err
	}
	return encoder.On(n, all, at, o.threads)
}

// thresholdFlag is of the commands that say which class an image is of.
func (o *encoding) thresholdFlag(f *pflag.FlagSet) {
	f.Func("threshold", "`similarity` below which the class is \"unknown\" (default: what validation calibrated for the model)", func(text string) (err error) {
		o.threshold, err = serve.ParseThreshold(text)
		return err
	})
}

// sayPlacement names the engine and the device on standard error, since standard output is for the results.
func sayPlacement(cmd *cobra.Command, at devices.Placement) {
	inform(cmd, at.String())
	if note := at.Note(); note != "" {
		stderrEvents(cmd).Send(event.Notice(note))
	}
}

// open opens a network for embedding. If its embeddings will be compared with those of an index, that is not nil.
func (o *encoding) open(ctx context.Context, cmd *cobra.Command, name string, index *vectors.Table) (*encoder.Encoder, error) {
	n, err := o.openNetwork(ctx, name, index)
	if err != nil {
		return nil, err
	}
	e, err := o.newEncoder(n)
	if err != nil {
		return nil, err
	}
	sayPlacement(cmd, e.Placement)
	if o.threshold != nil {
		e.Threshold = o.threshold
	}
	return e, nil
}

// openIndex opens a network and, if a file is given, vectors that it has made.
func (o *encoding) openIndex(ctx context.Context, cmd *cobra.Command, folder, file string) (*encoder.Encoder, *vectors.Set, error) {
	if file == "" {
		e, err := o.open(ctx, cmd, folder, nil)
		return e, nil, err
	}
	index, err := vectors.Fetch(ctx, file)
	if err != nil {
		return nil, nil, cli.Usage(err)
	}
	e, err := o.open(ctx, cmd, folder, &index.Table)
	if err != nil {
		return nil, nil, err
	}
	if err := e.Check(file, &index.Table); err != nil {
		_ = e.Close()
		return nil, nil, cli.Usage(err)
	}
	return e, index, nil
}

// checkpointUsage says what --checkpoint takes.
const checkpointUsage = "a run's folder (its refit, or else its best checkpoint), a folder of checkpoints (the newest), one checkpoint, or a pretrained model"
