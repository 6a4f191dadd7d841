package progress

import (
	"sync"
	"time"
)

// Growing is a phase whose total is discovered while it runs. It is safe for concurrent use.
type Growing struct {
	show  func(Status)
	began time.Time

	mu     sync.Mutex
	status Status // status has the elapsed time at which it was last shown.
}

// LoggedGrowing begins a Growing phase that counts what. If it takes long, its progress goes to the default log, or to that log's
// Display if it has one. The caller must call End.
func LoggedGrowing(what string) *Growing {
	return &Growing{show: defaultShow(), began: time.Now(), status: Status{What: what}}
}

// Add adds done to the count of finished items, and due to the total. If both are 0, the call is only a sign of life.
func (g *Growing) Add(done, due int) {
	advanceBy(done)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.status.Done += done
	g.status.Total += due
	elapsed := time.Since(g.began)
	if !g.status.Finished() && elapsed-g.status.Elapsed >= showInterval {
		g.status.Elapsed = elapsed
		g.show(g.status)
	}
}

// End ends the phase, after the last call of Add.
func (g *Growing) End() {
	if g.status.Elapsed > 0 {
		g.status.Done = g.status.Total
		g.show(g.status)
	}
}
