package xla

import (
	"cmp"
	"slices"
	"sync"
	"unsafe"

	"github.com/metrixml/metrix/internal/engine"
)

// XLA's plugin for GPUs copies memory that is not page-locked through a staging buffer of the same size. Staging buffers come from a
// page-locked pool that never shrinks. So long vectors are page-locked in place, and devices copy them without the host's help.
// To lock is here always to page-lock: the memory's pages then stay at their physical addresses. Only mu is a mutex.

// area has the arguments of the plugin's functions lockMemory and unlockMemory: a range of host memory. Like all structures of
// arguments, it begins with a header and ends with padding.
type area struct {
	header
	client handle  // the plugin's client object
	data   handle  // the address of the first byte, which is no object of the plugin
	size   uintptr // for lockMemory only
	_      room
}

// locks are the page-locked vectors of a plugin's devices. Locking a vector once serves all devices, and the driver refuses to lock
// it a second time.
type locks struct {
	mu    sync.Mutex
	areas []*lockedArea
}

// lockedArea is a page-locked range of host memory, with the number of its users.
type lockedArea struct {
	data  handle
	size  uintptr
	users int
}

func (a *lockedArea) contains(data handle, size uintptr) bool {
	return uintptr(a.data) <= uintptr(data) && uintptr(data)+size <= uintptr(a.data)+a.size
}

// lock page-locks a vector, unless it is part of a locked one. The memory stays locked until all its users have called unlock.
// With a plugin that cannot lock memory, lock does nothing. A second call of the same unlock has no effect.
func lock[E element](c *client, x []E) (unlock func()) {
	// minor is the minor version of the plugin's PJRT interface, and lockingMinor the first that has lockMemory.
	if c.minor < lockingMinor || len(x) == 0 {
		return func() {}
	}
	data, size := handle(unsafe.SliceData(x)), uintptr(len(x))*unsafe.Sizeof(x[0])
	l := &c.locks
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.IndexFunc(l.areas, func(a *lockedArea) bool { return a.contains(data, size) })
	if i < 0 {
		if err := call(c.plugin, lockMemory, &area{client: c.client, data: data, size: size}); err != nil {
			// Memory that cannot be locked is still copied, only through a staging buffer.
			return func() {}
		}
		i = len(l.areas)
		l.areas = append(l.areas, &lockedArea{data: data, size: size})
	}
	a := l.areas[i]
	a.users++
	return sync.OnceFunc(func() { c.unlockArea(a) })
}

// unlockArea counts one user less, and unlocks the area if that was the last. A failure to unlock is ignored.
func (c *client) unlockArea(a *lockedArea) {
	l := &c.locks
	l.mu.Lock()
	defer l.mu.Unlock()
	a.users--
	if a.users == 0 {
		l.areas = slices.DeleteFunc(l.areas, func(other *lockedArea) bool { return other == a })
		_ = call(c.plugin, unlockMemory, &area{client: c.client, data: a.data})
	}
}

// uploadLong copies a vector as long as the weights to the device, without a staging buffer. It waits for the copy.
// The caller must free the buffer that it returns.
func uploadLong[E element](c *client, x []E) (handle, error) {
	unlock := lock(c, x)
	defer unlock()
	buffer, copyEnded, err := startUpload(c, x) // copyEnded is an event. The vector stays locked until await has seen it.
	return buffer, cmp.Or(err, c.await(copyEnded))
}

// The rest of this file locks images. An accelerator is a replica in its role as an engine.Accelerator.

// LockPixels page-locks memory from which an evaluation uploads block after block. No upload may still be reading it when unlock
// is called.
func (a accelerator) LockPixels(x []byte) (unlock func()) { return lock(a.client, x) }

// batchBuffers is how many buffers a data loader fills in turn.
const batchBuffers = 3

// LockImages page-locks the images of a batch, if their memory has held a recent batch too. Locking memory for a single upload would
// cost more than the copy that it saves.
func (a accelerator) LockImages(x engine.Input) {
	if x.Floats != nil { // Images are either floats or bytes.
		lockIfRecent(a.replica, x.Floats)
	} else {
		lockIfRecent(a.replica, x.Pixels)
	}
}

// lockIfRecent moves a vector to the end of the replica's list of recent batches, and page-locks it if it was already listed. It unlocks
// the batch that drops out of the list. A listed batch whose unlock is nil has been seen only once, and is not locked.
func lockIfRecent[E element](r *replica, x []E) {
	// A batch is recognised by the address of its first element.
	batch := pinnedVector{at: unsafe.SliceData(x)}
	if i := slices.IndexFunc(r.recentBatches, func(other pinnedVector) bool { return other.at == batch.at }); i >= 0 {
		batch = r.recentBatches[i]
		r.recentBatches = slices.Delete(r.recentBatches, i, i+1)
		if batch.unlock == nil {
			batch.unlock = lock(r.client, x)
		}
	}
	r.forgetOlderBatches(batchBuffers - 1) // leaves room for this batch
	r.recentBatches = append(r.recentBatches, batch)
}

// forgetOlderBatches unlocks and forgets all but the n latest batches. At most the latest two are being uploaded, so older ones are
// safe to unlock.
func (r *replica) forgetOlderBatches(n int) {
	excess := max(0, len(r.recentBatches)-n)
	for _, x := range r.recentBatches[:excess] {
		if x.unlock != nil {
			x.unlock()
		}
	}
	r.recentBatches = slices.Delete(r.recentBatches, 0, excess)
}
