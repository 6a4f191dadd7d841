package xla

import "github.com/metrixml/metrix/internal/fabric/gpulink"

// The long sums of a link's check are made and compared on the devices, so that they cost no copies.

// checkLongSum returns how many elements of a sum of n are right. That is n only if every own device counts so many.
func (l *link) checkLongSum(m gpulink.Member, n int) (right int, err error) {
	own := make([]handle, len(l.devices))
	defer func() { l.free(own...) }()
	for d, one := range l.devices {
		v := newInvocation(one.client)
		results, err := v.run(patternTimes(v, n, m.Factors[m.First+d]))
		if err != nil {
			return 0, err
		}
		own[d] = results[0]
	}
	if err := allReduceOver[int64](l, own, n, blocking); err != nil {
		return 0, err
	}
	var total int64
	for _, factor := range m.Factors {
		total += factor
	}
	right = n
	for d, one := range l.devices {
		count, err := countRight(one.client, own[d], n, total)
		if err != nil {
			return 0, err
		}
		if count != n { // a faulty device may also give more
			right = count
		}
	}
	return right, nil
}

// patternTimes returns n different 32-bit integers times a factor. They depend on n, so that what is left of another sum does not match.
func patternTimes(v *invocation, n int, factor int64) tensor {
	const odd = -0x61c88647 // whose multiples wrap around without a repetition
	places := v.numbering(tensor{dims: []int{n}}, 0)
	pattern := v.as("i64", v.do("multiply", v.do("add", places, v.integer(places, n)), v.integer(places, odd)))
	return v.do("multiply", pattern, v.spread(v.reshape(send(v, []int64{factor})), pattern))
}

// countRight counts the elements of a sum that equal the pattern times a factor.
func countRight(c *client, sum handle, n int, factor int64) (int, error) {
	v := newInvocation(c)
	got := v.argument("i64", n, sum)
	same := v.as("i32", v.compare("EQ", got, patternTimes(v, n, factor)))
	results, err := v.run(v.reshape(v.reduce("add", same, v.integer(tensor{kind: "i32"}, 0), 0), 1))
	if err != nil {
		return 0, err
	}
	defer c.free(results...)
	count := make([]int32, 1)
	err = download(c, count, results[0])
	return int(count[0]), err
}
