package devices

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/cuda"
	"github.com/metrixml/metrix/internal/engine/gorgonia"
	"github.com/metrixml/metrix/internal/engine/gpudriver"
	"github.com/metrixml/metrix/internal/engine/gpumemory"
	"github.com/metrixml/metrix/internal/engine/onednn"
	"github.com/metrixml/metrix/internal/engine/xla"
	"github.com/metrixml/metrix/internal/message/usererror"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/recipe"
)

// The functions of this file build on each other:
//
//	Of       decides the engine settings for a recipe, and opens nothing
//	Find     opens the engine of such settings, trying each in turn for auto
//	Open     is Of and then Find, and also says where the engine computes (Placement)
//	OpenAll  opens an engine for each replica of inference
//
// An engine must be closed with Close. configured (precision.go) applies the settings for layout, kernels and attention to an opened one.

// Usage lists the engines for the help of a flag.
const Usage = "auto, xla, cuda, onednn or gorgonia"

// Names lists the engines in the order in which auto tries them, the GPU engines first.
var Names = [...]string{"xla", "cuda", "onednn", "gorgonia"}

// IsName reports whether a recipe or a flag may name an engine so.
func IsName(name string) bool { return name == engine.Auto || slices.Contains(Names[:], name) }

// MayTakeXLA reports whether a name selects the engine xla on a machine with its plugin for GPUs.
func MayTakeXLA(name string) bool { return name == "xla" || name == engine.Auto }

// UndoGPUChoice serves to compare a stored run's engine with the one that a recipe asks for. A run for GPUs is stored with xla unless
// its recipe names a GPU engine (engine.ForGPUs). So a stored xla does not show what was asked for, and UndoGPUChoice returns asked in
// its place. Any other stored name is returned as it is.
func UndoGPUChoice(stored, asked string) string {
	if stored == engine.ForGPUs(engine.Auto) {
		return asked
	}
	return stored
}

// Skipped is an engine that cannot be used, and why.
type Skipped struct {
	Name   string
	Reason error
}

// Find opens the engine that a recipe names. For auto it opens the fastest usable engine, and also returns the faster engines that
// it skipped. device is an index among the visible GPUs, or RankDevice for that of the process's local rank.
func Find(e recipe.Engine, device int) (engine.Engine, []Skipped, error) { return find(e, device, nil) }

// find is Find with a worker's demand for GPU memory, from which xla gets a budget. demand is nil for programs other than workers.
func find(e recipe.Engine, device int, demand *gpumemory.Demand) (engine.Engine, []Skipped, error) {
	if e.Name != "auto" {
		if !IsName(e.Name) {
			return nil, nil, fmt.Errorf("engine %q is not part of this program; use %s", e.Name, Usage)
		}
		eng, err := openNamed(e.Name, e.Precision, device, demand)
		return configured(eng, e), nil, err
	}
	var skipped []Skipped
	for _, name := range Names {
		if name == "xla" && !Accelerated() {
			skipped = append(skipped, Skipped{name, xla.ErrNoPlugin})
			continue
		}
		eng, err := openNamed(name, e.Precision, device, demand)
		if err == nil {
			return configured(eng, e), skipped, nil
		}
		// The GPU exists but is faulty. Falling back to another engine would change the result of the run.
		if cuda.FailureOf(err) == cuda.Lost || errors.Is(err, gpudriver.ErrCorrupts) {
			return nil, skipped, err
		}
		skipped = append(skipped, Skipped{name, err})
	}
	var errs []error
	for _, s := range skipped {
		errs = append(errs, s.Reason)
	}
	return nil, skipped, fmt.Errorf("no engine computes in %s here: %w", e.Precision, errors.Join(errs...))
}

// openNamed opens the named engine, or returns why it cannot be used.
func openNamed(name, precision string, device int, demand *gpumemory.Demand) (engine.Engine, error) {
	switch {
	case name == "xla":
		return openXLA(precision, device, demand)
	case name == "cuda":
		return openCUDA(precision, device)
	// The remaining engines are those for CPUs.
	case !engine.Has(name, engine.Precision(precision).Needs()):
		return nil, fmt.Errorf("%s: it does not compute in %s", name, precision)
	case name == "onednn":
		return onednn.Find(engine.Precision(precision))
	}
	return gorgonia.New(), nil
}

// openCUDA opens the engine cuda on one GPU. deviceOf replaces RankDevice with a GPU's index.
func openCUDA(precision string, device int) (engine.Engine, error) {
	device, err := deviceOf(device)
	if err != nil {
		return nil, err
	}
	return cuda.Find(engine.Precision(precision), device)
}

