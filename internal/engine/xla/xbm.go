package xla

import (
	"slices"
	"strconv"
)

// storedMemory is the cross-batch memory on a device, padded with zeros.
type storedMemory struct {
	vector
	enqueued int64 // how many rows had entered the memory in the whole run when this copy was made; see engine.Comparison
}

// memoryRows brings the device's cross-batch memory up to date and returns it. After a step, only that step's rows are uploaded.
func (x *comparison) memoryRows() (vector, error) {
	b, stored := x.Batch, &x.replica.xbm
	size, fresh := len(b.MemoryLabels), x.Enqueued-stored.enqueued
	// follows says that the device has an earlier state of the same memory, which lacks only the fresh rows.
	follows := x.Enqueued > 0 && stored.at != nil && stored.n == x.memory*b.Dim
	if follows && fresh == 0 {
		return stored.vector, nil
	}
	var now handle
	var err error
	if follows && fresh > 0 && fresh < int64(size) {
		now, err = x.enqueue(int(stored.enqueued%int64(size)), int(fresh))
	} else {
		now, err = uploadLong(x.client, append(slices.Clone(b.Memory), make([]float32, x.memory*b.Dim-len(b.Memory))...))
	}
	x.free(stored.at)
	*stored = storedMemory{vector{now, x.memory * b.Dim}, x.Enqueued}
	return stored.vector, err
}

// enqueue returns the stored memory with n slots replaced by the host's rows. The slots begin at first, and wrap around.
func (x *comparison) enqueue(first, n int) (handle, error) {
	b, size := x.Batch, len(x.Batch.MemoryLabels)
	tail := b.Memory[first*b.Dim : min(first+n, size)*b.Dim]
	v := newInvocation(x.client)
	old := v.argument("f32", x.xbm.n, x.xbm.at)
	rows, bounds := send(v, slices.Concat(tail, b.Memory[:n*b.Dim-len(tail)])), send(v, []int32{int32(first), int32(size)})
	results, err := v.start(x.once(purpose{"enqueue", [4]int{x.memory, n, b.Dim}, nil}, func() program {
		slot := v.numbering(tensor{dims: []int{x.memory}}, 0)
		bound := func(i int) tensor { return v.spread(v.reshape(v.narrow(bounds, 0, i, i+1)), slot) }
		at := v.do("subtract", slot, bound(0))
		at = v.do("select", v.compare("LT", slot, bound(0)), v.do("add", at, bound(1)), at)
		replaced := v.do("and", v.compare("LT", at, v.fill(at, strconv.Itoa(n))), v.compare("LT", slot, bound(1)))
		kept := v.reshape(old, x.memory, b.Dim)
		return v.program(v.reshape(v.do("select", v.spread(replaced, kept, 0), v.lookup(v.reshape(rows, n, b.Dim), at), kept), old.size()))
	}))
	if err != nil {
		return nil, err
	}
	return results[0], nil
}
