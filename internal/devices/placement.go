package devices

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"

	"github.com/metrixml/metrix/internal/engine/cuda"
	"github.com/metrixml/metrix/internal/engine/cuda/probe"
	"github.com/metrixml/metrix/internal/engine/xla"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/message/usererror"
	"github.com/metrixml/metrix/recipe"
)

// NoGPU begins the sentence of Placement.Unused.
const NoGPU = "no GPU is used"

// Placement says where an engine computes. Engine is the name of the engine, and Precision is such as f32 or bf16.
type Placement struct {
	Engine, Precision string
	GPUs              []int // indices among the visible GPUs; empty on the CPU
	// Unused says why GPUs are not used, and what to do. It is empty if they are used, or if there are none.
	Unused string
	// WhyF32 says why inference takes f32 in place of the model's precision. It is empty if that precision is kept.
	WhyF32 string
}

// Note returns the warning to show beside the device, or "".
func (p Placement) Note() string { return p.Unused }

// IsGPU reports whether the named engine computes on GPUs on this machine. xla does only if its plugin for GPUs is installed.
func IsGPU(name string) bool { return name == "cuda" || name == "xla" && Accelerated() }

// newPlacement returns the Placement of an engine that was opened on the given devices. They count only if they are GPUs.
func newPlacement(name, precision string, devices ...int) Placement {
	p := Placement{Engine: name, Precision: precision}
	if !IsGPU(name) {
		return p
	}
	p.GPUs = devices
	return p
}

// Device names the CPU, or the GPUs and their model.
func (p Placement) Device() string {
	if len(p.GPUs) == 0 {
		return "the CPU"
	}
	// probe.Devices lists the visible GPUs of NVIDIA. The first GPU's model stands for all.
	if all, first := probe.Devices(), p.GPUs[0]; 0 <= first && first < len(all) {
		return fmt.Sprintf("%s (%s)", GPUsText(p.GPUs), all[first].Name)
	}
	return GPUsText(p.GPUs)
}

// GPUsText is "GPU 4" or "GPUs 0, 1".
func GPUsText(numbers []int) string {
	list := strings.ReplaceAll(strings.Trim(fmt.Sprint(numbers), "[]"), " ", ", ")
	if len(numbers) == 1 {
		return "GPU " + list
	}
	return "GPUs " + list
}

// String returns a clause such as "computing on the CPU with onednn in f32", followed by WhyF32.
func (p Placement) String() string {
	text := fmt.Sprintf("computing on %s with %s in %s", p.Device(), p.Engine, p.Precision)
	if p.WhyF32 != "" {
		text += "; " + p.WhyF32
	}
	return text
}

// Log writes the placement, and its Note if there is one, to a worker's log. Attr marks each record as an event, which a
// supervisor recognises by its code.
func (p Placement) Log(log *slog.Logger) {
	log.Info(p.String(), event.Device.Attr(""))
	if note := p.Note(); note != "" {
		log.Warn(note, event.GPUProblem.Attr(""))
	}
}

// NonUse says why no GPU is used. It is zero if there is nothing to say.
type NonUse struct {
	Reason string // Reason has the cause and the remedy.
	GPUs   int    // GPUs is the number of those that could be used, or 0 if they do not work.
}

// String returns the sentence of Placement.Unused.
func (n NonUse) String() string {
	switch {
	case n.Reason == "":
		return ""
	case n.GPUs == 0:
		return NoGPU + ": " + n.Reason
	}
	return fmt.Sprintf("%s, although this machine has %d: %s", NoGPU, n.GPUs, n.Reason)
}

// UnusedGPUs returns Placement.Unused for a recipe, as far as that is known without opening an engine.
func UnusedGPUs(r *recipe.Recipe) NonUse {
	e, err := Of(r, "")                                    // e has the recipe's engine settings; the empty name overrides nothing.
	if err != nil || e.Name == "cuda" || e.Name == "xla" { // These engines fail rather than fall back to the CPU.
		return NonUse{}
	}
	return whyUnused(r, r.Engine.Name, e.Name, nil)
}

// whyUnused explains why an engine computes on the CPU. asked is the requested engine, and chosen is what Of has made of it:
// Of may replace auto by an engine that can compute the network.
// Find, which opens an engine, passes over those that cannot be used. skipped lists them, and is nil if Find was not called.
func whyUnused(r *recipe.Recipe, asked, chosen string, skipped []Skipped) NonUse {
	if list, set := os.LookupEnv(EnvVisible); set && (list == "" || list == "-1") {
		return NonUse{} // The user has hidden the GPUs, with CUDA_VISIBLE_DEVICES.
	}
	machine, seemsToHaveGPU := probe.Driver() // Devices are the GPUs that NVIDIA's driver lists.
	plugin, pluginErr := xla.Look()           // This finds the plugin on the disk, and does not load it.
	hasNVIDIAPlugin := pluginErr == nil && isForNVIDIA(plugin)
	// workingButIdle explains GPUs that the driver lists, and that could be used.
	workingButIdle := func(format string, args ...any) NonUse {
		return NonUse{Reason: fmt.Sprintf(format, args...), GPUs: len(machine.Devices)}
	}
	// The first case that applies is the explanation.
	switch {
	// The driver lists no GPU, although its state or an installed plugin for NVIDIA suggests that there is one.
	case len(machine.Devices) == 0 && asked == "auto" && (seemsToHaveGPU || hasNVIDIAPlugin):
		return NonUse{Reason: machine.Driver.Problem}
	// The driver lists no GPU, so there is nothing to explain unless an engine for GPUs has failed.
	case len(machine.Devices) == 0:
		return whySkipped(skipped)
	case isGorgoniaGraph(r):
		return workingButIdle("the architecture %s is a Gorgonia graph; build it from the layers of package model to use them", r.Model.Arch)
	case asked != "auto":
		return workingButIdle("the engine is set to %s; set it to auto to use them", asked)
	// This build has the engine cuda. It needs no plugin, so only skipped can say why it is not used.
	case cuda.Built && chosen == "auto":
		return whySkipped(skipped)
	case pluginErr != nil:
		return workingButIdle("%v", pluginErr)
	case !plugin.Accelerates():
		return workingButIdle("XLA's plugin %s is the one for the CPU; install that for GPUs (see 'metrix help docs/guides/gpu.md'), and unset %s",
			plugin.Path, xla.EnvPlugin)
	}
	return whySkipped(skipped)
}

// whySkipped returns the error of the first engine for GPUs that Find has passed over, unless that is only missing from this build.
// It is zero if there is none.
func whySkipped(skipped []Skipped) NonUse {
	for _, s := range skipped {
		if IsGPU(s.Name) && !errors.Is(s.Reason, cuda.ErrNotBuilt) {
			return NonUse{Reason: usererror.Sentence(s.Reason) + "; run metrix doctor to test the driver and the libraries"}
		}
	}
	return NonUse{}
}

// isGorgoniaGraph reports whether the network of a recipe has layers that only gorgonia computes.
func isGorgoniaGraph(r *recipe.Recipe) bool {
	network, err := r.NewNetwork()
	return err == nil && network.External
}
