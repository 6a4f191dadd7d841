package metrix

// Matrix products. One operand is packed into panels of 16 columns, and the micro-kernel (tile) multiplies 6 rows of the other
// with them. Vector lanes are different elements of the result, so every element has the order of summation of a scalar loop:
// blocks of blockInner products are summed from left to right, and added to the element one after the other. Its bits depend on
// the two vectors alone, not on threads, on vector instructions or on its position in the result.
//
// inner is the length of the products' sums within one block, at most blockInner. A panel is inner x lanes floats, row by row, and
// the panels of a block lie one after the other. So the panel that begins with column j begins at the float j*inner.
//
// The operands are views that copy nothing (matrix.go). A matrix is row-major. A strided may be transposed, and has no size of its
// own; a.from(i, k) is its part from element (i, k) on. A selection is rows of the matrix b.of in some order. A team is a set of
// threads, and the type buffers is the scratch memory of one thread (team.go).
const (
	tileRows    = 6         // rows of the result that the micro-kernel computes at a time
	lanes       = 16        // columns of a panel
	groupLanes  = 4 * lanes // the widest kernel takes a group of four panels
	blockInner  = 512       // part of the numerics: another value changes results
	blockRows   = 96        // the unit in which rows are divided among tasks; a multiple of tileRows and lanes
	packedLimit = 1 << 16   // floats of packed panels that fit into the L2 cache
)

// multiply adds a b to dst. a is dst.rows x b.rows. A task is a block of dst. The blocks are made narrower until every thread
// has one. If the team's context ends, the remaining tasks are skipped, and dst is incomplete.
func (t *team) multiply(dst matrix, a strided, b selection) {
	if dst.rows == 0 || b.rows == 0 {
		return
	}
	const height = 10 * blockRows
	// The blocks of height x width elements form a grid of down x across tasks.
	down := (dst.rows + height - 1) / height
	width := packedLimit / blockInner
	for width > lanes && down*((dst.cols+width-1)/width) < t.threads() {
		width /= 2
	}
	across := (dst.cols + width - 1) / width
	t.each(down*across, func(thread, task int) {
		i, j := task/across*height, task%across*width
		end := min(j+width, dst.cols)
		bColumns := b
		bColumns.of = b.of.columns(j, end)
		t.buffers[thread].multiply(dst.rowRange(i, min(i+height, dst.rows)).columns(j, end), a.from(i, 0), bColumns)
	})
}

// multiply is team.multiply on one thread. It packs one block of b after the other into w.panels.
func (w *buffers) multiply(dst matrix, a strided, b selection) {
	for k := 0; k < b.rows; k += blockInner {
		inner := min(blockInner, b.rows-k)
		width := panelColumns(inner)
		for j := 0; j < dst.cols; j += width {
			to := dst.columns(j, min(j+width, dst.cols))
			w.pack(b, k, inner, j, to.cols)
			w.multiplyPanels(to, a.from(0, k), w.panels, inner)
		}
	}
}

// panelColumns returns how many columns of the right operand are taken at a time: whole panels, within packedLimit.
func panelColumns(inner int) int { return packedLimit / inner / lanes * lanes }

// packed is a right operand that is packed once for many products. It has the panels of each block of blockInner rows.
type packed struct {
	blocks []buffers // Only the field panels of each is used.
	rows   int       // the rows of the operand
}

// pack replaces the contents of p by the panels of b.
func (p *packed) pack(b matrix) {
	p.rows = b.rows
	p.blocks = resize(p.blocks, (b.rows+blockInner-1)/blockInner)
	for i := range p.blocks {
		k := i * blockInner
		p.blocks[i].pack(b.all(), k, min(blockInner, b.rows-k), 0, b.cols)
	}
}

// multiplyPacked is multiply with an operand that is already packed.
func (w *buffers) multiplyPacked(dst matrix, a strided, b *packed) {
	for k := 0; k < b.rows; k += blockInner {
		inner := min(blockInner, b.rows-k)
		width := panelColumns(inner)
		for j := 0; j < dst.cols; j += width {
			w.multiplyPanels(dst.columns(j, min(j+width, dst.cols)), a.from(0, k), b.blocks[k/blockInner].panels[j*inner:], inner)
		}
	}
}

// multiplyPanels adds to dst the product of the first inner columns of a with panels. It uses as many panels as cover dst.
func (w *buffers) multiplyPanels(dst matrix, a strided, panels []float32, inner int) {
	for i := 0; i < dst.rows; i += tileRows {
		w.addTiles(dst.rowRange(i, min(i+tileRows, dst.rows)), a.from(i, 0), panels[:padded(dst.cols)*inner], inner)
	}
}

// pack copies inner rows of b from row k on, and cols columns from column j on, to w.panels. The last panel is padded with zeros.
func (w *buffers) pack(b selection, k, inner, j, cols int) {
	const ahead = 8 // The row this far ahead is prefetched.
	w.panels = resize(w.panels, padded(cols)*inner)
	for r := range inner {
		row := b.row(k + r)[j:][:cols]
		whole := cols / lanes * lanes // the columns that fill whole panels
		// spread copies each piece of lanes floats to row r of its panel, and prefetches its last argument. The panels are
		// inner*lanes floats apart.
		spread(w.panels[r*lanes:], inner*lanes, row[:whole], b.row(min(k+r+ahead, b.rows-1))[j:])
		if whole < cols {
			to := w.panels[whole*inner+r*lanes:][:lanes]
			rest := copy(to, row[whole:])
			clear(to[rest:])
		}
	}
}

// padded rounds a number of columns up to whole panels.
func padded(n int) int { return (n + lanes - 1) / lanes * lanes }

