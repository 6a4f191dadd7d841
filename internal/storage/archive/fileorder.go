package archive

import (
	"cmp"
	"path/filepath"
	"slices"
	"strings"

	"github.com/parquet-go/parquet-go/format"
)

// FileOrder plans a pass over the files name(0) to name(n-1), and returns their indices in batches. A pass that reads one batch
// after the other decodes each Parquet page once, however many readers share a batch. Files outside Parquet files keep their
// order, in the first batch.
func (t *Tree) FileOrder(n int, name func(i int) string) [][]int {
	var others []int
	var images []tableImage
	tables := map[string]*Table{}
	for i := range n {
		table, row := t.rowOf(name(i), tables)
		if table == nil {
			others = append(others, i)
		} else {
			images = append(images, tableImage{index: i, table: table, row: row})
		}
	}
	slices.SortStableFunc(images, func(a, b tableImage) int {
		return cmp.Or(strings.Compare(a.table.mount.path, b.table.mount.path), a.row-b.row)
	})
	return append([][]int{others}, batchByPages(images)...)
}

// tableImage is a file of a pass that lies in a row of a Parquet file.
type tableImage struct {
	index int // index of the file in the pass
	table *Table
	row   int
}

// batchByPages cuts images, which are in their stored order, into batches of indices. A batch has the images of one large page, or
// of as many small pages as fit into half of the page cache.
func batchByPages(images []tableImage) (batches [][]int) {
	var lastPage *page
	var batchBytes int64
	for _, image := range images {
		p := image.table.chunkOf(image.row).holder(image.row)
		if p != lastPage {
			if lastPage == nil || batchBytes+p.memoryToDecode() > keptBytes/2 {
				batches = append(batches, nil)
				batchBytes = 0
			}
			batchBytes += p.memoryToDecode()
			lastPage = p
		}
		last := len(batches) - 1
		batches[last] = append(batches[last], image.index)
	}
	return batches
}

// rowOf returns the Parquet file and the row that a path leads to. The table is nil for any other path, and if the file cannot
// be opened, which its reader will report. tables remembers the files.
func (t *Tree) rowOf(name string, tables map[string]*Table) (*Table, int) {
	// The path of an image in a Parquet file is FILE.parquet/ROW/NAME.
	file := filepath.Dir(filepath.Dir(name))
	if t == nil || !IsParquet(file) {
		return nil, 0
	}
	table, known := tables[file]
	if !known {
		table, _ = t.Table(file)
		tables[file] = table
	}
	// A table that comes from a Listing has no pages to decode.
	if table == nil || table.listed != nil {
		return nil, 0
	}
	row, ok := table.parseImageRow(filepath.Base(filepath.Dir(name)))
	if !ok {
		return nil, 0
	}
	return table, row
}

// SlowCodec returns the codec of a Parquet file that the tree has opened, if reading one of its images out of order decodes a
// large page. It returns "" if there is no such file. It must not run concurrently with the first use of an archive.
func (t *Tree) SlowCodec() string {
	const large = 4 << 20
	if t == nil {
		return ""
	}
	var codecs []string
	for _, m := range t.mounts.Range {
		table, ok := m.(*mount).contents.(*Table)
		if !ok {
			continue
		}
		for _, c := range table.chunks {
			for _, p := range c.pages {
				// The images of a dictionary-encoded page lie in the dictionary page, which is then the one that counts.
				p = c.holder(p.firstRow)
				// An image can be read alone from an uncompressed page or a Snappy page. Any other codec must decode the whole page.
				if p.codec != format.Uncompressed && p.codec != format.Snappy && p.expandedSize > large && p.rows > 1 {
					codecs = append(codecs, strings.ToLower(p.codec.String()))
				}
			}
		}
	}
	if len(codecs) == 0 {
		return ""
	}
	// The mounts come in no fixed order, so the first name in the alphabet keeps the result the same.
	return slices.Min(codecs)
}
