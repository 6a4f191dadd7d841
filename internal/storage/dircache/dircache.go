// Package dircache lists each folder once, and many folders concurrently, since every call to a network file system waits for
// its server.
//
// A Cache holds listings, and never looks at a folder again. It therefore lives no longer than one command, or one call of the
// Go API. A Scan uses a Cache under a context: it reports progress, and fails once the context is done.
package dircache

import (
	"context"
	"sync"
)

// Cache holds the listings of folders. The zero value is empty, and it is safe for concurrent use.
type Cache struct {
	mu      sync.Mutex
	folders map[string]*folder // folders is indexed by absolute paths.
}

type contextKey struct{}

// With returns a context whose scans share a cache: the one that ctx has, or else c.
func With(ctx context.Context, c *Cache) context.Context {
	if ctx.Value(contextKey{}) != nil {
		return ctx
	}
	return context.WithValue(ctx, contextKey{}, c)
}

func (c *Cache) get(path string) *folder {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.folders[path]
}

func (c *Cache) put(path string, f *folder) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.folders == nil {
		c.folders = map[string]*folder{}
	}
	c.folders[path] = f
}
