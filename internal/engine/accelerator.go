package engine

import "github.com/metrixml/metrix/model"

// DeviceRows are images, feature maps or gradients in the memory of an Accelerator.
type DeviceRows interface {
	// Release frees the rows. Work that has been started on them goes on. Releasing twice is harmless.
	Release()
}

// Accelerator is a device of a replica on which a step keeps and mixes rows, so that they do not cross the bus. Its methods
// are asynchronous, except for Download, and several goroutines may call them.
type Accelerator interface {
	// Upload copies x to the device, padded with zeros to n rows. x must not change until the result is released.
	Upload(x Input, n int, row model.Shape) (DeviceRows, error)
	// Download waits for all rows of x and copies them to dst.
	Download(dst []float32, x DeviceRows) error
	// Gather concatenates from, and returns the rows with the indices at, or all rows if at is nil. The result is on this device;
	// from is on any one device of the replica.
	Gather(from []DeviceRows, at []int32) (DeviceRows, error)
	// Combine returns weighted sums of rows of this device. The result is bit-identical to metrix.Operator's.
	Combine(c Combination) (DeviceRows, error)
	// Reserve allocates memory for the activations of the given number of forward passes, each of the given number of rows, for a
	// backward pass and an update, and for bytes more. It reports whether that leaves memory to spare. If it does not, or if the device
	// does not report its memory, nothing has changed.
	Reserve(passes, rows int, bytes int64) bool
}

// Combination describes rows that are weighted sums of other rows. Each product is rounded, and the products are added in order.
type Combination struct {
	Base  DeviceRows // initial value of the sums; if it is nil, every row has the same number of terms
	From  DeviceRows
	Terms [][]Term // the terms of each row of the result
	// BFloat16 first rounds the rows of From to bfloat16, so that they equal rows that were transferred in that format.
	BFloat16 bool
}

// Term is a row of Combination.From with its weight.
type Term struct {
	Row    int32
	Weight float32
}
