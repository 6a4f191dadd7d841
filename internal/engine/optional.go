package engine

import (
	"time"

	"github.com/metrixml/metrix/model"
)

// This file has the methods that only some engines, replicas and accelerators have. A wrapper hides them unless it has them too.

// Redescribed is an Engine whose description has changed since an earlier release.
type Redescribed interface {
	// EarlierDescriptions lists the descriptions that stored runs may have for this engine, the newest first.
	EarlierDescriptions() []string
}

// Descriptions returns the description of an engine, and then its earlier ones.
func Descriptions(e Engine) []string {
	all := []string{e.Description()}
	if changed, ok := e.(Redescribed); ok {
		all = append(all, changed.EarlierDescriptions()...)
	}
	return all
}

// Corrected is an Engine whose rounding for some networks has changed since an earlier release, while its description stayed the same.
type Corrected interface {
	// Corrections names the changes that affect a network. Runs store these names.
	Corrections(*model.Network) []string
}

// ThreadSharer is an Engine whose replicas can lend each other their threads.
type ThreadSharer interface {
	// Sharing returns the engine for replicas that have so many threads together.
	Sharing(threads int) Engine
}

// KernelReporter is an Engine that has several sets of kernels. Its settings decide whether the choice that
// model.Network.BatchedKernels makes among them changes any result.
type KernelReporter interface {
	// HasOneSetOfKernels reports whether a backbone has the same bits with and without BatchedKernels.
	HasOneSetOfKernels() bool
}

// Watched is an Engine whose GPUs can hang, or fail while others wait for them.
type Watched interface {
	// SetPatience bounds the check of the GPUs that precedes the first step: by a timeout, and by a channel that stops it. It comes before Open.
	SetPatience(timeout time.Duration, stop <-chan struct{})
	// Failure returns the error of a GPU for which others may be waiting, or nil. It does not block, and any goroutine may call it.
	Failure() error
}

// Extended is a Replica that has some of the ReplicaExtensions.
type Extended interface {
	Extensions() Capability
}

// ExtensionsOf returns the ReplicaExtensions that a replica has.
func ExtensionsOf(r Replica) Capability {
	if extended, ok := r.(Extended); ok {
		return extended.Extensions()
	}
	return 0
}

// ReplicaHas reports whether a replica has all the wanted ReplicaExtensions.
func ReplicaHas(r Replica, wanted Capability) bool { return ExtensionsOf(r)&wanted == wanted }

// Accelerated is a Replica that keeps rows on its devices. It takes Input.Device, Forward.DeviceMaps, Backward.DeviceOut and
// Backward.DeviceMaps, and updates Blocks.Averages.
type Accelerated interface {
	// Accelerators returns the devices in the order of Several.
	Accelerators() []Accelerator
}

// Accelerators returns the devices of a replica, or nil if rows are to stay on the host.
func Accelerators(r Replica) []Accelerator {
	if a, ok := r.(Accelerated); ok {
		return a.Accelerators()
	}
	return nil
}

// ImageNormalizer is a Replica that is not Accelerated, but can still convert bytes to floats on its device.
type ImageNormalizer interface {
	// NormalizesImages reports whether an evaluation should give Forward its images as bytes.
	NormalizesImages() bool
}

// PixelLocker is an Accelerator that uploads faster from page-locked memory.
type PixelLocker interface {
	// LockPixels page-locks memory from which an evaluation uploads block after block. No upload may be reading it at unlock.
	LockPixels(memory []byte) (unlock func())
}

// LossReporter is an Accelerator of an engine with DeviceLoss.
type LossReporter interface {
	// LossOnHost says why the host has computed the loss of some step after all, or is empty.
	LossOnHost() string
}
