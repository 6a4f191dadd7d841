package xla

import (
	"fmt"
	"os"
	"strconv"

	"github.com/metrixml/metrix/engine"
	"github.com/metrixml/metrix/model"
)

// envFraction is JAX's variable for the part of a GPU's memory that a process may take.
const envFraction = "XLA_PYTHON_CLIENT_MEM_FRACTION"

// memoryFraction returns that part. By default, the rest is what the driver needs.
func memoryFraction() (float32, error) {
	text := os.Getenv(envFraction)
	if text == "" {
		return 0.95, nil
	}
	share, err := strconv.ParseFloat(text, 32)
	if err != nil || !(share > 0 && share <= 1) {
		return 0, fmt.Errorf("xla: %s is %q; it must be above 0 and at most 1, such as 0.5", envFraction, text)
	}
	return float32(share), nil
}

// What training keeps on the device for a weight during an update. A frozen one is there twice, old and new. A trained one has two moments
// and the EMA as well, the gradient as a float and as two integers, and the number of its group.
const (
	frozenWeightBytes  = 2 * 4
	trainedWeightBytes = 2*4*4 + 4 + 2*8 + 4
)

// Memory returns the bytes that a forward pass of so many rows saves for the backward pass, those of the weights with their optimizer
// state and gradients, and those that the device has. All are 0 if it does not say.
func (a accelerator) Memory(rows int) (pass, fixed, limit int64) {
	if limit = a.memoryFigure(limitBytes); limit == 0 {
		return 0, 0, 0
	}
	for _, s := range []model.Stage{model.Trunk, model.Head} {
		programs, err := newStage(a.network, a.precision, key{s, engine.Frozen, rows, a.fusesAttention(), false}, len(a.blocks.Weights))
		if err != nil {
			return 0, 0, 0 // the forward pass reports it
		}
		pass += programs.saved
	}
	all := len(a.blocks.Weights)
	trained := trainedIn(a.training, engine.Part{Hi: all}).size()
	return pass, int64(trainedWeightBytes*trained + frozenWeightBytes*(all-trained)), limit
}

// Reserve implements engine.Accelerator. It allocates the memory once, because others may be using the GPU; the allocator then keeps it
// for this process. A quarter of the limit is left for fragmentation, workspaces and the loss.
func (a accelerator) Reserve(passes, rows int, bytes int64) bool {
	pass, fixed, limit := a.Memory(rows)
	if limit == 0 {
		return false
	}
	// Half as much again as a pass saves is alive while it runs.
	if bytes += fixed + pass*int64(2*passes+1)/2; bytes > limit/4*3 {
		return false
	}
	const piece = 1 << 28 // bytes
	var pieces []handle
	defer func() { a.free(pieces...) }()
	for ; bytes > 0; bytes -= piece {
		v := newInvocation(a.client)
		results, err := v.run(v.spread(send(v, []float32{0}), tensor{dims: []int{piece / 4, 1}}, 1))
		if pieces = append(pieces, results...); err != nil || a.wait(results[0]) != nil {
			return false
		}
	}
	return true
}

// Positions among the statistics of a device's allocator: the most bytes that this process has had, and may have.
const peakBytes, limitBytes = 0, 3

// memoryFigure returns one of these; 0 if the device does not say, like a CPU.
func (c *client) memoryFigure(i int) int64 {
	args := struct {
		header
		device  handle
		inUse   int64
		figures [16]struct {
			value int64
			known bool
		}
	}{device: c.device}
	if call(c.plugin, deviceMemory, &args) != nil || !args.figures[i].known {
		return 0
	}
	return args.figures[i].value
}
