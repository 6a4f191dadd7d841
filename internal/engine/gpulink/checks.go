package gpulink

import "time"

// These figures are shared by the check of a link and by that among the devices of one worker.

const (
	// ShortSum is the length of the first sum.
	ShortSum = 512
	// HangLimit is how long a sum may last once all devices have computed their summands. With the longest abort, it stays below two minutes.
	HangLimit = 75 * time.Second
	// Odd is a number whose multiples have no pattern.
	Odd = 0x9e3779b97f4a7c15
)

// LongSums returns the lengths of sums of about 1 and 32 MiB, for which NCCL chooses other algorithms than for a short one. Being odd, they
// leave a last partial chunk.
func LongSums() []int { return []int{1<<17 + 3, 1<<22 + 5} }

// Factors returns different positive numbers, whose sum is below 2^32. Unlike multiples of a number, they also show a sum that
// has one device twice in the place of two others.
func Factors(devices int) []int64 {
	n := uint64(devices)
	all := make([]int64, devices)
	for d := range n {
		square := (d + 1) * (d + 1)
		all[d] = int64((square*Odd>>33)/n/n*n + d + 1)
	}
	return all
}
