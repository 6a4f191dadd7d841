// Package gpulink is the interface that an engine provides for a fabric. In a fabric, the GPUs of all workers sum (all-reduce) among
// themselves, without their hosts. A link is one worker's part of it. This package is separate from package fabric, so that engines
// do not depend on NATS.
package gpulink

import (
	"time"

	"github.com/metrixml/metrix/internal/engine"
)

// Accelerator is an engine.Accelerator that can join a fabric.
type Accelerator interface {
	// NewLink returns a link for all devices of a worker. The receiver is the first of them. An error says why they cannot be linked.
	NewLink(devices []engine.Accelerator) (Link, error)
}

// Link joins the devices of a worker to the devices of the other workers. Any goroutine may call Tally, Abort and Err.
type Link interface {
	// NewID creates the ID of a new fabric. Only one worker calls it.
	NewID() (ID, error)
	// Connect waits for the devices of all workers, and runs the trial sums: all-reduces of known numbers, which show whether the fabric
	// sums correctly. The caller judges their results.
	Connect(Member) (Trial, error)

	// Begin is called after engine.Replica.Begin, and makes that step use the link. The step must be fused: its head, mixup and loss
	// must run on the devices (mixpool.Device).
	Begin()
	// Start queues the all-reduces of the gradients of all weights from the index from on, counted in engine.Blocks.Weights. Their
	// backward passes must have been launched.
	Start(from int) error
	// Wait waits for the sums. The replica then has them as if its worker were the only one. Wait calls computed when the devices have
	// finished the backward pass. The error is exact.ErrRange if this worker's summands were out of range.
	Wait(computed func()) error
	// Total is Tally for use after a successful step. It includes all sums of that step.
	Total() Tally

	// Tally returns what the link has summed so far. It does not block, and may lag a moment behind the devices.
	Tally() Tally
	// Abort ends all sums, and so ends every wait for a sum. It does not block.
	Abort(cause error)
	// Err returns why the link has failed, or nil.
	Err() error
	// Close aborts the link. An error says that its devices hang.
	Close() error
}

// ID names a fabric.
type ID = [128]byte

// Member describes a worker's position in a fabric, and its part in the trial sums.
type Member struct {
	ID       ID
	First    int       // rank of the worker's first device
	Devices  int       // number of devices of all workers
	Summands [][]int64 // summands of the first trial sum, for each of the worker's devices
	Measures bool      // Connect measures the bandwidth; all workers must agree on this

	// LongSums are the lengths of further trial sums. Each device adds the same pattern of 32-bit integers, times its own factor.
	// The result must be that pattern times the sum of the factors.
	LongSums []int
	Factors  []int64 // the factor of each device of all workers
}

// Trial is what Link.Connect has found.
type Trial struct {
	Sums      [][]int64 // result of the first trial sum on each of the worker's devices
	Library   string    // name and version of the collective library
	Network   string    // the library's name for the network; may be empty
	Bandwidth float64   // bytes that a device sends in a second; 0 if it was not measured

	// Right has a number for each long sum. It is the sum's length if all elements are right on all of the worker's devices.
	// Otherwise it is the number of right elements on a device that has wrong ones.
	Right       []int
	NoGPUDirect bool // the library's log says that GPUDirect RDMA is off
}

// Tally counts the sums of a link. All workers run the sums in the same order.
type Tally struct {
	Queued  int64 // sums that the host has queued
	Offered int64 // queued sums whose summands all of the worker's devices have computed
	Ended   int64 // sums that have ended on all of the worker's devices

	Bytes int64 // bytes that the ended sums have sent to other workers, assuming one ring of all devices
	// Busy is the time that the ended sums took. Each counts from when its summands were ready and the sum before it had ended.
	Busy    time.Duration
	Blocked time.Duration // the part of Busy in sums during which the devices cannot compute
}
