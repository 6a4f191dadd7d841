package xla

import "github.com/metrixml/metrix/internal/engine/gpurank"

// This file is the device's part of an evaluation (package ranking). The host gives each query a window, a range of similarities, around
// each of its matches. The device counts the gallery's rows of other classes above each window and within it.
//
// A match is a gallery row of the query's class. Its rank follows from the rows that are more similar. The device rounds differently from
// the host, so a window covers the rounding error: rows above it certainly precede the match, and the host decides on those within it.

// gallery implements gpurank.Gallery. It holds the gallery's embeddings (values), labels, IDs and groups on a device.
type gallery struct {
	deviceClient                *client
	shape                       gpurank.Shape
	values, labels, ids, groups handle
}

// IsGPU implements gpurank.Device. It is false for the plugin for CPUs, where the host's own search is faster.
func (a accelerator) IsGPU() bool { return a.gpuName != "" }

// Hold implements gpurank.Device. It uploads the gallery, or returns gpurank.ErrNoRoom. The caller must release the gallery.
func (a accelerator) Hold(shape gpurank.Shape, rows gpurank.Rows) (_ gpurank.Gallery, err error) {
	defer nameStage(&err, "uploading the gallery") // This prefixes an error with the engine and these words.
	if !a.hasRoom(shape.Bytes()) {
		return nil, gpurank.ErrNoRoom
	}
	g := &gallery{deviceClient: a.client, shape: shape}
	g.values, err = uploadLong(g.deviceClient, rows.X) // uploadLong is for large vectors, and needs no staging buffer.
	if err == nil {
		g.labels, err = upload(g.deviceClient, rows.Labels)
	}
	if err == nil {
		g.ids, err = upload(g.deviceClient, rows.IDs)
	}
	if err == nil {
		g.groups, err = upload(g.deviceClient, rows.Groups)
	}
	if err != nil {
		g.Release()
		return nil, err
	}
	return g, nil
}

// Release implements gpurank.Gallery. It frees the buffers on the device, also after an incomplete upload.
func (g *gallery) Release() {
	g.deviceClient.free(g.values, g.labels, g.ids, g.groups)
	g.values, g.labels, g.ids, g.groups = nil, nil, nil, nil
}

// Count implements gpurank.Gallery. A block has some queries, and the ends of their windows in Lower and Upper. Count writes a Tally for
// each window: the numbers of rows above it and in it (Near), and the indices of the first and the last row in it.
func (g *gallery) Count(dst []gpurank.Tally, block gpurank.Block) error {
	windows := len(block.Lower)
	counts := make([]int32, 4*windows) // the four fields of a Tally, each for all windows
	if err := search(g, counts, talliesResult, block); err != nil {
		return err
	}
	for i := range windows {
		dst[i] = gpurank.Tally{Above: counts[i], Near: counts[windows+i], First: counts[2*windows+i], Last: counts[3*windows+i]}
	}
	return nil
}

// Similarities implements gpurank.Gallery. It writes the similarities of the block's first gpurank.Shown queries to all gallery rows.
func (g *gallery) Similarities(dst []float32, b gpurank.Block) error {
	return search(g, dst, similaritiesResult, b)
}

// These constants are the indices of the results of searchProgram.
const talliesResult, similaritiesResult = 0, 1

// search runs the program for a block, and downloads one of its results.
func search[E element](g *gallery, dst []E, result int, block gpurank.Block) (err error) {
	defer nameStage(&err, "ranking")
	searchCall := newInvocation(g.deviceClient)
	// The arguments are in the order of searchProgram's inputs.
	searchCall.arguments = []handle{g.values, g.labels, g.ids, g.groups}
	uploadArgument(searchCall, block.X)
	uploadArgument(searchCall, block.Labels)
	uploadArgument(searchCall, block.IDs)
	uploadArgument(searchCall, block.Groups)
	uploadArgument(searchCall, block.Lower)
	uploadArgument(searchCall, block.Upper)
	// programFor writes the program only once for each key, so the key has the shape, on which the text depends.
	results, err := searchCall.start(g.deviceClient.programFor(programKey{name: "search", more: g.shape}, func() program { return searchProgram(g.shape) }))
	if err != nil {
		return err
	}
	defer g.deviceClient.free(results...)
	return download(g.deviceClient, dst, results[result])
}

