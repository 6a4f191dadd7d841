package xla

import (
	"sync"
	"syscall"
	"unsafe"
)

// cuDNN compiles with NVRTC, which installs handlers for SIGINT and SIGTERM, and puts the earlier ones back without their flags. Go ends
// the process if a signal then reaches a handler without SA_ONSTACK.

// action is the Linux kernel's struct sigaction: handler, flags, restorer and mask.
type action [4]uint64

// handlers keeps the signal handlers of the process while programs are compiled, or run for the first time.
type handlers struct {
	mu        sync.Mutex
	compilers int
	saved     [32]action // by signal: the actions from before the first of the overlapping compilations
}

// keep returns a function that restores the present handlers.
func (h *handlers) keep() (restore func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.compilers == 0 {
		for signal := range h.saved {
			sigaction(signal, nil, &h.saved[signal])
		}
	}
	h.compilers++
	return h.restore
}

func (h *handlers) restore() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.compilers--
	for signal := range h.saved {
		var now action
		sigaction(signal, nil, &now)
		if now != h.saved[signal] && signal != int(syscall.SIGPROF) { // a CPU profile may have begun to use SIGPROF meanwhile
			sigaction(signal, &h.saved[signal], nil)
		}
	}
}

// sigaction sets or gets the action of a signal. It does nothing for a number that is no signal.
func sigaction(signal int, set, get *action) {
	const maskBytes = 8
	_, _, _ = syscall.RawSyscall6(syscall.SYS_RT_SIGACTION, uintptr(signal), uintptr(unsafe.Pointer(set)), uintptr(unsafe.Pointer(get)), maskBytes, 0, 0)
}
