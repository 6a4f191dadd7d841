package host

import (
	"github.com/metrixml/metrix/internal/numeric/exact"
	"github.com/metrixml/metrix/optim"
)

// summands is this worker's contribution to the all-reduce of a part of Blocks.Sums. Its integers (package exact)
// need not be stored anywhere. The ring has them written into the buffer that it sends, and has the sums
// of this worker's piece finished in the buffer in which it received the other workers' sums.
type summands struct {
	acc    []int64   // exact sums of shards; nil if there are none
	latest []float32 // one more shard's summands, which are not in acc; nil if there are none
	sums   []float32 // destination of the sums; may be the same slice as latest

	shards    int     // shards of the global batch
	short     bool    // latest is rounded first, so a requested range must begin at a block of exact.AddRounded
	scaled    bool    // all summands are scaled (package gradscale), and so are small integers
	gradients int     // number of leading sums that are gradients; only those are clipped
	clip      float64 // magnitude to which gradients are clipped, if it is above 0
}

// Load implements engine.Summands. It writes this worker's summands from the index lo on to dst.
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

// Add implements engine.Summands. It adds this worker's summands from the index lo on to dst.
func (c *summands) Add(dst []int64, lo int) error {
	if c.acc != nil {
		exact.AddIntegers(dst, c.acc[lo:])
	}
	return c.addLatest(dst, lo)
}

// Floats implements allreduce.Convertible. It returns the summands [lo, hi) if they are the floats of a single shard, which the ring may
// then send as they are, and otherwise nil. Rounded summands take fewer bytes as integers.
func (c *summands) Floats(lo, hi int) []float32 {
	if c.acc != nil || c.short || c.scaled {
		return nil
	}
	return c.latest[lo:hi]
}

// AddFloats implements allreduce.Convertible. It converts the floats that another worker has sent, and adds them to dst.
func (c *summands) AddFloats(dst []int64, x []float32) error {
	return exact.Add(dst, x, c.shards)
}

// Short implements allreduce.Convertible. It writes one block of rounded summands from the index lo on to dst, as 16-bit integers that
// are shifted right by shift bits. A negative shift says that the summands cannot be written so.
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

// add adds one shard's values x to the exact sums, rounded first if short is set. shards is the number of shards of the batch.
func add(sums []int64, x []float32, shards int, short bool) error {
	if short {
		return exact.AddRounded(sums, x, shards)
	}
	return exact.Add(sums, x, shards)
}

// blockInts is the number of sums that are finished at a time. It is small enough for the L1 cache.
const blockInts = 1 << 11

// Finish implements engine.Summands. others has the other workers' sums from the index lo on. Finish adds this worker's summands to
// them, and writes the totals to c.sums as floats, with the gradients clipped.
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

// alone finishes the sums [from, to) of a worker without peers.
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