// Accelerated reports whether an XLA plugin for GPUs is installed. The plugin for the CPU is slower than onednn, and is
// used only on request.
func Accelerated() bool {
	p, err := xla.Look()
	return err == nil && p.Accelerates()
}

// openXLA opens the engine xla on one device, with whichever plugin is installed. budgeted limits its memory according to demand.
func openXLA(precision string, device int, demand *gpumemory.Demand) (engine.Engine, error) {
	plugin, err := xla.Look()
	if err != nil {
		return nil, err
	}
	device, err = deviceOf(device)
	if err != nil {
		return nil, err
	}
	plugin, err = budgeted(plugin, demand, device)
	if err != nil {
		return nil, err
	}
	return plugin.Open(engine.Precision(precision), device)
}

// Of returns the engine settings of a recipe; a name that is not empty overrides engine.name. It refuses an engine that cannot compute
// the network, and replaces auto if that could select such an engine.
func Of(r *recipe.Recipe, name string) (recipe.Engine, error) {
	e := r.Engine
	if name != "" {
		e.Name = name
	}
	// widest is the recipe of the largest network that the run may compute. Inner blocks are means of a backbone's inner layers,
	// appended to its pooled features. With model.inner_blocks auto, a run computes them too.
	widest := *r
	if r.Model.InnerBlocks == "auto" {
		widest.Model.InnerBlocks = "yes"
	}
	network, err := widest.NewNetwork()
	if err != nil {
		return e, err
	}
	if e.Name == "cuda" {
		if err := checkForCUDA(widest.Model, network); err != nil {
			return e, usererror.Mark(err)
		}
	}
	// Only gorgonia computes user-defined layers.
	if network.External {
		if e.Name != "auto" && e.Name != "gorgonia" {
			return e, usererror.Mark(fmt.Errorf("engine %s cannot compute the architecture %s, which is a Gorgonia graph; use engine auto or gorgonia", e.Name, r.Model.Arch))
		}
		e.Name = "gorgonia"
	}
	// auto could select cuda, which cannot compute this network, so another engine is named here.
	if e.Name == "auto" && cuda.Built && (!isSquare(network.Input) || !cuda.Computes(network)) { // Built says that this program includes cuda.
		e.Name = "onednn"
		if Accelerated() {
			e.Name = "xla"
		}
	}
	return e, nil
}

// checkForCUDA refuses the networks that the engine cuda cannot compute. It leaves those with user-defined layers to Of.
func checkForCUDA(m recipe.Model, network *model.Network) error {
	switch {
	case !isSquare(network.Input):
		return errors.New("engine cuda takes square images only, and data.width is set; use engine xla or auto")
	case m.InnerBlocks == "yes":
		return errors.New("engine cuda does not compute inner blocks; use engine xla or auto, or train with --set model.inner_blocks=no")
	case !network.External && !cuda.Computes(network):
		return fmt.Errorf("engine cuda does not compute %s with the pooling %s and the head %s; use another engine or auto", m.Arch, m.Pool, m.Head)
	}
	return nil
}

func isSquare(input model.Shape) bool { return input.H == input.W }

// Open opens the engine of a recipe; a name that is not empty overrides engine.name. The caller must show the Placement to the user.
// If auto falls back to a slower engine, such as from onednn, the reason is logged.
func Open(r *recipe.Recipe, name string, device int, log *slog.Logger) (engine.Engine, Placement, error) {
	return open(r, name, device, nil, log)
}

// open is Open with a worker's demand for GPU memory. demand is nil for programs other than workers.
func open(r *recipe.Recipe, name string, device int, demand *gpumemory.Demand, log *slog.Logger) (engine.Engine, Placement, error) {
	e, err := Of(r, name)
	if err != nil {
		return nil, Placement{}, err
	}
	// RankDevice becomes a GPU's index, unless the engine cannot use a GPU.
	device, err = deviceFor(e.Name, device)
	if err != nil {
		return nil, Placement{}, Blame(err)
	}
	eng, skipped, err := find(e, device, demand)
	if err != nil {
		return nil, Placement{}, Blame(err)
	}
	placement := newPlacement(eng.Name(), e.Precision, device)
	if len(placement.GPUs) == 0 { // The Placement then says why no GPU is used.
		asked := cmp.Or(name, r.Engine.Name)
		placement.Unused = whyUnused(r, asked, e.Name, skipped).String()
	}
	// The lack of a GPU engine is normal. A warning is due only if onednn was skipped, or an installed xla was skipped for cuda.
	for _, s := range skipped {
		if s.Name == "onednn" || s.Name == "xla" && eng.Name() == "cuda" && Accelerated() {
			log.Warn("using the slower engine "+eng.Name(), "instead of", s.Name, "reason", s.Reason)
		}
	}
	return eng, placement, nil
}

