package prefetch

import (
	"slices"
	"sync"
)

// A Window announces listItems items at a time, and listsAhead lists beyond the one in use.
const (
	listItems  = 128
	listsAhead = 2
)

// Window announces a long sequence of items piece by piece, ahead of consumers that go through it in about its order.
// It is safe for concurrent use.
type Window struct {
	items    int
	announce func(lo, hi int) (release func())

	mu       sync.Mutex
	next     int // next is the first item that was not announced.
	releases []func()
}

// NewWindow returns a window over a number of items, which the caller must close. announce is called with consecutive index ranges.
func NewWindow(items int, announce func(lo, hi int) (release func())) *Window {
	return &Window{items: items, announce: announce}
}

// Reach must be called before item k is taken. It announces the items ahead of k, and releases the lists far behind it.
func (w *Window) Reach(k int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for w.next < w.items && w.next <= k+listsAhead*listItems {
		end := min(w.next+listItems, w.items)
		w.releases = append(w.releases, w.announce(w.next, end))
		w.next = end
		if len(w.releases) > 2*listsAhead+1 { // listsAhead lists also stay behind k, for consumers that lag.
			w.releases[0]()
			w.releases = w.releases[1:]
		}
	}
}

// Close releases all lists, after the last call of Reach. It releases the newest list first, so that no read begins only to be
// dropped.
func (w *Window) Close() {
	for _, release := range slices.Backward(w.releases) {
		release()
	}
}
