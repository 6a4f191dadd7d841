package vectors

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path"

	"github.com/parquet-go/parquet-go"

	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/parts"
)

// Header returns the table of the existing index, without its rows. It reads the manifest, or a few kilobytes of a file.
// If that gives no complete header, it falls back on reading the whole table (Target.Old), which also reports any damage.
func (t *Target) Header(ctx context.Context) (*Table, error) {
	var header Table
	text, err := t.headerText(ctx)
	if errors.Is(err, bucket.ErrAway) { // The store cannot be reached, so the fallback would fail too.
		return nil, err
	}
	if err == nil {
		err = json.Unmarshal(text, &header)
	}
	// Only a part of an index names a column with the rows' positions, in Order. Without a manifest, the target is one part by itself.
	isLonePart := t.Manifest == nil && header.Order != ""
	isComplete := err == nil && header.Format == Format && header.Network != ""
	if isComplete && !isLonePart {
		return &header, nil
	}
	withRows, err := t.Old(ctx) // Another program or release has written the index, or it is damaged.
	if err != nil {
		return nil, err
	}
	return new(withRows.withoutRows()), nil
}

// headerText returns the JSON of the header: from the manifest, or else from the first part or the single file.
func (t *Target) headerText(ctx context.Context) ([]byte, error) {
	address, name := path.Split(t.Address)
	if m := t.Manifest; m != nil {
		if m.About != nil {
			return m.About, nil
		}
		address, name = t.Address, m.Parts[0]
	}
	folder, err := parts.Open(ctx, address)
	if err != nil {
		return nil, err
	}
	defer folder.Close()
	return HeaderOf(ctx, folder, name)
}

// HeaderOf returns the JSON of a file's table without its rows.
func HeaderOf(ctx context.Context, folder *parts.Folder, name string) ([]byte, error) {
	file, err := folder.Read(ctx, name)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	if path.Ext(name) == PartExtension {
		return headerOfParquet(file, file.Size())
	}
	return headerOfNumPy(file)
}

// headerOfParquet returns the table's JSON from the file's metadata. It is empty if the file has none.
func headerOfParquet(f io.ReaderAt, size int64) (text []byte, err error) {
	defer func() { // The Parquet module panics on some damaged files.
		if cause := recover(); cause != nil {
			err = fmt.Errorf("%v", cause)
		}
	}()
	file, err := parquet.OpenFile(f, size, parquet.SkipPageIndex(true), parquet.SkipBloomFilters(true))
	if err != nil {
		return nil, err
	}
	about, _ := file.Lookup(parquetKey)
	return []byte(about), nil
}

// headerOfNumPy returns the table's JSON, cut before the key "paths" of its first column. A JSON string cannot contain that key,
// because its quotes would be escaped.
func headerOfNumPy(f io.ReaderAt) ([]byte, error) {
	const maxHeaderBytes = 16 << 10
	vectors, err := readArrayHeader(f, 0)
	if err != nil {
		return nil, err
	}
	// The second array follows the vectors. It holds the bytes of the JSON, so its rows are its length.
	vectorBytes := vectors.typeNumber * vectors.rows * vectors.dim
	table, err := readArrayHeader(f, vectors.start+vectorBytes)
	if err != nil {
		return nil, err
	}
	text := make([]byte, min(table.rows, maxHeaderBytes))
	if _, err := f.ReadAt(text, table.start); err != nil {
		return nil, err
	}
	text, _, _ = bytes.Cut(text, []byte(`,"paths":[`))
	return append(text, '}'), nil
}
