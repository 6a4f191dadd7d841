package devices

import (
	"cmp"
	"errors"
	"log/slog"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/metrixml/metrix/internal/engine/cuda/probe"
	"github.com/metrixml/metrix/internal/engine/gpudriver"
	"github.com/metrixml/metrix/internal/engine/gpumemory"
	"github.com/metrixml/metrix/internal/engine/xla"
	"github.com/metrixml/metrix/recipe"
)

// OnGPU reports whether the engine xla would train a recipe on this machine's GPUs. A machine without any plugin can only plan the
// run; there the result is true if the recipe names the engine xla.
func OnGPU(r *recipe.Recipe) bool {
	e, err := Of(r, "")
	if err != nil || !MayTakeXLA(e.Name) {
		return false
	}
	p, err := xla.Look()
	if err != nil {
		return e.Name == "xla" && errors.Is(err, xla.ErrNoPlugin)
	}
	return p.Accelerates() && (e.Name == "xla" || Visible() > 0)
}

// Cards lists the kinds of NVIDIA GPUs that are visible here, by increasing memory limit. The limit is the part of a GPU's memory
// that XLA may take.
func Cards() (cards []gpumemory.Card, err error) {
	share, err := gpumemory.Fraction()
	for _, d := range probe.Devices() {
		card := gpumemory.Card{Name: d.Name, Limit: int64(share * float64(d.MemoryBytes))}
		if card.Limit > 0 && !slices.Contains(cards, card) {
			cards = append(cards, card)
		}
	}
	slices.SortStableFunc(cards, func(a, b gpumemory.Card) int { return cmp.Compare(a.Limit, b.Limit) })
	return cards, err
}

// budgeted gives NVIDIA's plugin a memory budget, based on what the given GPUs have free now. If demand is nil, the plugin may take
// its usual share of the memory.
func budgeted(p *xla.Plugin, demand *gpumemory.Demand, gpus ...int) (*xla.Plugin, error) {
	if demand == nil || !isForNVIDIA(p) {
		return p, nil
	}
	sharesHost := gpudriver.SharesHostMemory()
	var memory []gpumemory.Occupancy
	for _, gpu := range gpus {
		m := gpudriver.Memory(gpu)
		// On a GPU that uses the host's memory, the page cache is reported as taken although it can be freed. So all memory counts as free.
		if sharesHost {
			m.Free = m.Total
		}
		memory = append(memory, m)
	}
	b, err := gpumemory.NewBudget(memory, *demand)
	if b.Limit > 0 {
		slog.Info("GPU memory is planned", "limit_bytes", b.Limit, "held_by_others_bytes", b.Held, "pool_share", float32(b.Share), "room_for_nccl", b.NCCL)
	}
	return p.WithBudget(b), err
}

// isForNVIDIA reports whether a plugin computes with NVIDIA's driver.
func isForNVIDIA(p *xla.Plugin) bool { return strings.Contains(filepath.Base(p.Path), "cuda") }

// HasBF16 reports whether the GPUs here have tensor cores for bf16, which NVIDIA's lack before compute capability 8. It is true
// without a GPU, since a dry run may plan here for the GPUs of another machine, and takes those to be recent.
func HasBF16() bool { return !olderThan(8) }

// olderThan reports whether an NVIDIA GPU here has a compute capability below least.
func olderThan(least float64) bool {
	return slices.ContainsFunc(probe.Devices(), func(d probe.Device) bool {
		capability, err := strconv.ParseFloat(d.Capability, 64)
		return err == nil && capability < least
	})
}

// GPUs is the number of GPUs that a worker takes.
func (n Count) GPUs() int {
	if n == allDevices {
		return max(1, Visible())
	}
	return max(1, int(n))
}

// Busy reports whether an NVIDIA GPU has been filled by another process, or does not respond.
func Busy(gpu int) bool { return probe.Busy(gpu) }

// VoltaAdvice says what to install if a GPU here is too old for CUDA 13 and the newest cuDNN. Otherwise it returns "".
func VoltaAdvice() string {
	if !olderThan(7.5) {
		return ""
	}
	return "; a GPU below compute capability 7.5, such as the V100, needs CUDA 12 and the cuDNN that metrix pins"
}
