package retrieval

import "golang.org/x/sys/cpu"

// dotSixRows computes the inner products of six rows with one panel, which is 16 queries side by side (see lanes); dim >= 1.
//
//go:noescape
func dotSixRows(dst *float32, stride int, rows, panel *float32, dim int)

// dotSixRowsWide is dotSixRows with AVX-512.
//
//go:noescape
func dotSixRowsWide(dst *float32, stride int, rows, panel *float32, dim int)

// dotOneRow computes one row against one panel; dim >= 1.
//
//go:noescape
func dotOneRow(dst, row, panel *float32, dim int)

// dotKernel returns the fastest inner product kernel for this machine.
func dotKernel() kernel {
	switch {
	case cpu.X86.HasAVX512F:
		return sixRows(dotSixRowsWide).dot
	case cpu.X86.HasAVX:
		return sixRows(dotSixRows).dot
	}
	return dotPlain
}

// sixRows is an assembly routine that computes six rows against one panel.
type sixRows func(dst *float32, stride int, rows, panel *float32, dim int)

// dot is dotPlain with vector instructions, bit for bit the same.
func (six sixRows) dot(dst []float32, stride int, rows, panel []float32, dim int) {
	m := len(rows) / dim
	if m == 0 {
		return
	}
	_, _ = dst[(m-1)*stride+lanes-1], panel[dim*lanes-1] // the assembly checks no bounds
	i := 0
	for ; i+6 <= m; i += 6 {
		six(&dst[i*stride], stride, &rows[i*dim], &panel[0], dim)
	}
	for ; i < m; i++ {
		dotOneRow(&dst[i*stride], &rows[i*dim], &panel[0], dim)
	}
}
