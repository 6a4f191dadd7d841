package simulation

import (
	"sync/atomic"
	"time"

	"github.com/metrixml/metrix/internal/machine/diskwatch"
	"github.com/metrixml/metrix/internal/testenv/simnet"
)

// until is the end of a fault.
type until struct{ end atomic.Int64 }

func (u *until) extend(d time.Duration) { u.end.Store(max(u.end.Load(), time.Now().Add(d).UnixNano())) }
func (u *until) left() time.Duration {
	return time.Duration(max(0, u.end.Load()-time.Now().UnixNano()))
}

func (u *until) since() time.Duration { return time.Since(time.Unix(0, u.end.Load())) }

const forever = 1000 * time.Hour

// process is what faults happen to.
type process struct {
	simnet.Sockets
	name   string
	cut    until // the process is cut off from other processes
	frozen until // its engine hangs
	dead   atomic.Bool

	raftDisk diskwatch.Simulated // the disk, if the process is a coordinator
}

func (p *process) CutOff() time.Duration { return p.cut.left() }
func (p *process) Dead() bool            { return p.dead.Load() }

// reset closes all connections.
func (p *process) reset() { p.CloseAll() }
