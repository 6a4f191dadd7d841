package archive

import (
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/parquet-go/parquet-go"
)

// auxiliaryName matches one of these words, or its plural, between characters that are not letters, as in seg_mask or labels.
var auxiliaryName = regexp.MustCompile(`(?i)(^|[^a-z])(mask|seg|segmentation|depth|normal|label|annotation|gt|thumb|thumbnail|audio)s?([^a-z]|$)`)

// IsAuxiliary reports whether a column or a field of a sample is named like something that accompanies an image, such as a mask.
func IsAuxiliary(name string) bool { return auxiliaryName.MatchString(name) }

// chooseImages finds the column of the images and indexes it. It takes the first that exists of: the column "image", a column
// that is declared as images, a binary column that begins with an image file, and a declared column that seems auxiliary.
// A column counts as declared if it is a struct with the field "bytes", or has one of the usual names of an image column.
func (t *Table) chooseImages() error {
	declared, binary, leaves := t.byteColumns()
	// imageColumns are all columns that hold images, and candidates those among them that do not seem auxiliary. Binary columns are
	// examined only if no declared column is a candidate; the choice is then a guess.
	candidates := slices.DeleteFunc(slices.Clone(declared), IsAuxiliary)
	imageColumns := declared
	if len(candidates) == 0 {
		t.Inferred = true
		candidates = slices.DeleteFunc(binary, func(name string) bool { return IsAuxiliary(name) || !t.beginsWithImage(leaves[name]) })
		imageColumns = slices.Concat(candidates, declared)
	}
	switch {
	case len(imageColumns) == 0:
		return nil
	case slices.Contains(candidates, "image"):
		t.Image = "image"
	case len(candidates) > 0:
		t.Image = candidates[0]
	default: // All images seem auxiliary.
		t.Image = imageColumns[0]
	}
	t.OtherImages = slices.DeleteFunc(imageColumns, func(name string) bool { return name == t.Image })
	var err error
	t.chunks, err = t.indexColumn(leaves[t.Image])
	return err
}

// byteColumns returns the names of the columns that store bytes: those that are declared as images, and the other binary ones.
// leaves has the leaf column with the bytes of each.
func (t *Table) byteColumns() (declared, binary []string, leaves map[string]*parquet.Column) {
	leaves = map[string]*parquet.Column{}
	for _, c := range t.file.Root().Columns() {
		leaf := c
		if !c.Leaf() {
			leaf = c.Column("bytes") // Hugging Face stores a struct of bytes and path.
		}
		if !t.storesBytes(leaf) {
			continue
		}
		leaves[c.Name()] = leaf
		isStruct := leaf != c
		if isStruct || slices.Contains([]string{"image", "img", "image_bytes", "bytes", "jpg", "png", "webp"}, c.Name()) {
			declared = append(declared, c.Name())
		} else {
			binary = append(binary, c.Name())
		}
	}
	return declared, binary, leaves
}

// storesBytes reports whether a column has one binary value in each row, and not only nulls.
func (t *Table) storesBytes(c *parquet.Column) bool {
	if c == nil || !c.Leaf() {
		return false
	}
	// A logical type marks bytes as text or the like, and a repetition level above 0 marks a list.
	isBinary := c.Type().Kind() == parquet.ByteArray && c.Type().LogicalType() == nil
	if !isBinary || c.MaxRepetitionLevel() > 0 {
		return false
	}
	for _, group := range t.file.Metadata().RowGroups {
		if group.Columns[c.Index()].MetaData.Statistics.NullCount < group.NumRows {
			return true
		}
	}
	return false
}

// indexColumn returns the chunks of a binary column. A chunk is the column's pages in one row group.
func (t *Table) indexColumn(leaf *parquet.Column) (chunks []*chunk, err error) {
	row := 0
	for _, group := range t.file.Metadata().RowGroups {
		if group.NumRows == 0 {
			continue
		}
		// In Parquet, a value is present if it has the column's greatest definition level, and null otherwise.
		c := &chunk{tree: t.tree, file: t.mount, firstRow: row, presentLevel: leaf.MaxDefinitionLevel()}
		err := c.readPageHeaders(&group.Columns[leaf.Index()].MetaData, int(group.NumRows))
		if err != nil {
			return nil, err
		}
		chunks = append(chunks, c)
		row += int(group.NumRows)
	}
	return chunks, nil
}

// otherMagic matches the first bytes of the formats that net/http does not know: TIFF, PGM and PPM.
var otherMagic = regexp.MustCompile(`^(II\*\x00|MM\x00\*|P[2356]\s)`)

// beginsWithImage reports whether one of the first values of a binary column is an image file.
func (t *Table) beginsWithImage(leaf *parquet.Column) bool {
	const probedRows = 16
	const smallestImage = 12 // bytes
	chunks, err := t.indexColumn(leaf)
	if err != nil || len(chunks) == 0 {
		return false
	}
	// Only the first row group is probed. Its last page tells how many rows it has.
	last := chunks[0].pages[len(chunks[0].pages)-1]
	for row := range min(probedRows, last.firstRow+last.rows) {
		data, err := chunks[0].value(row)
		if err == nil && len(data) >= smallestImage && (strings.HasPrefix(http.DetectContentType(data), "image/") || otherMagic.Match(data)) {
			return true
		}
	}
	return false
}

// NullImages returns the rows in which the image is null, in ascending order.
func (t *Table) NullImages() ([]int, error) {
	if t.listed != nil { // The table comes from a Listing, which has these rows, and not from the file.
		return t.listed.nulls, nil
	}
	var all []int
	for _, c := range t.chunks {
		rows, err := c.nullRows()
		if err != nil {
			return nil, err
		}
		all = append(all, rows...)
	}
	return all, nil
}
