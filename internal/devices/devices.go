package devices

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/cuda/probe"
	"github.com/metrixml/metrix/internal/engine/gpumemory"
	"github.com/metrixml/metrix/internal/engine/xla"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/message/usererror"
	"github.com/metrixml/metrix/recipe"
)

// This file has the flag --devices, with which one process computes on several GPUs, and opens the engines for it.
//
// Open functions also return a Placement, which says where the engine computes. Blame marks an error as the user's to fix, unless the
// machine or its GPU has failed. Visible counts the GPUs that this process sees, and Accelerated reports whether an XLA plugin for GPUs
// is installed. A MIG instance is a partition of an NVIDIA GPU that appears as a GPU of its own.

// DevicesUsage explains --devices.
const DevicesUsage = "`number` of GPUs on which a worker computes at the same time, with engine xla; \"all\" takes all (default 1)"

// Count is the value of --devices: a number of devices, 0 for the default of one, or allDevices for all devices of the machine.
type Count int

const allDevices Count = -1

// Parse reads the value of the flag.
func (n *Count) Parse(text string) error {
	count, err := strconv.Atoi(text)
	switch {
	case text == "all":
		*n = allDevices
	case err != nil || count < 1:
		return errors.New(`it must be a number from 1, or "all"`)
	default:
		*n = Count(count)
	}
	return nil
}

// String returns the count in the form that Parse reads.
func (n Count) String() string {
	if n == allDevices {
		return "all"
	}
	return strconv.Itoa(max(1, int(n)))
}

// SumsAmongGPUs reports whether a single worker with the named engine can use all of this machine's GPUs, no worse than one worker for
// each GPU would. That needs the engine xla, and several GPUs that are all of one kind. Only NVIDIA's GPUs report their kind.
func SumsAmongGPUs(engineName string) bool {
	kinds := Kinds()
	return MayTakeXLA(engineName) && len(kinds) > 1 && len(slices.Compact(kinds)) == 1 && Accelerated()
}

// Kinds returns a string for each visible NVIDIA GPU. The strings are equal for GPUs of the same model and memory size. Each MIG
// instance is a kind of its own, because NCCL cannot sum among the instances of one physical GPU.
func Kinds() (kinds []string) {
	for i, d := range probe.Devices() {
		kind := fmt.Sprint(d.Name, " ", d.MemoryBytes)
		if isMIGInstance(d) {
			kind += fmt.Sprint(", instance ", i)
		}
		kinds = append(kinds, kind)
	}
	return kinds
}

// isMIGInstance reports whether a visible GPU is a MIG instance. From driver 570 on, a process can see several instances. The
// variable EnvVisible usually lists them (listedInstances), and then every GPU counts as one. But in a container,
// only the GPU's name may tell.
func isMIGInstance(d probe.Device) bool {
	return strings.Contains(d.Name, " MIG ") || len(listedInstances()) > 0
}

// OpenDevices opens the engine of a worker that owns count devices, the first of which is device. The worker must log the Placement.
// An engineName that is not empty overrides engine.name. demand is what the worker knows of its run's need for GPU memory, or nil.
func OpenDevices(r *recipe.Recipe, engineName string, device int, count Count, demand *gpumemory.Demand,
	log *slog.Logger) (engine.Engine, Placement, error) {
	visible := Visible()
	if count == allDevices {
		count = Count(visible)
	}
	if count <= 1 {
		return open(r, engineName, device, demand, log) // open selects among all engines, also those for CPUs.
	}
	plugin, settings, err := pluginFor(r, engineName, count)
	if err != nil {
		return nil, Placement{}, err
	}
	// device may be RankDevice, which leaves the choice to the process's local rank.
	numbers, err := devicesFrom(device, int(count), visible)
	if err != nil {
		return nil, Placement{}, err
	}
	// Devices without a shard are not opened. If they were, the other devices would have to sum through the host.
	if shards := r.Batch.Shards; shards < len(numbers) {
		log.Warn(fmt.Sprintf("using %d of the %d GPUs of --devices, because batch.shards is %[1]d", shards, count))
		numbers = numbers[:shards]
	}
	if len(numbers) > 1 && slices.ContainsFunc(probe.Devices(), isMIGInstance) {
		log.Warn("NCCL cannot sum among the MIG instances of one card; give each its own worker, with --workers in place of --devices", event.GPUProblem.Attr(""))
	}
	plugin, err = budgeted(plugin, demand, numbers...) // This sets how much of the GPUs' free memory the plugin takes.
	if err != nil {
		return nil, Placement{}, Blame(err)
	}
	eng, err := plugin.OpenSeveral(engine.Precision(settings.Precision), numbers...)
	if err != nil {
		return nil, Placement{}, Blame(err)
	}
	// configured applies the recipe's layout, kernels and attention to the engine.
	return configured(eng, settings), newPlacement("xla", settings.Precision, numbers...), nil
}

