package sampler

import (
	"math/bits"

	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/run"
)

// SampleClasses returns the classes whose proxies take part in a step of Partial FC (An et al. 2022), in ascending order. These are
// the classes in labels, and a uniform sample of the other classes without replacement, n in all. There are more than n only if labels
// has more classes. Labels are below classes; negative labels are ignored. n is at most classes.
//
// It takes O(n + classes/64) time if n is small, and O(classes log classes) at most.
func SampleClasses(seed uint64, step run.Step, labels []int32, classes, n int) []int32 {
	taken := make([]uint64, (classes+63)/64) // a bit for each class
	count := 0
	take := func(class int) {
		word, bit := &taken[class/64], uint64(1)<<(class%64)
		if *word&bit == 0 {
			*word |= bit
			count++
		}
	}
	for _, class := range labels {
		if class >= 0 {
			take(int(class))
		}
	}
	r := random.Of(seed, random.ClassSample, uint64(step))
	for count < n {
		take(r.IntN(classes))
	}
	sample := make([]int32, 0, count)
	for i, word := range taken {
		for ; word != 0; word &= word - 1 {
			sample = append(sample, int32(64*i+bits.TrailingZeros64(word)))
		}
	}
	return sample
}
