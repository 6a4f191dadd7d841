package vectors

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strconv"

	"github.com/parquet-go/parquet-go"

	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/internal/storage/parts"
)

// An index in parts is a folder of Parquet files (package parts), whose manifest m lists their names in m.Parts. Each part is a small
// index itself, with the same header as the others. Its rows need not be adjacent in the whole index, so it also stores their positions.
// A Partial (partial.go) is a local file that collects vectors by the keys of their images.

// PartExtension is the file extension of a part, and of an index in parts.
const PartExtension = ".parquet"

// orderColumn is the usual Table.Order: the name of the column in which a part stores each row's position in the whole index.
const orderColumn = "_row"

// maxPreloadBytes is the size up to which a part in a bucket is fetched with one request.
const maxPreloadBytes = 2 << 30

// WritePart writes the given rows of the table all to f as a part, with the vectors that p has collected. Rows without a vector are left
// out. All parts of a table have the same columns. indexPositions[k] is the position of rows[k] in the whole index.
func (p *Partial) WritePart(f *os.File, all *Table, rows, indexPositions []int) error {
	part := all.withoutRows() // The part begins as a copy of the header.
	part.Format = Format      // This is the version of the format that this release writes.
	part.Order = orderColumn
	for all.Columns[part.Order] != nil { // The table may have a column of that name already.
		part.Order += "_1"
	}
	// The columns and boxes are created in advance, so that a part has them even if none of its rows does.
	part.Columns = map[string][]string{}
	for name := range all.Columns {
		part.Columns[name] = []string{}
	}
	if all.Boxes != nil {
		part.Boxes = []Box{}
	}
	var positions []string
	for k, i := range rows {
		if p.Has(all.Contents[i]) { // Contents has the Key of each row's image.
			part.Append(all.Row(i))
			positions = append(positions, strconv.Itoa(indexPositions[k]))
		}
	}
	part.Columns[part.Order] = positions
	return p.write(f, formats[PartExtension], &part)
}

// AddParts adds the vectors of all parts to p, and returns the table of the whole index.
func (p *Partial) AddParts(ctx context.Context, folder *parts.Folder, m *parts.Manifest) (*Table, error) {
	ignoreProgress := func(int) {}
	return p.addAll(ignoreProgress, func(visit visitor) (*Set, error) { return readParts(ctx, folder, m, visit) })
}

// TableOfParts returns the table of the whole index. It reads the vectors, but does not keep them.
func TableOfParts(ctx context.Context, folder *parts.Folder, m *parts.Manifest) (*Table, error) {
	return tableOf(readParts(ctx, folder, m, skipVectors))
}

// CountRows counts the rows of all parts, by their footers.
func CountRows(ctx context.Context, folder *parts.Folder, m *parts.Manifest) (int, error) {
	counts := make([]int, len(m.Parts))
	const concurrentReads = 16
	err := parallel.Each(ctx, concurrentReads, len(counts), func(i int) error {
		file, err := folder.Read(ctx, m.Parts[i])
		if err != nil {
			return err
		}
		defer file.Close()
		counts[i], err = rowsOfPart(file, file.Size(), folder.Address(m.Parts[i]))
		return err
	})
	rows := 0
	for _, n := range counts {
		rows += n
	}
	return rows, err
}

// rowsOfPart reads the number of rows from the footer of a part. size is that of the file in bytes, and name is for errors.
func rowsOfPart(f io.ReaderAt, size int64, name string) (rows int, err error) {
	defer func() { // The Parquet module panics on some damaged files.
		if cause := recover(); cause != nil {
			err = fmt.Errorf("%v", cause)
		}
		if err != nil {
			err = fmt.Errorf("%s cannot be read: %w; if it is damaged, remove it and repeat `metrix embed`", name, err)
		}
	}()
	file, err := parquet.OpenFile(f, size, parquet.SkipPageIndex(true), parquet.SkipBloomFilters(true))
	if err != nil {
		return 0, err
	}
	return int(file.NumRows()), nil
}

// manifestAt returns the manifest of the folder at an address, which lists its parts. It is an error if it or a part is missing.
func manifestAt(ctx context.Context, address string) (*parts.Manifest, error) {
	folder, err := parts.Open(ctx, address)
	if err != nil {
		return nil, err
	}
	defer folder.Close()
	return folder.Manifest(ctx)
}

// currentAt returns the manifest of the folder at an address, or nil if it has none. Unlike manifestAt, it does not check that the
// parts exist.
func currentAt(ctx context.Context, address string) (*parts.Manifest, error) {
	folder, err := parts.Open(ctx, address)
	if err != nil {
		return nil, err
	}
	defer folder.Close()
	return folder.Current(ctx)
}

