package lower

import (
	"cmp"
	"slices"
)

// Pool keeps pieces of memory that are returned, and lends them again for any request that they are large enough
// for. After a few steps the same pieces are reused, whatever the numbers of rows.
type Pool struct {
	allocate   func(bytes int64) (uintptr, error)
	deallocate func(Piece) error
	unit       int64             // sizes are multiples of this number of bytes
	sizes      map[uintptr]int64 // the size of each piece, lent or idle, by address
	idle       []Piece           // pieces that are not lent, sorted by size
}

// Piece is memory outside Go's heap.
type Piece struct {
	Address uintptr
	Bytes   int64
}

// NewPool returns a pool that allocates pieces with allocate, in multiples of unit bytes, and frees them with deallocate.
func NewPool(unit int64, allocate func(int64) (uintptr, error), deallocate func(Piece) error) *Pool {
	return &Pool{allocate: allocate, deallocate: deallocate, unit: unit, sizes: map[uintptr]int64{}}
}

// search returns the index of the first idle piece of at least the given size, or len(p.idle) if there is none.
func (p *Pool) search(bytes int64) int {
	i, _ := slices.BinarySearchFunc(p.idle, bytes, func(x Piece, n int64) int { return cmp.Compare(x.Bytes, n) })
	return i
}

// mostOversize is how many times as large as requested a lent piece can be. Otherwise the small tape of a head could hold the slab of the
// backbone's backward pass, which would then be taken a second time.
const mostOversize = 64

// Get lends a piece of at least the given size. Its content is arbitrary.
func (p *Pool) Get(bytes int64) (Piece, error) {
	bytes = max((bytes+p.unit-1)/p.unit*p.unit, p.unit)
	i := p.search(bytes)
	if i < len(p.idle) && p.idle[i].Bytes <= mostOversize*bytes {
		x := p.idle[i]
		p.idle = slices.Delete(p.idle, i, i+1)
		return x, nil
	}
	// The largest idle piece that is too small is freed, since the new piece can also serve its requests.
	if i > 0 {
		if err := p.free(i - 1); err != nil {
			return Piece{}, err
		}
	}
	address, err := p.allocate(bytes)
	if err != nil && len(p.idle) > 0 { // freeing the idle pieces may make room
		if err := p.Drain(); err != nil {
			return Piece{}, err
		}
		address, err = p.allocate(bytes)
	}
	if err != nil {
		return Piece{}, err
	}
	p.sizes[address] = bytes
	return Piece{address, bytes}, nil
}

// Put returns a piece to the pool. It ignores the zero Piece, and any piece after Close.
func (p *Pool) Put(x Piece) {
	if x.Address != 0 && p.sizes[x.Address] == x.Bytes {
		p.idle = slices.Insert(p.idle, p.search(x.Bytes), x)
	}
}

func (p *Pool) free(i int) error {
	x := p.idle[i]
	p.idle = slices.Delete(p.idle, i, i+1)
	delete(p.sizes, x.Address)
	return p.deallocate(x)
}

// Drain frees all idle pieces, so that there is room for pieces of other sizes.
func (p *Pool) Drain() (err error) {
	for len(p.idle) > 0 && err == nil {
		err = p.free(len(p.idle) - 1)
	}
	return err
}

// Close frees all pieces, lent or not.
func (p *Pool) Close() (first error) {
	for address, bytes := range p.sizes {
		if err := p.deallocate(Piece{address, bytes}); err != nil && first == nil {
			first = err
		}
	}
	clear(p.sizes)
	p.idle = nil
	return first
}
