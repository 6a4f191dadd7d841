package mixpool

import (
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/metrix"
)

// Device is an engine.Accelerator that fuses all of such a step between the backbone's forward and backward pass: head, mixup and loss.
// A mix counts only for the class of its first image. So each shard mixes the images of some whole classes, and mixes never leave their
// device. If the rows of a class are not adjacent, it takes them from the partners, which must then be the whole batch.
// It must fuse all that Place says.
type Device interface {
	// FusesLoss reports whether it has programs for a comparison without mixed images or feature maps.
	FusesLoss(c engine.Comparison) bool
	// Fuse starts the work, and adds the gradients of head and proxies to the sums of the step. It returns those with respect to s.Maps. finish
	// returns the loss of each own shard, and completes the batch statistics of forward passes through the backbone alone; call it once the
	// backward pass is queued.
	Fuse(s Step) (dMaps []engine.DeviceRows, finish func() ([]engine.Value, error), err error)
}

// Step is what Device.Fuse computes. The values in Batch.Embeddings are not read.
type Step struct {
	engine.Comparison
	Devices      []engine.Accelerator // of the worker; the first is the receiver
	Maps         []engine.DeviceRows  // by own shard
	ClassRows    int                  // rows that each class has
	WithinShards bool                 // partners are of the same shard
	BFloat16     bool                 // feature maps are rounded before they are mixed
	// Head, if not nil, says that no feature maps are mixed, and describes the forward pass of an own shard through the head. Batch.Embeddings
	// then holds the embeddings once finish has returned.
	Head func(shard int) engine.Forward
	// Pairs lists all mixes of the batch, for losses that count them.
	Pairs func() *metrix.MixedRows
	// Gather completes the own rows in x with those of the other workers, and Scatter adds their sums to the own rows. Both are nil for a
	// worker without others.
	Gather  func(what string, x []float32, width int) error
	Scatter func(what string, x []int64, width int) error
}