// searchProgram returns the program that compares a block of queries with a gallery. Shape.Bytes counts the arrays that XLA keeps for it.
// Each query has s.Matches windows, which are ranges of similarities. For each window, the program returns the four fields of a
// gpurank.Tally, as four vectors one after the other. Its second result is the similarities of the first gpurank.Shown queries.
func searchProgram(s gpurank.Shape) program {
	b := &builder{function: &function{}, precision: highestPrecision} // not TF32, which the bound on the rounding does not cover
	queryCount := s.Queries()                                         // All blocks have this many queries.
	// Each call of b.input declares the program's next argument, so the order of these calls matters.
	declareRows := func(n int) (values, labels, ids, groups tensor) {
		return b.reshape(b.input("f32", n*s.Dim), n, s.Dim), b.input("i32", n), b.input("i64", n), b.input("i64", n)
	}
	values, labels, ids, groups := declareRows(s.Gallery)
	queries, queryLabels, queryIDs, queryGroups := declareRows(queryCount)
	cube := tensor{dims: []int{queryCount, s.Matches, s.Gallery}} // only a shape: [query][window][gallery row]
	// declareEnds declares one end of all windows. The last arguments of broadcast say which dimensions of the result its operand has.
	declareEnds := func() tensor {
		return b.broadcast(b.reshape(b.input("f32", queryCount*s.Matches), queryCount, s.Matches), cube, 0, 1)
	}
	lower := declareEnds()
	upper := declareEnds()

	similarities := b.matmul(queries, values, 1, 1) // It sums over dimension 1 of both, and gives [query][gallery row].
	equalPairs := func(ofQueries, ofGallery tensor) tensor {
		return b.compare("EQ", b.broadcast(ofQueries, similarities, 0), b.broadcast(ofGallery, similarities, 1))
	}
	// Rows with the query's label, ID or group get the similarity -Inf, and so are not counted.
	related := b.do("or", equalPairs(queryIDs, ids), equalPairs(queryGroups, groups))
	similarities = b.do("select", b.do("or", equalPairs(queryLabels, labels), related), b.minusInfinity(similarities), similarities)

	perWindow := b.broadcast(similarities, cube, 0, 2)
	above := b.compare("GT", perWindow, upper)
	near := b.do("and", b.compare("GE", perWindow, lower), b.compare("LE", perWindow, upper))
	row := b.iota(cube, 2) // the index of the gallery row
	one := b.intConstant(row, 1)
	// reduceRows reduces x over the gallery rows for which where holds, to one number for each window. Other rows count as neutral.
	reduceRows := func(operation string, where, x tensor, neutral int) tensor {
		chosen := b.do("select", where, x, b.intConstant(x, neutral))
		return b.reshape(b.reduce(operation, chosen, b.intConstant(tensor{dtype: "i32"}, neutral), 2), queryCount*s.Matches)
	}
	countAbove := reduceRows("add", above, one, 0)
	countNear := reduceRows("add", near, one, 0)
	firstNear := reduceRows("minimum", near, row, s.Gallery)
	lastNear := reduceRows("maximum", near, row, 0)
	tallies := b.concat(0, countAbove, countNear, firstNear, lastNear)
	// b.leading takes the first gpurank.Shown rows along dimension 0. Both results are flat vectors.
	p := b.program(tallies, b.reshape(b.leading(gpurank.Shown, similarities, 0), gpurank.Shown*s.Gallery))
	// A shared program is compiled without CUDA graphs, which would need the same addresses at each launch.
	p.shared = true
	return p
}
