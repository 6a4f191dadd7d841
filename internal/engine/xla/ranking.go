package xla

import "github.com/metrixml/metrix/internal/engine/gpurank"

// This file is the device's part of an evaluation (package ranking). The host gives each query a window, a range of similarities, around
// each of its matches. The device counts the gallery's rows of other classes above each window and within it.

// gallery implements gpurank.Gallery. It holds the gallery's embeddings (values), labels, IDs and groups on a device.
type gallery struct {
	on                          *client
	shape                       gpurank.Shape
	values, labels, ids, groups handle
}

// IsGPU implements gpurank.Device.
func (a accelerator) IsGPU() bool { return a.gpuName != "" }

// Hold implements gpurank.Device. It uploads the gallery, or returns gpurank.ErrNoRoom.
func (a accelerator) Hold(shape gpurank.Shape, rows gpurank.Rows) (_ gpurank.Gallery, err error) {
	defer nameStage(&err, "uploading the gallery")
	if !a.hasRoom(shape.Bytes()) {
		return nil, gpurank.ErrNoRoom
	}
	g := &gallery{on: a.client, shape: shape}
	g.values, err = uploadLong(g.on, rows.X)
	if err == nil {
		g.labels, err = upload(g.on, rows.Labels)
	}
	if err == nil {
		g.ids, err = upload(g.on, rows.IDs)
	}
	if err == nil {
		g.groups, err = upload(g.on, rows.Groups)
	}
	if err != nil {
		g.Release()
		return nil, err
	}
	return g, nil
}

// Release implements gpurank.Gallery.
func (g *gallery) Release() {
	g.on.free(g.values, g.labels, g.ids, g.groups)
	g.values, g.labels, g.ids, g.groups = nil, nil, nil, nil
}

// Count implements gpurank.Gallery.
func (g *gallery) Count(dst []gpurank.Tally, b gpurank.Block) error {
	n := len(b.Lower)
	counts := make([]int32, 4*n) // the four fields of a Tally, each for all n windows
	if err := search(g, counts, talliesResult, b); err != nil {
		return err
	}
	for i := range n {
		dst[i] = gpurank.Tally{Above: counts[i], Near: counts[n+i], First: counts[2*n+i], Last: counts[3*n+i]}
	}
	return nil
}

// Similarities implements gpurank.Gallery.
func (g *gallery) Similarities(dst []float32, b gpurank.Block) error {
	return search(g, dst, similaritiesResult, b)
}

// The results of searchProgram.
const talliesResult, similaritiesResult = 0, 1

// search runs the program for a block, and downloads one of its results.
func search[E element](g *gallery, dst []E, result int, b gpurank.Block) (err error) {
	defer nameStage(&err, "ranking")
	v := newInvocation(g.on)
	// The arguments are in the order of searchProgram's inputs.
	v.arguments = []handle{g.values, g.labels, g.ids, g.groups}
	uploadArgument(v, b.X)
	uploadArgument(v, b.Labels)
	uploadArgument(v, b.IDs)
	uploadArgument(v, b.Groups)
	uploadArgument(v, b.Lower)
	uploadArgument(v, b.Upper)
	results, err := v.start(g.on.programFor(programKey{name: "search", more: g.shape}, func() program { return searchProgram(g.shape) }))
	if err != nil {
		return err
	}
	defer g.on.free(results...)
	return download(g.on, dst, results[result])
}

// searchProgram returns the program that compares a block of queries with a gallery. Shape.Bytes counts the arrays that XLA keeps for it.
// Each query has s.Matches windows, which are ranges of similarities. For each window, the program returns the four fields of a
// gpurank.Tally, as four vectors one after the other. Its second result is the similarities of the first gpurank.Shown queries.
func searchProgram(s gpurank.Shape) program {
	b := &builder{function: &function{}, precision: highestPrecision} // not TF32, which the bound on the rounding does not cover
	n := s.Queries()
	// Each call of b.input declares the program's next argument, so the order of these calls matters.
	rows := func(n int) (values, labels, ids, groups tensor) {
		return b.reshape(b.input("f32", n*s.Dim), n, s.Dim), b.input("i32", n), b.input("i64", n), b.input("i64", n)
	}
	values, labels, ids, groups := rows(s.Gallery)
	queries, ownLabels, ownIDs, ownGroups := rows(n)
	cube := tensor{dims: []int{n, s.Matches, s.Gallery}} // only a shape: [query][window][gallery row]
	ends := func() tensor { return b.broadcast(b.reshape(b.input("f32", n*s.Matches), n, s.Matches), cube, 0, 1) }
	lower := ends()
	upper := ends()

	similarities := b.matmul(queries, values, 1, 1) // [query][gallery row]
	same := func(own, others tensor) tensor {
		return b.compare("EQ", b.broadcast(own, similarities, 0), b.broadcast(others, similarities, 1))
	}
	// Rows with the query's label, ID or group get the similarity -Inf, and so are not counted.
	related := b.do("or", same(ownIDs, ids), same(ownGroups, groups))
	similarities = b.do("select", b.do("or", same(ownLabels, labels), related), b.minusInfinity(similarities), similarities)

	each := b.broadcast(similarities, cube, 0, 2)
	above := b.compare("GT", each, upper)
	near := b.do("and", b.compare("GE", each, lower), b.compare("LE", each, upper))
	row := b.iota(cube, 2) // the index of the gallery row
	one := b.intConstant(row, 1)
	// fold reduces x over the gallery rows for which where holds, to one number for each window. Other rows count as neutral.
	fold := func(operation string, where, x tensor, neutral int) tensor {
		chosen := b.do("select", where, x, b.intConstant(x, neutral))
		return b.reshape(b.reduce(operation, chosen, b.intConstant(tensor{dtype: "i32"}, neutral), 2), n*s.Matches)
	}
	countAbove := fold("add", above, one, 0)
	countNear := fold("add", near, one, 0)
	firstNear := fold("minimum", near, row, s.Gallery)
	lastNear := fold("maximum", near, row, 0)
	tallies := b.concat(0, countAbove, countNear, firstNear, lastNear)
	p := b.program(tallies, b.reshape(b.leading(gpurank.Shown, similarities, 0), gpurank.Shown*s.Gallery))
	// A shared program is compiled without CUDA graphs, which would need the same addresses at each launch.
	p.shared = true
	return p
}
