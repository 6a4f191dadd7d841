package host

import (
	"github.com/metrixml/metrix/internal/numeric/exact"
	"github.com/metrixml/metrix/optim"
)

// summands is this worker's contribution to the all-reduce of a part of Blocks.Sums. Its integers (package exact)
// need not be stored anywhere. The ring has them written into the buffer that it sends, and has the sums
// of this worker's piece finished in the buffer in which it received the other workers' sums.
type summands struct {
	shardSums []int64   // exact sums of shards; nil if there are none
	lastShard []float32 // one more shard's summands, which are not in shardSums; nil if there are none
	totals    []float32 // destination of the sums; may be the same slice as lastShard

	shards        int     // shards of the global batch
	short         bool    // lastShard is rounded first, so a requested range must begin at a block of exact.AddRounded
	scaled        bool    // all summands are scaled (package gradscale), and so are small integers
	gradientCount int     // number of leading sums that are gradients; only those are clipped
	clip          float64 // magnitude to which gradients are clipped, if it is above 0
}

// Load implements engine.Summands. It writes this worker's summands from the index lo on to dst.
func (c *summands) Load(dst []int64, lo int) error {
	if c.shardSums == nil {
		clear(dst)
	} else {
		copy(dst, c.shardSums[lo:])
	}
	return c.addLastShard(dst, lo)
}

// Stored returns the summands [lo, hi) if they are complete in memory, or nil. The ring then packs them without a copy.
func (c *summands) Stored(lo, hi int) []int64 {
	if c.shardSums == nil || c.lastShard != nil {
		return nil
	}
	return c.shardSums[lo:hi]
}

// Add implements engine.Summands. It adds this worker's summands from the index lo on to dst.
func (c *summands) Add(dst []int64, lo int) error {
	if c.shardSums != nil {
		exact.AddIntegers(dst, c.shardSums[lo:])
	}
	return c.addLastShard(dst, lo)
}

// Floats implements allreduce.Convertible. It returns the summands [lo, hi) if they are the floats of a single shard, which the ring may
// then send as they are, and otherwise nil. Rounded summands take fewer bytes as integers.
func (c *summands) Floats(lo, hi int) []float32 {
	if c.shardSums != nil || c.short || c.scaled {
		return nil
	}
	return c.lastShard[lo:hi]
}

// AddFloats implements allreduce.Convertible. It converts the floats that another worker has sent, and adds them to dst.
func (c *summands) AddFloats(dst []int64, x []float32) error {
	return exact.Add(dst, x, c.shards)
}

// Short implements allreduce.Convertible. It writes one block of rounded summands from the index lo on to dst, as 16-bit integers that
// are shifted right by shift bits. A negative shift says that the summands cannot be written so.
func (c *summands) Short(dst []byte, lo int) (shift int) {
	if c.shardSums != nil || !c.short {
		return -1
	}
	return exact.Short(dst, c.lastShard[lo:], c.shards)
}

func (c *summands) addLastShard(dst []int64, lo int) error {
	if c.lastShard == nil {
		return nil
	}
	return add(dst, c.lastShard[lo:lo+len(dst)], c.shards, c.short)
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
// them, and writes the totals to c.totals as floats, with the gradients clipped.
func (c *summands) Finish(others []int64, lo int) error {
	for from := 0; from < len(others); from += blockInts {
		block := others[from:min(len(others), from+blockInts)]
		if err := c.Add(block, lo+from); err != nil {
			return err
		}
		sums := c.totals[lo+from:][:len(block)]
		largest := exact.Float32(sums, block)
		if float64(largest) > c.clip {
			gradientsInBlock := min(len(sums), max(0, c.gradientCount-lo-from))
			optim.ClipValue(sums[:gradientsInBlock], c.clip)
		}
	}
	return nil
}

// finishAlone finishes the sums [from, to) of a worker without peers.
func (c *summands) finishAlone(from, to int) error {
	var others [blockInts]int64
	for lo := from; lo < to; lo += blockInts {
		clear(others[:])
		if err := c.Finish(others[:min(blockInts, to-lo)], lo); err != nil {
			return err
		}
	}
	return nil
}
