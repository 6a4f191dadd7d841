package xla

// Two checks sum a test pattern: the check of a link (link.go), and the check among the devices of a worker (joincheck.go). The summands
// are generated and compared on the devices, so that they cost no copies.

// checkSum returns how many elements of a trial sum of length n are right. The result is n only if every device counts n. Each device adds
// the pattern times its factor. total is the sum of all factors, including other workers'. add replaces each summand by the sum.
func checkSum(devices []*replica, factors []int64, total int64, n int, add func(vectors []handle) error) (right int, err error) {
	vectors := make([]handle, len(devices))
	defer func() { devices[0].free(vectors...) }()
	for d, peer := range devices {
		v := newInvocation(peer.client)
		results, err := v.run(patternTimes(v, n, factors[d]))
		if err != nil {
			return 0, err
		}
		vectors[d] = results[0]
	}
	if err := add(vectors); err != nil {
		return 0, err
	}
	right = n
	for d, peer := range devices {
		count, err := countRight(peer.client, vectors[d], n, total)
		if err != nil {
			return 0, err
		}
		if count != n { // a faulty device may also count more than n
			right = count
		}
	}
	return right, nil
}

// totalOf adds up the factors of a check.
func totalOf(factors []int64) (total int64) {
	for _, factor := range factors {
		total += factor
	}
	return total
}

// patternTimes returns n different 32-bit integers times a factor. They depend on n, so that stale memory from another sum does not match.
func patternTimes(v *invocation, n int, factor int64) tensor {
	const odd = -0x61c88647 // the multiples of an odd number wrap around without repeating
	places := v.iota(tensor{dims: []int{n}}, 0)
	pattern := v.convert("i64", v.do("multiply", v.do("add", places, v.intConstant(places, n)), v.intConstant(places, odd)))
	return v.do("multiply", pattern, v.broadcast(v.reshape(uploadArgument(v, []int64{factor})), pattern))
}

// countRight counts the elements of a sum that equal the pattern times a factor.
func countRight(c *client, sum handle, n int, factor int64) (int, error) {
	v := newInvocation(c)
	got := v.argument("i64", n, sum)
	same := v.convert("i32", v.compare("EQ", got, patternTimes(v, n, factor)))
	results, err := v.run(v.reshape(v.reduce("add", same, v.intConstant(tensor{dtype: "i32"}, 0), 0), 1))
	if err != nil {
		return 0, err
	}
	defer c.free(results...)
	count := make([]int32, 1)
	err = download(c, count, results[0])
	return int(count[0]), err
}