// pluginFor returns the XLA plugin and the engine settings for count devices. It refuses other engines, and more GPUs than are visible.
// An engineName that is not empty overrides engine.name.
func pluginFor(r *recipe.Recipe, engineName string, count Count) (*xla.Plugin, recipe.Engine, error) {
	settings, err := Of(r, engineName)
	if err != nil {
		return nil, settings, err
	}
	takesXLA := settings.Name == "xla" || settings.Name == "auto" && Accelerated()
	if !takesXLA {
		return nil, settings, usererror.Mark(fmt.Errorf("--devices is %v, but only engine xla computes on several devices, and this command uses %s; leave it out, or train with several workers",
			count, settings.Name))
	}
	plugin, err := xla.Look() // Look finds the plugin's file, and loads nothing.
	if err != nil {
		return nil, settings, Blame(err)
	}
	if visible := Visible(); plugin.Accelerates() && int(count) > visible { // The plugin for the CPU needs no GPUs.
		hint := ""
		if len(listedInstances()) > visible {
			hint = "; CUDA does not show a process all MIG instances, so start a worker for each with --workers"
		}
		return nil, settings, usererror.Mark(fmt.Errorf("--devices is %v, but there are %d GPUs%s", count, visible, hint))
	}
	return plugin, settings, nil
}

// OpenCount opens an engine for inference on each of count devices. A count of one takes the first free GPU, or the CPU.
// Unlike OpenDevices, it returns separate engines, which do not work together. OpenAll does the same for all GPUs.
func OpenCount(r *recipe.Recipe, engineName string, count Count) ([]engine.Engine, Placement, error) {
	if count == allDevices {
		count = Count(Visible())
	}
	if count <= 1 {
		eng, placement, err := OpenToEmbed(r, engineName, slog.Default())
		return []engine.Engine{eng}, placement, err
	}
	_, settings, err := pluginFor(r, engineName, count)
	if err != nil {
		return nil, Placement{}, err
	}
	return openEachGPU(settings, int(count))
}

// envGPUList names the variable with which a supervisor gives a worker GPUs whose numbers need not be consecutive.
const envGPUList = "METRIX_GPU_LIST"

// ListGPUs returns the entry of a worker's environment that gives it some GPUs, such as METRIX_GPU_LIST=[0,2].
func ListGPUs(numbers []int) string {
	list, _ := json.Marshal(numbers) // Encoding integers cannot fail.
	return envGPUList + "=" + string(list)
}

// devicesFrom returns the numbers of a worker's count devices. A supervisor's list in envGPUList wins, if it has that length.
// Otherwise they are consecutive from device on, and wrap around after the last visible one. If device is RankDevice, the
// processes of a host take count devices each, in the order of their local ranks. A local rank is a process's number on its host, which
// a launcher gives in the variable LocalRank.
func devicesFrom(device, count, visible int) (numbers []int, err error) {
	var listed []int
	listErr := json.Unmarshal([]byte(os.Getenv(envGPUList)), &listed)
	if listErr == nil && len(listed) == count {
		return listed, nil
	}
	first := max(0, device) // RankDevice is negative, and means the first device if there is no local rank.
	if rank := os.Getenv(LocalRank); device == RankDevice && rank != "" {
		process, err := parseRank(rank)
		if err != nil {
			return nil, err
		}
		first = max(0, process*count)
	}
	wrapAt := max(count, visible) // No number repeats, even if fewer than count GPUs are visible, as with the plugin for the CPU.
	for i := range count {
		numbers = append(numbers, (first+i)%wrapAt)
	}
	return numbers, nil
}
