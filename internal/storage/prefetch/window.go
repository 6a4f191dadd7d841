package prefetch

import (
	"slices"
	"sync"
)

// A Window announces its items in lists of listItems, and listsAhead lists beyond the one in use. It keeps as many behind that one, for
// consumers that lag, so at most keptLists are announced and not yet released.
const (
	listItems  = 128
	listsAhead = 2
	keptLists  = 2*listsAhead + 1
)

// Window announces a long sequence of items piece by piece, ahead of consumers that go through it in about its order.
// It is safe for concurrent use.
type Window struct {
	items    int
	announce func(lo, hi int) (release func())

	mu       sync.Mutex
	next     int      // next is the first item that was not announced.
	releases []func() // releases has a function for each list that is kept, the oldest first.
}

// NewWindow returns a window over a number of items, which the caller must close. announce is called with consecutive index ranges.
// It announces these items to a Pool, and returns the function that releases them.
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
		if len(w.releases) > keptLists {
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
