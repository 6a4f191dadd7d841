package engine

import "github.com/metrixml/metrix/model"

// DeviceRows are images, feature maps or gradients in the memory of an Accelerator.
type DeviceRows interface {
	// Release frees them. Work that has been started on them goes on. Releasing twice is harmless.
	Release()
}

// Accelerator is a device of a replica on which a step keeps and mixes rows, so that they do not cross the bus. Its methods
// only start their work, but for Download, and several goroutines may call them.
type Accelerator interface {
	// Upload copies x to the device, filled up with zeros to n rows. x must not change until the result is released.
	Upload(x Input, n int, row model.Shape) (DeviceRows, error)
	// Download waits for all rows of x and copies them to dst.
	Download(dst []float32, x DeviceRows) error
	// Gather puts from together, one after the other, and returns its rows at, or all if that is nil. The result is on this device;
	// from is on any one device of the replica.
	Gather(from []DeviceRows, at []int32) (DeviceRows, error)
	// Combine returns weighted sums of rows of this device, with the bits of metrix.Operator.
	Combine(c Combination) (DeviceRows, error)
	// Reserve takes the memory for the activations of so many forward passes of so many rows, for a backward pass and an update, and
	// for further bytes. It reports whether that leaves room to spare; if not, or if the device does not say, nothing has changed.
	Reserve(passes, rows int, bytes int64) bool
}

// Combination is rows that are weighted sums of others. Each product is rounded, and they are added in their order.
type Combination struct {
	Base  DeviceRows // what the sums begin with; if it is nil, every row has the same number of terms
	From  DeviceRows
	Terms [][]Term // by row of the result
	// BFloat16 rounds the rows of From first, as those are that have travelled in that format.
	BFloat16 bool
}

// Term is a row of Combination.From with its weight.
type Term struct {
	Row    int32
	Weight float32
}
