package gpulink

import "time"

// Two checks share these figures: the check of a link between workers, and the check among the devices of one worker. Both run trial
// sums, which are all-reduces of known numbers before the first step, because faulty hardware can sum wrongly or hang without an error.

const (
	// ShortSum is the number of elements of the first trial sum.
	ShortSum = 512
	// HangLimit is how long a sum may take once all devices have computed their summands. Even with the time that an abort
	// may take at most, the wait stays below two minutes.
	HangLimit = 75 * time.Second
	// Odd is an odd 64-bit constant whose multiples have no pattern.
	Odd = 0x9e3779b97f4a7c15
)

// LongSums returns the lengths of trial sums of about 1 and 32 MiB, for which NCCL chooses other algorithms than for a short sum.
// The lengths are odd, so that the last chunk is partial.
func LongSums() []int { return []int{1<<17 + 3, 1<<22 + 5} }

// Factors returns a different positive number for each device. Their sum is below 2^32. Unlike the multiples of one number, they also
// expose a sum that counts one device twice in place of two others.
func Factors(devices int) []int64 {
	n := uint64(devices)
	all := make([]int64, devices)
	for d := range n {
		square := (d + 1) * (d + 1)
		// A pseudo-random multiple of n below 2^31/n, plus d+1, which makes the factors differ.
		all[d] = int64((square*Odd>>33)/n/n*n + d + 1)
	}
	return all
}
