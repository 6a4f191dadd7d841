package archive

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/storage/disk"
)

// A Listing describes a tar or Parquet file, with a short text in place of each member's content. With it, one machine can open a
// dataset whose archives other machines have read. This file makes Listings, and Tree.Show uses them.
//
// A Listing has a memberList, with a memberInfo for each member of a tar file or each image of a Parquet file. That entry has either
// the text or, if faultyMember has made it, an error that whoever opens the member gets. damaged marks an error as ErrDamaged,
// unless it is nil or comes from the disk.

// Scannable reports whether a file name has a format that Scan reads.
func Scannable(name string) bool {
	return IsParquet(name) || IsGzip(name) || strings.EqualFold(filepath.Ext(name), ".tar")
}

// StandIn returns the text that a Listing stores in place of a member's content. data is the content, or the beginning of a large
// one (see Wanted). The function may keep or change data. The name of an image in a Parquet file is empty.
type StandIn func(name string, data []byte) (string, error)

// Wanted returns how many leading bytes of a large member a StandIn needs, given the member's name, size and first bytes. If it
// returns an error, the member is not read, and the Listing stores the error in its place.
type Wanted func(name string, size int64, head []byte) (int64, error)

// Scan makes the Listing of an archive. It reads the members of a tar file, or the images of a Parquet file, once and in their
// stored order. name is the name of the archive, and determines its format.
func Scan(name string, file *os.File, wanted Wanted, standIn StandIn) (*Listing, error) {
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	in := bufio.NewReaderSize(io.NewSectionReader(file, 0, info.Size()), 1<<20)
	head, _ := in.Peek(512) // A shorter file gives fewer bytes.
	// An error of standIn says nothing about the archive, so it is returned without the archive's name.
	var standInErr error
	recordingStandIn := func(name string, data []byte) (content string, _ error) {
		content, standInErr = standIn(name, data)
		return content, standInErr
	}
	var l *Listing
	switch {
	case disk.IsLFSPointer(head):
		err = errors.New("it is a pointer of Git LFS; fetch the file with `git lfs pull`")
	case IsParquet(name):
		l, err = scanParquet(&mount{path: name, info: info, file: file}, recordingStandIn)
	case IsGzip(name):
		l, err = scanGzip(in, info.Size(), wanted, recordingStandIn)
	case bytes.HasPrefix(head, []byte(gzipMagic)):
		err = errGzipAsTar // The content is compressed, although the name does not say so.
	default:
		l, err = scanTar(in, wanted, recordingStandIn)
	}
	if err != nil && standInErr == nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return l, standInErr
}

// scanGzip lists a tar file that is compressed with gzip. compressedBytes is the size of that file.
func scanGzip(in io.Reader, compressedBytes int64, wanted Wanted, standIn StandIn) (*Listing, error) {
	z, err := gzip.NewReader(in)
	if err != nil {
		return nil, damaged(err)
	}
	// The limit stops a decompression bomb, which is a small file that expands without bounds.
	limited := &io.LimitedReader{R: z, N: MaxBytes + maxExpansion*compressedBytes}
	l, err := scanTar(limited, wanted, standIn)
	if err == nil {
		_, err = io.Copy(io.Discard, limited) // Reading to the end verifies the checksum.
		err = damaged(err)
	}
	// At the limit, the data seems to end early. The real cause replaces the error about damage that this gives.
	if limited.N == 0 {
		return nil, errExpands
	}
	return l, err
}

// scanTar lists an uncompressed tar file. listTar walks through its headers, and calls back for each regular file.
func scanTar(file io.Reader, wanted Wanted, standIn StandIn) (*Listing, error) {
	in := &countingReader{Reader: file}
	list, err := listTar(in, in.position, func(m memberInfo, content io.Reader) (memberInfo, error) {
		return readMember(content, m, wanted, standIn)
	})
	if err == nil {
		// Building the index refuses names that are too long, repeated or outside the archive. It needs no archive to read from.
		_, err = list.contents(nil)
	}
	return &Listing{members: list}, err
}

// readMember returns the entry of a tar member, with the text of standIn as its content. A small member is read whole. Of a larger
// one, wanted sees the beginning, and says how much to read. The entry has no name yet, since listTar sets that.
func readMember(in io.Reader, m memberInfo, wanted Wanted, standIn StandIn) (memberInfo, error) {
	const smallBytes = 256 << 10
	data := make([]byte, min(m.size, smallBytes))
	_, err := io.ReadFull(in, data)
	if err == nil && m.size > smallBytes {
		wantedBytes, refusal := wanted(m.name, m.size, data)
		if refusal != nil {
			return faultyMember(refusal), nil
		}
		longer := make([]byte, max(wantedBytes, smallBytes))
		alreadyRead := copy(longer, data)
		_, err = io.ReadFull(in, longer[alreadyRead:])
		data = longer
	}
	if err != nil {
		return memberInfo{}, damaged(err)
	}
	text, err := standIn(m.name, data)
	return memberInfo{text: text}, err
}

// scanParquet lists a Parquet file: the text of standIn for each image, and the cells of the other columns. A damaged image or
// column does not end the scan; the Listing stores its error instead. f needs only its path, its info and its open file.
func scanParquet(f *mount, standIn StandIn) (*Listing, error) {
	// The file is opened outside any Tree, so an empty one stands in. The result is always a *Table.
	opened, err := openParquet(new(Tree), f)
	if err != nil {
		return nil, err
	}
	source := opened.(*Table)
	// A listedTable is the copy from which a Table answers without its file. Its schema has only the exported fields.
	listed := &listedTable{
		schema: Table{Columns: source.Columns, Classes: source.Classes, Rows: source.Rows, Image: source.Image, Inferred: source.Inferred, OtherImages: source.OtherImages},
		cells:  map[string][]string{}, faults: map[string]string{}, images: &memberList{},
	}
	if source.Image != "" { // Image names the column of images. A table without one needs no cells.
		if err := listed.addImages(source, standIn); err != nil {
			return nil, err
		}
		if err := listed.addCells(source); err != nil {
			return nil, err
		}
	}
	// The Listing also records which columns are lists, and which are the fields of a struct.
	listed.keepNested(source.Nested())
	listed.nulls, err = source.NullImages() // These are the rows without an image.
	return &Listing{members: listed.images, table: listed}, err
}

// addImages stores the text of standIn for each image of t.
func (l *listedTable) addImages(t *Table, standIn StandIn) error {
	for row := range t.Rows {
		data, err := t.chunkOf(row).value(row) // A chunk is one row group of the image column.
		if errors.Is(err, ErrDamaged) {
			l.images.add(faultyMember(err))
			continue
		}
		if err != nil {
			return err
		}
		text, err := standIn("", data)
		if err != nil {
			return err
		}
		l.images.add(memberInfo{text: text})
	}
	return nil
}

// addCells stores the text of each column of t, except for further columns of images. The cells of the image column are the paths
// of the images.
func (l *listedTable) addCells(t *Table) error {
	for _, name := range append([]string{t.Image}, t.Columns...) {
		if slices.Contains(t.OtherImages, name) {
			continue
		}
		cells, err := t.Column(name)
		if isDiskError(err) {
			return err
		}
		l.cells[name] = cells
		l.faults[name] = "" // An empty fault says that the column can be read.
		if err != nil {
			l.faults[name] = err.Error()
		}
	}
	return nil
}
