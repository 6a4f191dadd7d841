package metrix

import "golang.org/x/sys/cpu"

// The assembly checks no bounds, and needs a count of panels above 0. With AVX-512, the count must be a multiple of 4.

//go:noescape
func tileAVX2(dst *float32, stride int, a *[tileRows][]float32, step int, panels *float32, inner, count int)

//go:noescape
func tileAVX512(dst *float32, stride int, a *[tileRows][]float32, step int, panels *float32, inner, count int)

//go:noescape
func fusedTileAVX2(dst *float32, stride int, a *[tileRows][]float32, step int, panels *float32, inner, count int)

//go:noescape
func fusedTileAVX512(dst *float32, stride int, a *[tileRows][]float32, step int, panels *float32, inner, count int)

// tile is the micro-kernel of the matrix products: it adds to tileRows rows of dst the products of the rows a with panels, each of
// which holds inner x lanes floats of the other operand. It gives the same bits as tilePlain, which has the formula.
func tile(dst []float32, stride int, a *[tileRows][]float32, step int, panels []float32, inner int) {
	if len(panels) == 0 || !cpu.X86.HasAVX2 {
		tilePlain(dst, stride, a, step, panels, inner)
		return
	}
	wide, rest := countPanels(dst, stride, a, step, panels, inner)
	if wide > 0 {
		tileAVX512(&dst[0], stride, a, step, &panels[0], inner, wide)
	}
	if rest > 0 {
		tileAVX2(&dst[wide*lanes], stride, a, step, &panels[wide*inner*lanes], inner, rest)
	}
}

// fusedTile is tile with one rounding for each multiply-add.
func fusedTile(dst []float32, stride int, a *[tileRows][]float32, step int, panels []float32, inner int) {
	if len(panels) == 0 || !cpu.X86.HasAVX2 || !cpu.X86.HasFMA {
		fusedTilePlain(dst, stride, a, step, panels, inner)
		return
	}
	wide, rest := countPanels(dst, stride, a, step, panels, inner)
	if wide > 0 {
		fusedTileAVX512(&dst[0], stride, a, step, &panels[0], inner, wide)
	}
	if rest > 0 {
		fusedTileAVX2(&dst[wide*lanes], stride, a, step, &panels[wide*inner*lanes], inner, rest)
	}
}

// countPanels checks the bounds of a tile's operands. It returns how many panels AVX-512 takes, and how many are left for AVX2.
func countPanels(dst []float32, stride int, a *[tileRows][]float32, step int, panels []float32, inner int) (wide, rest int) {
	count := len(panels) / (inner * lanes)
	_ = dst[(tileRows-1)*stride+count*lanes-1]
	for i := range a {
		_ = a[i][(inner-1)*step]
	}
	if cpu.X86.HasAVX512F {
		wide = count - count%(groupLanes/lanes)
	}
	return wide, count - wide
}
