// Package gpulink is what an engine provides for a fabric. It is apart from the package fabric, so that engines do not link NATS.
package gpulink

import (
	"time"

	"github.com/metrixml/metrix/internal/engine"
)

// Accelerator is an engine.Accelerator that can join a fabric.
type Accelerator interface {
	// NewLink returns a link for all devices of a worker, of which the receiver is the first. The error says why they can have none.
	NewLink(devices []engine.Accelerator) (Link, error)
}

// Link joins the devices of a worker to those of the others. Any goroutine may call Tally, Abort and Err.
type Link interface {
	// NewID names a fabric. One worker calls it.
	NewID() (ID, error)
	// Connect waits for the devices of all workers, and makes the first sums.
	Connect(Member) (Trial, error)

	// Begin follows engine.Replica.Begin, and makes that step use the link. The step must be fused.
	Begin()
	// Start queues the sums of all gradients from a weight on, whose backward passes have been launched.
	Start(from int) error
	// Wait waits for the sums, after which the replica has them as that of a single worker would. It calls computed when the devices are
	// through the backward pass. The error is exact.ErrRange if own summands were out of range.
	Wait(computed func()) error
	// Total is Tally after a step that has succeeded, with all of its sums.
	Total() Tally

	// Tally returns what the link has summed so far. It does not block, and may lag a moment behind the devices.
	Tally() Tally
	// Abort ends all sums, and with them every wait for one. It does not block.
	Abort(cause error)
	// Err returns why the link has failed, or nil.
	Err() error
	// Close aborts the link. An error says that its devices hang.
	Close() error
}

// ID names a fabric.
type ID = [128]byte

// Member is the place of a worker in a fabric.
type Member struct {
	ID       ID
	First    int       // the number of its first device
	Devices  int       // of all workers
	Summands [][]int64 // of the first sum, by own device
	Measures bool      // the bandwidth is measured; all workers give the same

	// LongSums are the lengths of further sums. Each device adds one pattern of 32-bit integers, times its factor. The result must be that
	// pattern times the sum of the factors.
	LongSums []int
	Factors  []int64 // by device of all workers
}

// Trial is what Link.Connect has found.
type Trial struct {
	Sums      [][]int64 // by own device
	Library   string    // with its version
	Network   string    // as the library calls it; may be empty
	Bandwidth float64   // bytes that a device sends in a second; 0 if it was not measured

	Right       []int // for each long sum, its length if all own devices have all elements right, and otherwise the count of one that has not
	NoGPUDirect bool  // the library's log says that GPUDirect RDMA is off
}

// Tally counts the sums of a link, which are in the same order on all workers.
type Tally struct {
	Queued  int64 // that the host has begun
	Offered int64 // of these, those whose summands all own devices have computed
	Ended   int64 // on all own devices

	Bytes   int64         // that the ended ones have sent to other workers, in one ring of all devices
	Busy    time.Duration // that they took, each from its summands or the end of the sum before
	Blocked time.Duration // the part of Busy for sums beside which the devices cannot compute
}
