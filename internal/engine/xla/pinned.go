package xla

import "unsafe"

// This file keeps host memory fit for copies that run in the background: pinned, which means page-locked (lock.go), and safe from the
// garbage collector.

// pinnedVector is a page-locked vector of the host, which devices can copy without the host's help.
type pinnedVector struct {
	at     any // pointer to the first element
	unlock func()
}

// keepPinned page-locks a vector that callers use again in every step. The name is only a key in g.pinnedVectors. If another vector
// had that name before, it is unlocked.
func keepPinned[E element](g *gradients, name string, x []E) {
	previous, at := g.pinnedVectors[name], unsafe.SliceData(x)
	if previous.at == at {
		return
	}
	if previous.unlock != nil {
		previous.unlock()
	}
	g.pinnedVectors[name] = pinnedVector{at, lock(g.client, x)}
}

// pendingUpload is an upload that may still be running. It refers to the values that it reads, so that the garbage collector keeps
// them.
type pendingUpload struct {
	deviceEvent
	values any
}

// uploadForStep starts to upload values to a device, and does not wait. It returns the buffer, which the caller frees. The values must
// not change until the next step begins, which waits for the upload.
func uploadForStep[E element](g *gradients, to *client, values []E) (handle, error) {
	sent, done, err := startUpload(to, values)
	g.pendingUploads = append(g.pendingUploads, pendingUpload{deviceEvent{to, done}, values})
	return sent, err
}
