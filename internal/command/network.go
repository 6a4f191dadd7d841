package command

import (
	"context"
	"errors"
	"fmt"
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
	"github.com/metrixml/metrix/internal/numeric/processors"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/recipe"
)

// This file opens the model of a command that embeds images, as its flags (type encoding) ask. Each of these calls the next:
//
//	encoding.openIndex    also reads an index, and checks that the model has made it
//	encoding.open         loads the model on devices, which gives an encoder.Encoder
//	encoding.openNetwork  sets the model's fit and precision
//	openNetwork           finds and reads the model, a trained.Network
//
// A model's fit says whether it crops or squeezes images to its input size.

// openNetwork opens the model that the user has named; see trained.Open. It adds a note if a stage of the model's run is pending.
func openNetwork(ctx context.Context, name string) (*trained.Network, error) {
	n, err := trained.Open(ctx, name, fetching()) // fetching shows downloads and notes on standard error.
	if errors.Is(err, context.Canceled) {
		return nil, cli.ErrInterrupted
	}
	if err != nil {
		return n, cli.Usage(err)
	}
	// Only a run's folder has a result, so the error for any other model is ignored. A pending stage is the refit.
	if result, err := rundir.ReadResult(name); err == nil && result.Pending != "" {
		fetching().Note(fmt.Sprintf("the %s of %s is pending, so this is the model from before it; metrix train with --resume continues the run", result.Pending, name))
	}
	return n, nil
}

// openNetwork opens a model, and sets its fit and its precision. index is the index with which the embeddings will be compared, or nil.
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
		// Without a fit from the user, a pretrained (Published) model takes that of the index, even if another model has made the index.
		if n.Published && o.fit == "" && index.Fit != "" {
			_ = n.SetFit(index.Fit) // SetFit fails only for the model of a run.
		}
		// If this model has made the index with another decoder, filter or fit, it adopts that preprocessing. Both arguments are hashes.
		n.PrepareAs(index.Network, index.Preprocessing)
	}
	o.choosePrecision(n, index)
	// A model that was trained on cached features shares that cache with the workers of runs, so it must use the instruction set (ISA)
	// that a new run would choose on this machine. FixISA makes that choice, and UseISA limits this process's libraries to it.
	if !n.Recipe.KeepsFeatures() {
		return n, nil
	}
	settings := recipe.Engine{ISA: "auto", Precision: n.Recipe.Engine.Precision}
	devices.FixISA(&settings)
	return n, devices.UseISA(settings.ISA)
}

// choosePrecision sets the model's precision: that of --precision, or else of an index of the same model, or else the default.
func (o *encoding) choosePrecision(n *trained.Network, index *vectors.Table) {
	networkHash, _ := n.Identity() // The second result is the hash of the preprocessing.
	switch e := &n.Recipe.Engine; {
	case o.precision != "":
		devices.UsePrecision(e, o.precision)
	case index != nil && index.Network == networkHash:
		// An index that records no known precision changes nothing. UsePrecision also chooses the layout and the kernels anew, so it
		// is not called if the precision stays.
		if slices.Contains(precisions(), index.Precision) && index.Precision != e.Precision {
			devices.UsePrecision(e, index.Precision)
		}
	case n.HasNoRun(): // Only a pretrained model takes the default. One that metrix has trained or exported keeps its own precision.
		devices.UseDefaultPrecision(n.Recipe, o.engine)
	}
}

// precisions are the values of --precision.
func precisions() []string { return []string{"f32", "tf32", "bf16"} }

// encoding has the flags that all commands that embed images share.
type encoding struct {
	engine    string        // the engine's name, or "auto"
	precision string        // empty for the default
	fit       string        // whether a pretrained model crops or squeezes images to its input size; empty for the model's own way
	threads   int           // the number of cores to use
	devices   devices.Count // 0 for the default of the command
	threshold *float64      // replaces the model's threshold; nil without --threshold
}

// flags adds --engine, --precision and --threads to a command, and sets their defaults.
func (o *encoding) flags(f *pflag.FlagSet) {
	o.threads = processors.Cores()
	f.StringVar(&o.engine, "engine", "auto", devices.Usage)
	f.Func("precision", "`type` to compute in: f32, tf32 or bf16; f32 is used where another is unavailable or slower (default: the index's, or else the model's)", o.parsePrecision)
	f.Func("threads", "`number` of cores to use, at most 1024 (default: all)", cli.Threads(&o.threads, 1))
}

// parsePrecision takes the value of --precision.
func (o *encoding) parsePrecision(text string) error {
	if !slices.Contains(precisions(), text) {
		return errors.New("it must be f32, tf32 or bf16")
	}
	o.precision = text
	return nil
}

// devicesFlag adds --devices to a command that embeds whole datasets. usual is the default that the help shows.
func (o *encoding) devicesFlag(f *pflag.FlagSet, usual string) {
	f.Func("devices", "`number` of GPUs to use, or all (default: "+usual+")", o.devices.Parse)
}

// newEncoder loads a model on the devices that the flags ask for, or else on all devices.
func (o *encoding) newEncoder(n *trained.Network) (*encoder.Encoder, error) {
	if o.devices == 0 {
		return encoder.New(n, o.engine, o.threads)
	}
	// There is one engine for each device. The placement describes them for the user.
	engines, placement, err := devices.OpenCount(n.Recipe, o.engine, o.devices)
	if err != nil {
		return nil, err
	}
	return encoder.On(n, engines, placement, o.threads)
}

// thresholdFlag adds --threshold to a command that predicts the class of an image.
func (o *encoding) thresholdFlag(f *pflag.FlagSet) {
	f.Func("threshold", "`similarity` below which the class is \"unknown\" (default: what validation calibrated for the model)", func(text string) (err error) {
		o.threshold, err = serve.ParseThreshold(text)
		return err
	})
}

// sayPlacement names the engine and the device on standard error, since standard output is for the results.
func sayPlacement(cmd *cobra.Command, at devices.Placement) {
	inform(cmd, at.String())
	if note := at.Note(); note != "" { // The note warns of hardware that is not used.
		stderrEvents(cmd).Send(event.Notice(note))
	}
}

// open opens a model for embedding. index is the index with which the embeddings will be compared, or nil. The caller closes the result.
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

// openIndex opens a model and, unless indexFile is empty, an index with its vectors. It refuses an index that does not match the model.
func (o *encoding) openIndex(ctx context.Context, cmd *cobra.Command, model, indexFile string) (*encoder.Encoder, *vectors.Set, error) {
	if indexFile == "" {
		e, err := o.open(ctx, cmd, model, nil)
		return e, nil, err
	}
	index, err := vectors.Fetch(ctx, indexFile)
	if err != nil {
		return nil, nil, cli.Usage(err)
	}
	e, err := o.open(ctx, cmd, model, &index.Table)
	if err != nil {
		return nil, nil, err
	}
	if err := e.Check(indexFile, &index.Table); err != nil {
		_ = e.Close()
		return nil, nil, cli.Usage(err)
	}
	return e, index, nil
}

// checkpointUsage is the help text of --checkpoint.
const checkpointUsage = "a run's folder (its refit, or else its best checkpoint), a folder of checkpoints (the newest), one checkpoint, or a pretrained model"
