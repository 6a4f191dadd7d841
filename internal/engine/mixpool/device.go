package mixpool

import (
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/metrix"
)

// Device is an engine.Accelerator that can fuse a step: it computes all that lies between the backbone's forward and backward pass,
// which is the head, mixup and the loss. It must be able to fuse every step for which Place says so.
//
// A mix counts only for the class of its first image. So each shard mixes the images of some whole classes, and mixes never leave their
// device. The partners are the images that a shard's images are mixed with: those of the same shard, or the whole batch. If the rows
// of a class are not adjacent, the device takes them from the partners, which must then be the whole batch.
type Device interface {
	// FusesLoss reports whether the device has programs for a comparison without mixed images or feature maps.
	FusesLoss(c engine.Comparison) bool
	// Fuse starts the work, and adds the gradients of the head and the proxies to the sums of the step. dMaps are the gradients with
	// respect to s.Maps. finish returns the loss of each of the worker's shards, and completes the batch statistics of forward passes
	// that went through the backbone alone. Call finish once the backward pass is queued.
	Fuse(s Step) (dMaps []engine.DeviceRows, finish func() ([]engine.Value, error), err error)
}

// Step is what Device.Fuse computes. The values in Batch.Embeddings are not read.
type Step struct {
	engine.Comparison
	Devices      []engine.Accelerator // the worker's devices; the first is the receiver of Fuse
	Maps         []engine.DeviceRows  // the feature maps of each of the worker's shards
	ClassRows    int                  // rows that each class has
	WithinShards bool                 // an image's partners come from its own shard
	BFloat16     bool                 // feature maps are rounded before they are mixed
	// Head, if not nil, says that no feature maps are mixed, and describes the forward pass of an own shard through the head. Batch.Embeddings
	// then holds the embeddings once finish has returned.
	Head func(shard int) engine.Forward
	// Pairs lists all mixes of the batch, for losses that count them.
	Pairs func() *metrix.MixedRows
	// Gather completes this worker's rows in x with the rows of the other workers. Scatter adds the other workers' sums to this worker's
	// rows. Both are nil if the run has a single worker. what names the exchange, such as "embeddings", and width is the length of a row.
	Gather  func(what string, x []float32, width int) error
	Scatter func(what string, x []int64, width int) error
}
