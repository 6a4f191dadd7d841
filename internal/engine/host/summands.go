package host

import (
	"github.com/metrixml/metrix/internal/numeric/exact"
	"github.com/metrixml/metrix/optim"
)

// summands are what this worker adds to the sums over all workers of a part of Blocks.Sums. Its integers
// (package exact) need not lie anywhere: the ring asks for them where it sends them, and gives the sums
// of this worker's piece where it has received those of the others.
type summands struct {
	acc    []int64   // sums of shards; nil if there are none
	latest []float32 // one more shard's summands, which are not in acc; nil if there are none
	sums   []float32 // where the sums go; may be latest

	shards    int     // summands of the global batch
	short     bool    // latest is rounded first, so what is asked for begins where a block of exact.AddRounded does
	scaled    bool    // all are scaled (package gradscale), and so small integers
	gradients int     // how many of sums, from the first on, are gradients, which are clipped
	clip      float64 // to this magnitude, if it is above 0
}

// Load implements engine.Summands.
func (c *summands) Load(dst []int64, lo int) error {
	if c.acc == nil {
		clear(dst)
	} else {
		copy(dst, c.acc[lo:])
	}
	return c.addLatest(dst, lo)
}

// Stored returns the summands [lo, hi) if they are complete in memory, or nil. The ring then packs them without a copy.
func (c *summands) Stored(lo, hi int) []int64 {
	if c.acc == nil || c.latest != nil {
		return nil
	}
	return c.acc[lo:hi]
}

// Add implements engine.Summands.
func (c *summands) Add(dst []int64, lo int) error {
	if c.acc != nil {
		exact.AddIntegers(dst, c.acc[lo:])
	}
	return c.addLatest(dst, lo)
}

// Floats implements allreduce.Convertible. Rounded summands take fewer bytes as integers.
func (c *summands) Floats(lo, hi int) []float32 {
	if c.acc != nil || c.short || c.scaled {
		return nil
	}
	return c.latest[lo:hi]
}

// AddFloats implements allreduce.Convertible.
func (c *summands) AddFloats(dst []int64, x []float32) error {
	return exact.Add(dst, x, c.shards)
}

// Short implements allreduce.Convertible.
func (c *summands) Short(dst []byte, lo int) (shift int) {
	if c.acc != nil || !c.short {
		return -1
	}
	return exact.Short(dst, c.latest[lo:], c.shards)
}

func (c *summands) addLatest(dst []int64, lo int) error {
	if c.latest == nil {
		return nil
	}
	return add(dst, c.latest[lo:lo+len(dst)], c.shards, c.short)
}

// add adds one of so many summands to sums, as a run sends them.
func add(sums []int64, x []float32, shards int, short bool) error {
	if short {
		return exact.AddRounded(sums, x, shards)
	}
	return exact.Add(sums, x, shards)
}

// blockInts is how many sums are finished at a time, so few that they stay in the first cache.
const blockInts = 1 << 11

// Finish implements engine.Summands.
func (c *summands) Finish(others []int64, lo int) error {
	for from := 0; from < len(others); from += blockInts {
		block := others[from:min(len(others), from+blockInts)]
		if err := c.Add(block, lo+from); err != nil {
			return err
		}
		sums := c.sums[lo+from:][:len(block)]
		if largest := exact.Float32(sums, block); float64(largest) > c.clip {
			optim.ClipValue(sums[:min(len(sums), max(0, c.gradients-lo-from))], c.clip)
		}
	}
	return nil
}

// alone finishes the sums [from, to) of a worker without others.
func (c *summands) alone(from, to int) error {
	var others [blockInts]int64
	for lo := from; lo < to; lo += blockInts {
		clear(others[:])
		if err := c.Finish(others[:min(blockInts, to-lo)], lo); err != nil {
			return err
		}
	}
	return nil
}
