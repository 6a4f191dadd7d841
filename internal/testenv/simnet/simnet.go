// Package simnet is a network and a NATS server for tests in virtual time (testing/synctest). It opens no socket.
package simnet

import (
	"runtime"
	"sync"
	"time"

	"github.com/metrixml/metrix/internal/testenv"
)

// Host is a process on the network. Implementations embed Sockets, and override the faults that they need.
type Host interface {
	CutOff() time.Duration // for how much longer nothing reaches or leaves the host
	Dead() bool            // whether it makes and accepts no more connections
	sockets() *Sockets
}

// Sockets has the open connections of a host. By itself, it is a Host without faults.
type Sockets struct {
	open sync.Map // a set of *conn
}

func (s *Sockets) sockets() *Sockets { return s }

// CutOff implements Host.
func (*Sockets) CutOff() time.Duration { return 0 }

// Dead implements Host.
func (*Sockets) Dead() bool { return false }

// CloseAll breaks all connections.
func (s *Sockets) CloseAll() {
	for c := range s.open.Range {
		_ = c.(*conn).Close() // it cannot fail
	}
}

// IsolateTimers empties the NATS client's pool of timers, now and when end is called: using a timer outside its synctest bubble is a
// fatal error. Call it around synctest.Test, in a test that is not parallel. Under the race detector it also sets GOMAXPROCS to 1,
// because two threads that fire timers of a bubble at once can crash the detector (golang/go#78156).
func IsolateTimers() (end func()) {
	emptyPools := func() {
		runtime.GC()
		runtime.GC() // A sync.Pool survives one collection.
	}
	emptyPools()
	if !testenv.UnderRace {
		return emptyPools
	}
	threads := runtime.GOMAXPROCS(1)
	return func() {
		runtime.GOMAXPROCS(threads)
		emptyPools()
	}
}
