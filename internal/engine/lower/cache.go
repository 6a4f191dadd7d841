package lower

import "slices"

// mostPrograms bounds the programs kept: a run needs two stages in two modes with a few numbers of rows each.
const mostPrograms = 24

// Cache keeps the programs that were asked for last.
type Cache[K comparable, V any] struct {
	known  map[K]V
	recent []K // the least recently used first
}

// NewCache returns an empty cache.
func NewCache[K comparable, V any]() *Cache[K, V] { return &Cache[K, V]{known: map[K]V{}} }

// Get returns the program of a key, which is made if it is not there.
func (c *Cache[K, V]) Get(k K, create func() (V, error)) (V, error) {
	if v, ok := c.known[k]; ok {
		i := slices.Index(c.recent, k)
		c.recent = append(slices.Delete(c.recent, i, i+1), k)
		return v, nil
	}
	v, err := create()
	if err != nil {
		return v, err
	}
	c.known[k] = v
	if c.recent = append(c.recent, k); len(c.recent) > mostPrograms {
		delete(c.known, c.recent[0])
		c.recent = c.recent[1:]
	}
	return v, nil
}
