package allreduce

import (
	"sync/atomic"
	"unsafe"
)

// token is a random value that identifies a lane, and authenticates the connections of a link.
type token [16]byte

// place is the process ID and file descriptor by which another process of this machine opens a lane.
type place struct{ PID, FD uint32 }

// lane is memory shared by two processes, in which one leaves frames for the other. It begins with the token, and a word
// for each slot that says whether the slot is taken, each in its own cache line. The slots follow, and hold one frame each.
type lane struct {
	token            token
	place            place // in the process that made the lane: its ID and the descriptor
	slots, slotBytes int
	memory           []byte
	release          func() error
}

// laneLine is the size of a cache line in bytes.
const laneLine = 64

// laneHead is the number of bytes before the slots of a lane, which begin at a page.
func laneHead(slots int) int {
	const page = 4096
	return (laneLine*(slots+1) + page - 1) &^ (page - 1)
}

func laneBytes(slots, slotBytes int) int { return laneHead(slots) + slots*slotBytes }

// taken returns the shared word that is 1 while a slot holds a frame.
func (l *lane) taken(slot int) *atomic.Uint32 {
	return (*atomic.Uint32)(unsafe.Pointer(&l.memory[laneLine*(slot+1)]))
}

// claim takes a slot for a frame of n bytes. It takes the first free slot, so that few slots are used
// and they stay in the cache.
func (l *lane) claim(n int) (slot int, ok bool) {
	if n > l.slotBytes {
		return 0, false
	}
	for slot = range l.slots {
		if l.taken(slot).CompareAndSwap(0, 1) {
			return slot, true
		}
	}
	return 0, false
}

func (l *lane) free(slot int) { l.taken(slot).Store(0) }

func (l *lane) slot(i int) []byte {
	lo := laneHead(l.slots) + i*l.slotBytes
	return l.memory[lo : lo+l.slotBytes]
}

// find returns the slot in which b begins, if b is in this lane. A nil lane has no slots.
func (l *lane) find(b []byte) (slot int, ok bool) {
	if l == nil || len(b) == 0 {
		return 0, false
	}
	at := uintptr(unsafe.Pointer(unsafe.SliceData(b))) - uintptr(unsafe.Pointer(unsafe.SliceData(l.memory)))
	at -= uintptr(laneHead(l.slots))
	if at >= uintptr(l.slots*l.slotBytes) { // an address below the slots wraps around to a large offset
		return 0, false
	}
	return int(at) / l.slotBytes, true
}

// close releases the lane's memory. A nil lane is closed already.
func (l *lane) close() {
	if l != nil {
		_ = l.release() // nothing could be done about an error
	}
}
