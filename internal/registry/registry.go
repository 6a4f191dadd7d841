// Package registry holds the components that a program registers beside the built-in ones, so that recipes can name them.
// A program's main function registers them before anything else runs.
package registry

import (
	"fmt"
	"slices"
	"sync"
)

// List holds the registered items in the order of registration. It may be used by several goroutines.
type List[T any] struct {
	mu    sync.RWMutex
	items []T
}

// Add adds an item. It panics if name is empty or in taken, which is a mistake in the program. kind names the item's type in the panic.
func (l *List[T]) Add(kind, name string, taken []string, item T) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if name == "" || slices.Contains(taken, name) {
		panic(fmt.Sprintf("the %s %q is registered twice or has no name", kind, name))
	}
	l.items = append(l.items, item)
}

// All returns the items.
func (l *List[T]) All() []T {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return slices.Clone(l.items)
}