// readFolder reads an index in parts. It starts again if an update deletes the parts meanwhile, so visit may get a vector
// more than once.
func readFolder(ctx context.Context, address string, visit visitor) (*Set, error) {
	folder, err := parts.Open(ctx, address)
	if err != nil {
		return nil, err
	}
	defer folder.Close()
	const maxAttempts = 3
	for attempt := 1; ; attempt++ {
		m, err := folder.Manifest(ctx)
		if errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("%s is a folder without an index (%w); `metrix embed` makes one", address, err)
		}
		if err != nil {
			return nil, err
		}
		s, err := readParts(ctx, folder, m, visit)
		if attempt == maxAttempts || !errors.Is(err, fs.ErrNotExist) {
			return s, err
		}
	}
}

// ErrNoRows is the error of parts that are all empty.
var ErrNoRows = errors.New("none of the images can be read")

// partRow is a row of a part, with its position in the whole index.
type partRow struct {
	position  int    // position in the index
	readOrder int    // number of rows that were read before it, in all parts
	table     *Table // the table of its part
	row       int    // index in table
}

// readParts reads all parts, and puts their rows in the index's order. If visit is nil, the Set has the vectors in that order, too.
// Otherwise it has none, and visit gets them in the order in which they are read.
func readParts(ctx context.Context, folder *parts.Folder, m *parts.Manifest, visit visitor) (*Set, error) {
	var all *Set // The whole index gets its header from the first part that has rows.
	var rows []partRow
	for k, name := range m.Parts {
		part, err := readPart(ctx, folder, name, visit)
		if err != nil {
			return nil, err
		}
		if part == nil {
			continue
		}
		positions := part.takeOrder()
		if all == nil {
			all = &Set{Table: part.withoutRows(), Dim: part.Dim}
			all.X = slices.Grow(all.X, len(part.X)*(len(m.Parts)-k)) // Parts have about the same size.
		}
		// Maker identifies the model and the preprocessing, and Plan is a hash of the model and the images. Both are the same in all
		// parts of an index.
		if part.Maker != all.Maker || part.Plan != all.Plan || part.Dim != all.Dim || len(positions) != part.Len() {
			return nil, fmt.Errorf("%s does not belong to the other parts; remove it and repeat `metrix embed`", folder.Address(name))
		}
		// BlackGrounds says how transparent images were prepared. It is false in parts that an earlier release has written.
		all.BlackGrounds = all.BlackGrounds && part.BlackGrounds
		all.X = append(all.X, part.X...)
		part.X = nil // rows keeps the part alive, but must not keep its vectors.
		for row, text := range positions {
			position, _ := strconv.Atoi(text) // A row without a position comes first.
			rows = append(rows, partRow{position: position, readOrder: len(rows), table: &part.Table, row: row})
		}
	}
	if all == nil {
		return nil, ErrNoRows
	}
	slices.SortStableFunc(rows, func(a, b partRow) int { return cmp.Compare(a.position, b.position) })
	readOrders := make([]int, len(rows)) // where each row's vector is now in all.X, which is in the order of reading
	for i, r := range rows {
		all.Append(r.table.Row(r.row))
		readOrders[i] = r.readOrder
	}
	if visit == nil {
		permuteRows(all.X, all.Dim, readOrders)
	}
	return all, nil
}

// readPart reads one part. It returns nil for a part without rows.
func readPart(ctx context.Context, folder *parts.Folder, name string, visit visitor) (*Set, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	file, err := folder.Read(ctx, name)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	content, err := file.Preload(maxPreloadBytes) // Parquet makes many small reads, each of which would be a request to a bucket.
	if err != nil {
		return nil, err
	}
	address := folder.Address(name)
	rows, err := rowsOfPart(content, file.Size(), address)
	if rows == 0 { // The part is empty, or err says why its footer cannot be read.
		return nil, err
	}
	return formats[PartExtension].readChecked(content, file.Size(), address, visit)
}

// takeOrder removes the column that Order names, and returns it. It has each row's position in the whole index, as text.
func (t *Table) takeOrder() []string {
	positions := t.Columns[t.Order]
	delete(t.Columns, t.Order)
	t.Order = ""
	if len(t.Columns) == 0 {
		t.Columns = nil
	}
	return positions
}

// permuteRows makes row i of x what was row from[i], in place. It overwrites from.
func permuteRows(x []float32, dim int, from []int) {
	row := func(i int) []float32 { return x[i*dim:][:dim] }
	spare := make([]float32, dim)
	// Each cycle of the permutation is rotated through a spare row. from[i] = i marks a row as done.
	for start := range from {
		copy(spare, row(start))
		i := start
		for from[i] != start {
			next := from[i]
			copy(row(i), row(next))
			from[i] = i
			i = next
		}
		copy(row(i), spare)
		from[i] = i
	}
}
