package lower

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// heap is memory of a limited size.
type heap struct {
	limit, used int64
	next        uintptr
	sizes       map[uintptr]int64
}

func (h *heap) take(bytes int64) (uintptr, error) {
	if h.used+bytes > h.limit {
		return 0, errors.New("full")
	}
	h.next++
	h.used += bytes
	h.sizes[h.next] = bytes
	return h.next, nil
}

func (h *heap) give(x Piece) error {
	address := x.Address
	if h.sizes[address] == 0 {
		return errors.New("not taken")
	}
	h.used -= h.sizes[address]
	delete(h.sizes, address)
	return nil
}

func TestPoolLendsWhatCameBack(t *testing.T) {
	h := &heap{limit: 100, sizes: map[uintptr]int64{}}
	p := NewPool(10, h.take, h.give)
	a, err := p.Get(31)
	require.NoError(t, err)
	assert.Equal(t, int64(40), a.Bytes)
	b, err := p.Get(0)
	require.NoError(t, err)
	assert.Equal(t, int64(10), b.Bytes)
	p.Put(a)
	c, err := p.Get(15)
	require.NoError(t, err)
	assert.Equal(t, a, c, "the piece that came back")
	p.Put(c)
	d, err := p.Get(60) // takes the place of the piece of 40
	require.NoError(t, err)
	assert.Equal(t, int64(70), h.used)
	p.Put(b)
	e, err := p.Get(45) // takes the place of the piece of 10, which came back
	assert.ErrorContains(t, err, "full")
	assert.Zero(t, e)
	p.Put(d)
	require.NoError(t, p.Close())
	assert.Zero(t, h.used)
	p.Put(d) // a straggler finds the pool empty
	assert.Empty(t, p.idle)
}

func TestPoolGivesIdleMemoryBackBeforeItFails(t *testing.T) {
	h := &heap{limit: 100, sizes: map[uintptr]int64{}}
	p := NewPool(10, h.take, h.give)
	var pieces []Piece
	for range 5 {
		x, err := p.Get(20)
		require.NoError(t, err)
		pieces = append(pieces, x)
	}
	for _, x := range pieces[:4] {
		p.Put(x)
	}
	x, err := p.Get(80)
	require.NoError(t, err)
	assert.Equal(t, int64(80), x.Bytes)
	require.NoError(t, p.Close())
	assert.Zero(t, h.used)
}

func TestPoolKeepsALargePieceFromASmallRequest(t *testing.T) {
	h := &heap{limit: 1 << 20, sizes: map[uintptr]int64{}}
	p := NewPool(10, h.take, h.give)
	slab, err := p.Get(10000)
	require.NoError(t, err)
	for range 3 {
		p.Put(slab)
		tape, err := p.Get(10)
		require.NoError(t, err)
		slab, err = p.Get(10000)
		require.NoError(t, err)
		p.Put(tape)
	}
	assert.Equal(t, int64(10010), h.used)
	assert.Equal(t, uintptr(2), h.next, "each piece is taken once")
}
