package metrix

// matrix is a row-major view: row i is data[i*stride : i*stride+cols].
type matrix struct {
	data               []float32
	rows, cols, stride int
}

// dense returns a matrix without gaps between its rows.
func dense(data []float32, rows, cols int) matrix { return matrix{data, rows, cols, cols} }

func (m matrix) row(i int) []float32 { return m.data[i*m.stride:][:m.cols] }

// rowRange returns rows [lo, hi).
func (m matrix) rowRange(lo, hi int) matrix {
	if m.cols == 0 || lo == hi {
		return matrix{nil, hi - lo, m.cols, m.stride}
	}
	return matrix{m.data[lo*m.stride:], hi - lo, m.cols, m.stride}
}

// columns returns columns [lo, hi).
func (m matrix) columns(lo, hi int) matrix {
	if m.rows == 0 || lo == hi {
		return matrix{nil, m.rows, hi - lo, m.stride}
	}
	return matrix{m.data[lo:], m.rows, hi - lo, m.stride}
}

// strided is a view with two strides: element (i, k) is data[i*rowStride+k*colStride].
type strided struct {
	data                 []float32
	rowStride, colStride int
}

func (m matrix) strided() strided    { return strided{m.data, m.stride, 1} }
func (m matrix) transposed() strided { return strided{m.data, 1, m.stride} }

// from returns the view that begins at element (i, k).
func (s strided) from(i, k int) strided {
	s.data = s.data[i*s.rowStride+k*s.colStride:]
	return s
}

// selection is rows of a matrix in another order, read in place: row i is of.row(index[i]).
type selection struct {
	of    matrix
	index []int // nil for the matrix's own order
	rows  int
}

func (m matrix) all() selection               { return selection{m, nil, m.rows} }
func (m matrix) gather(index []int) selection { return selection{m, index, len(index)} }

func (s selection) row(i int) []float32 {
	if s.index != nil {
		i = s.index[i]
	}
	return s.of.row(i)
}

// head returns the first n rows.
func (s selection) head(n int) selection {
	s.rows = n
	return s
}

// symmetrize replaces the leading n x n square M of m by M + M^T, on the threads of t. It goes through the upper triangle in
// tiles of side x side, for the sake of the cache. A task has one row of tiles and its mirror image, so no two tasks share an element.
func (t *team) symmetrize(m matrix, n int) {
	const side = 32
	t.each((n+side-1)/side, func(_, block int) {
		i0 := block * side
		for j0 := i0; j0 < n; j0 += side {
			for i := i0; i < min(i0+side, n); i++ {
				for j := max(j0, i); j < min(j0+side, n); j++ {
					s := m.data[i*m.stride+j] + m.data[j*m.stride+i]
					m.data[i*m.stride+j], m.data[j*m.stride+i] = s, s
				}
			}
		}
	})
}