// Check refuses, before a run starts, an engine that none of its workers could open. Opening GPUs is left
// to the workers.
func Check(r *recipe.Recipe) error {
	e, err := Of(r, "")
	if err != nil {
		return err
	}
	if err := CheckBF16(r, ""); err != nil { // This refuses a CPU without the bf16 instructions with which the run began.
		return usererror.Mark(err)
	}
	// The workers may take a GPU engine, which is not opened here.
	mayTakeCUDA := cuda.Built && e.Name != "onednn"
	if mayTakeCUDA || Accelerated() && MayTakeXLA(e.Name) {
		return nil
	}
	// Only a CPU engine is left, which is opened on trial.
	eng, _, err := Find(e, RankDevice)
	if err != nil {
		return Blame(err)
	}
	return Close(eng)
}

// Blame marks an error from opening an engine as a user error, which no retry can fix, unless the machine or its GPU has failed. In
// that case a retry, here or on another machine, may succeed, and a Kubernetes Job must make it.
func Blame(err error) error {
	switch cuda.FailureOf(err) {
	case cuda.Lost, cuda.Unavailable:
		return err
	}
	if errors.As(err, new(*xla.Error)) { // The plugin's own errors are mostly about its device.
		return err
	}
	return usererror.Mark(err)
}

// Close releases the resources of an engine, if it has any.
func Close(e engine.Engine) error {
	if c, ok := e.(io.Closer); ok {
		return c.Close()
	}
	return nil
}

// CloseAll closes the engines that OpenAll returned. A CPU engine may be listed twice, which is harmless: it holds no resources.
func CloseAll(all []engine.Engine) error {
	var errs []error
	for _, e := range all {
		errs = append(errs, Close(e))
	}
	return errors.Join(errs...)
}

// OpenAll opens an engine for each replica of inference, which is one for each GPU. On the CPU two replicas take turns, if threads is
// at least 2: while one computes, the other's images are decoded.
func OpenAll(r *recipe.Recipe, name string, threads int) ([]engine.Engine, Placement, error) {
	// xla must open all of several GPUs at once. An error of Of is left to OpenToEmbed below.
	if e, err := Of(r, name); err == nil && MayTakeXLA(e.Name) && Accelerated() && Visible() > 1 {
		all, placement, err := openEachGPU(e, Visible())
		// After a failure, auto goes on to open a single engine below, unless a GPU corrupts its results.
		if err == nil || e.Name == "xla" || errors.Is(err, gpudriver.ErrCorrupts) {
			return all, placement, err
		}
	}
	// OpenToEmbed is Open, but takes f32 where the recipe's precision is unavailable or slower.
	first, placement, err := OpenToEmbed(r, name, slog.Default())
	if err != nil {
		return nil, placement, err
	}
	switch first.Name() {
	case "xla": // It has a single device here.
		return []engine.Engine{first}, placement, nil
	case "cuda":
		return withOtherCUDADevices(first, placement)
	}
	const replicasOnCPU = 2
	return slices.Repeat([]engine.Engine{first}, min(replicasOnCPU, threads)), placement, nil
}

// withOtherCUDADevices returns an engine cuda for each visible GPU, given the one that is open already and its placement.
func withOtherCUDADevices(first engine.Engine, placement Placement) ([]engine.Engine, Placement, error) {
	all := []engine.Engine{first}
	for device := range Visible() {
		if device == placement.GPUs[0] {
			continue
		}
		next, err := openCUDA(placement.Precision, device)
		if err != nil {
			return nil, placement, errors.Join(Blame(err), CloseAll(all))
		}
		all = append(all, next)
		placement.GPUs = append(placement.GPUs, device)
	}
	return all, placement, nil
}

// openEachGPU opens the first count GPUs in one call, because XLA gives a process only the GPUs of its first call.
func openEachGPU(e recipe.Engine, count int) ([]engine.Engine, Placement, error) {
	plugin, err := xla.Look()
	if err != nil {
		return nil, Placement{}, Blame(err)
	}
	ordinals := make([]int, count)
	for i := range ordinals {
		ordinals[i] = i
	}
	all, err := plugin.OpenEach(engine.Precision(e.Precision), ordinals...)
	if err != nil {
		return nil, Placement{}, Blame(err)
	}
	all[0] = configured(all[0], e) // this configures all of the engines
	return all, newPlacement("xla", e.Precision, ordinals...), nil
}