// addTiles adds the product of a with the panels to dst, which has at most tileRows rows. Partial tiles go through a buffer.
func (w *buffers) addTiles(dst matrix, a strided, panels []float32, inner int) {
	var rows [tileRows][]float32
	// The kernel always takes tileRows rows. Missing ones repeat the last row, and their results are not used.
	for i := range rows {
		rows[i] = a.data[min(i, dst.rows-1)*a.rowStride:]
	}
	whole := 0 // the number of columns in whole tiles, which the kernel adds straight to dst
	if dst.rows == tileRows {
		whole = dst.cols / lanes * lanes
		w.runKernel(dst, &rows, a.colStride, panels[:whole*inner], inner)
	}
	if whole == dst.cols {
		return
	}
	rest := reuseMatrix(&w.tile, tileRows, padded(dst.cols-whole)) // This is a scratch matrix in the memory of w.tile.
	clear(rest.data)
	w.runKernel(rest, &rows, a.colStride, panels[whole*inner:], inner)
	for i := range dst.rows {
		addTo(dst.row(i)[whole:], rest.row(i)[:dst.cols-whole])
	}
}

// runKernel runs the micro-kernel on tileRows rows of a, whose elements are step apart, and adds the products to dst. With w.fused,
// each multiply-add is rounded once instead of twice.
func (w *buffers) runKernel(dst matrix, a *[tileRows][]float32, step int, panels []float32, inner int) {
	if w.fused {
		fusedTile(dst.data, dst.stride, a, step, panels, inner)
	} else {
		tile(dst.data, dst.stride, a, step, panels, inner)
	}
}

// similarities writes a b^T to dst.
func (t *team) similarities(dst matrix, a, b selection) { t.innerProducts(dst, a, b, false) }

// gram writes the products of the first dst.rows rows of x with all its rows. Of the symmetric square, only the upper half is computed.
func (t *team) gram(dst matrix, x selection) { t.innerProducts(dst, x.head(dst.rows), x, true) }

// innerProducts writes a b^T to dst. It packs a, which has few rows, and reads b in place, so the kernel computes blocks of the
// transposed result. With symmetric, a is the first rows of b, and half of that square is mirrored instead of computed.
func (t *team) innerProducts(dst matrix, a, b selection, symmetric bool) {
	if a.rows == 0 || b.rows == 0 {
		return
	}
	dim := a.of.cols
	t.packTransposed(a)
	// t.blocks makes a task of every blockRows rows of b. It computes the columns [lo, hi) of dst, groupLanes rows at a time.
	t.blocks(b.rows, blockRows, func(thread, lo, hi int) {
		wantedRows := a.rows
		if symmetric {
			wantedRows = min(wantedRows, hi) // the later rows are written by the blocks that mirror them
		}
		for i := 0; i < wantedRows; i += groupLanes {
			width := min(groupLanes, padded(a.rows-i))
			block := reuseMatrix(&t.buffers[thread].tile, blockRows, width) // This is a scratch matrix of the thread.
			panelProducts(block, b, lo, hi, t.panels[i*dim:][:width*dim])
			// block has a row for each row of b and a column for each row of a, so it is transposed into dst.
			for lane := range min(width, wantedRows-i) {
				to, from := dst.row(i + lane)[lo:hi], block.data[lane:]
				for j := range to {
					to[j] = from[j*width]
				}
			}
			hasMirrorImage := symmetric && i < lo // Some of these rows lie above the block on the diagonal.
			if !hasMirrorImage {
				continue
			}
			// The mirror image: the same products are also the elements of the rows [lo, hi) in the columns before lo.
			for j := lo; j < min(hi, a.rows); j++ {
				copy(dst.row(j)[i:min(i+width, lo)], block.row(j-lo))
			}
		}
	})
}

// packTransposed makes the rows of a the lanes of the team's panels. Each group of groupLanes rows is stored in blocks of
// blockInner coordinates, and a block has the group's panels one after the other.
func (t *team) packTransposed(a selection) {
	dim := a.of.cols
	t.panels = resize(t.panels, padded(a.rows)*dim)
	t.blocks(a.rows, groupLanes, func(_, lo, hi int) {
		width := padded(hi - lo)
		group := t.panels[lo*dim:][:width*dim]
		clear(group)
		for k := 0; k < dim; k += blockInner {
			inner := min(blockInner, dim-k)
			for i := range hi - lo {
				// The group's earlier blocks take k*width floats, and this block's earlier panels lanes*inner each.
				panel := group[k*width+i/lanes*lanes*inner:] // [inner, lanes]
				lane := panel[i%lanes:]
				for at, v := range a.row(lo + i)[k:][:inner] {
					lane[at*lanes] = v
				}
			}
		}
	})
}

// panelProducts writes the products of rows [lo, hi) of b with a group of panels, as packTransposed stores it, to dst. dst has
// a column for each lane of the group, and room for hi-lo rows, rounded up to tileRows.
func panelProducts(dst matrix, b selection, lo, hi int, panels []float32) {
	clear(dst.data)
	var rows [tileRows][]float32
	for k, dim := 0, b.of.cols; k < dim; k += blockInner {
		inner := min(blockInner, dim-k)
		for j := lo; j < hi; j += tileRows {
			// As in addTiles, missing rows repeat the last one.
			for i := range rows {
				rows[i] = b.row(min(j+i, hi-1))[k:]
			}
			// The 1 says that the elements of each row are adjacent.
			tile(dst.data[(j-lo)*dst.stride:], dst.stride, &rows, 1, panels[k*dst.cols:][:inner*dst.cols], inner)
		}
	}
}
