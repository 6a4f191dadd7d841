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
	// An earlier state of the same memory lacks only the fresh rows.
	hasEarlierState := x.Enqueued > 0 && stored.at != nil && stored.n == x.paddedMemory*b.Dim
	if hasEarlierState && fresh == 0 {
		return stored.vector, nil
	}
	var updated handle
	var err error
	if hasEarlierState && fresh > 0 && fresh < int64(size) {
		updated, err = x.enqueue(int(stored.enqueued%int64(size)), int(fresh))
	} else {
		updated, err = uploadLong(x.client, append(slices.Clone(b.Memory), make([]float32, x.paddedMemory*b.Dim-len(b.Memory))...))
	}
	x.free(stored.at)
	*stored = storedMemory{vector{updated, x.paddedMemory * b.Dim}, x.Enqueued}
	return stored.vector, err
}

// enqueue returns the stored memory with n slots replaced by the host's rows. The slots begin at first, and wrap around.
func (x *comparison) enqueue(first, n int) (handle, error) {
	b, size := x.Batch, len(x.Batch.MemoryLabels)
	tail := b.Memory[first*b.Dim : min(first+n, size)*b.Dim]
	v := newInvocation(x.client)
	old := v.argument("f32", x.xbm.n, x.xbm.at)
	rows, bounds := uploadArgument(v, slices.Concat(tail, b.Memory[:n*b.Dim-len(tail)])), uploadArgument(v, []int32{int32(first), int32(size)})
	results, err := v.start(x.programFor(programKey{"enqueue", [4]int{x.paddedMemory, n, b.Dim}, nil}, func() program {
		slot := v.iota(tensor{dims: []int{x.paddedMemory}}, 0)
		bound := func(i int) tensor { return v.broadcast(v.reshape(v.narrow(bounds, 0, i, i+1)), slot) }
		const firstSlot, slotCount = 0, 1 // the elements of bounds
		// newRow is (slot - first) modulo size. A slot is replaced if that is one of the n new rows, and the slot is not padding.
		newRow := v.do("subtract", slot, bound(firstSlot))
		newRow = v.do("select", v.compare("LT", slot, bound(firstSlot)), v.do("add", newRow, bound(slotCount)), newRow)
		replaced := v.do("and", v.compare("LT", newRow, v.literal(newRow, strconv.Itoa(n))), v.compare("LT", slot, bound(slotCount)))
		stored := v.reshape(old, x.paddedMemory, b.Dim)
		return v.program(v.reshape(v.do("select", v.broadcast(replaced, stored, 0), v.indexSelect(v.reshape(rows, n, b.Dim), newRow), stored), old.size()))
	}))
	if err != nil {
		return nil, err
	}
	return results[0], nil
}
