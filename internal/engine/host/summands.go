package host

import (
	"github.com/metrixml/metrix/internal/numeric/exact"
	"github.com/metrixml/metrix/optim"
)

// summands is this worker's contribution to the all-reduce of a part of Blocks.Sums: shardSums plus lastShard.
// Its integers (package exact) need not be stored anywhere, since the ring asks for them range by range. Load and Add write them
// into a buffer that the ring sends. Finish completes the sums in a buffer that the ring has received. Stored, Floats and Short are
// shortcuts that save a copy or a conversion. All indices count from the start of the part.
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
func (s *summands) Load(dst []int64, lo int) error {
	if s.shardSums == nil {
		clear(dst)
	} else {
		copy(dst, s.shardSums[lo:])
	}
	return s.addLastShard(dst, lo)
}

// Stored returns the summands [lo, hi) if they are complete in memory, or nil. The ring then packs them without a copy.
func (s *summands) Stored(lo, hi int) []int64 {
	if s.shardSums == nil || s.lastShard != nil {
		return nil
	}
	return s.shardSums[lo:hi]
}

// Add implements engine.Summands. It adds this worker's summands from the index lo on to dst.
func (s *summands) Add(dst []int64, lo int) error {
	if s.shardSums != nil {
		exact.AddIntegers(dst, s.shardSums[lo:])
	}
	return s.addLastShard(dst, lo)
}

// Floats implements allreduce.Convertible. It returns the summands [lo, hi) if they are the floats of a single shard, which the ring may
// then send as they are, and otherwise nil. Rounded summands take fewer bytes as integers.
func (s *summands) Floats(lo, hi int) []float32 {
	if s.shardSums != nil || s.short || s.scaled {
		return nil
	}
	return s.lastShard[lo:hi]
}

// AddFloats implements allreduce.Convertible. It converts the floats that another worker has sent, and adds them to dst.
func (s *summands) AddFloats(dst []int64, x []float32) error {
	return exact.Add(dst, x, s.shards)
}

// Short implements allreduce.Convertible. It writes one block of rounded summands from the index lo on to dst, as 16-bit integers that
// are shifted right by shift bits. A negative shift says that the summands cannot be written so.
func (s *summands) Short(dst []byte, lo int) (shift int) {
	if s.shardSums != nil || !s.short {
		return -1
	}
	return exact.Short(dst, s.lastShard[lo:], s.shards)
}

// addLastShard converts lastShard from the index lo on to integers, and adds it to dst.
func (s *summands) addLastShard(dst []int64, lo int) error {
	if s.lastShard == nil {
		return nil
	}
	return add(dst, s.lastShard[lo:lo+len(dst)], s.shards, s.short)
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
// them, and writes the totals to s.totals as floats, with the gradients clipped.
func (s *summands) Finish(others []int64, lo int) error {
	for from := 0; from < len(others); from += blockInts {
		block := others[from:min(len(others), from+blockInts)]
		if err := s.Add(block, lo+from); err != nil {
			return err
		}
		sums := s.totals[lo+from:][:len(block)]
		largest := exact.Float32(sums, block)
		if float64(largest) > s.clip { // ClipValue does nothing if clip is 0.
			gradientsInBlock := min(len(sums), max(0, s.gradientCount-lo-from))
			optim.ClipValue(sums[:gradientsInBlock], s.clip)
		}
	}
	return nil
}

// finishAlone finishes the sums [from, to) of a worker without peers.
func (s *summands) finishAlone(from, to int) error {
	var others [blockInts]int64
	for lo := from; lo < to; lo += blockInts {
		clear(others[:])
		if err := s.Finish(others[:min(blockInts, to-lo)], lo); err != nil {
			return err
		}
	}
	return nil
}
