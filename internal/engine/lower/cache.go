package lower

import "slices"

// mostPrograms bounds the size of a Cache. A run needs two stages in two modes, each with a few numbers of rows.
const mostPrograms = 24

// Cache is an LRU cache of compiled programs.
type Cache[K comparable, V any] struct {
	programs map[K]V
	recent   []K // keys, the least recently used first
}

// NewCache returns an empty cache.
func NewCache[K comparable, V any]() *Cache[K, V] { return &Cache[K, V]{programs: map[K]V{}} }

// Get returns the program of a key, and calls create if it is not cached.
func (c *Cache[K, V]) Get(k K, create func() (V, error)) (V, error) {
	if v, ok := c.programs[k]; ok {
		i := slices.Index(c.recent, k)
		c.recent = append(slices.Delete(c.recent, i, i+1), k)
		return v, nil
	}
	v, err := create()
	if err != nil {
		return v, err
	}
	c.programs[k] = v
	c.recent = append(c.recent, k)
	if len(c.recent) > mostPrograms {
		delete(c.programs, c.recent[0])
		c.recent = c.recent[1:]
	}
	return v, nil
}
