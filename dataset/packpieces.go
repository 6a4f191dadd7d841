package dataset

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/metrixml/metrix/dataset/internal/packfile"
	"github.com/metrixml/metrix/dataset/internal/phrase"
	"github.com/metrixml/metrix/internal/message/errprefix"
	"github.com/metrixml/metrix/internal/storage/record"
)

// leastRecordRows is the number of rows from which a pack of packfile.EncodedVersion also gets packfile.RecordsFile and
// packfile.PiecesFile, which list its rows in binary form. Earlier releases ignore these files.
const leastRecordRows = 2048

// PackPieces is a pack whose pieces are ranges of rows, in the order in which their images are stored. A task can read one piece
// without loading the whole index. packfile.PiecesFile has a summary of all rows and then one stream of records for each piece.
// The header's field Pieces has the offset at which each piece begins, and last the size of that file.
// A pack is a dataset that has been written as a few large files, and its header is its description in packfile.AboutFile.
type PackPieces struct {
	*packIndex                // the pack's header, which provides Pieces, PiecesSum, Name, Layout, Halved and Pattern
	dir            string     // the pack's folder
	pieces, images packFile   // packfile.PiecesFile, and the stored images
	imageBytes     int64      // size of images
	summary        RowSummary // what holds for all rows, such as their number
}

// openPieces opens the pack as a *PackPieces. It returns nil for a pack without packfile.PiecesFile, which must be opened as a whole.
func (x *packIndex) openPieces(dir string) (Pieces, error) {
	hasPieces := len(x.Pieces) >= 2 // One piece has two offsets, its beginning and its end.
	// Rules, the version of the packing rules, is 0 in packs of older releases. Those that combine datasets list an image twice if it is
	// both a query and in the gallery, so they are opened as a whole too.
	mayListTwice := x.Datasets != nil && x.Rules == 0
	if !hasPieces || mayListTwice {
		return nil, nil
	}
	images, imageBytes, err := x.openImages(dir)
	if err != nil {
		return nil, nil // Opening the whole pack reports the error.
	}
	pieces, piecesBytes, err := openPackFile(dir, packfile.PiecesFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, images.Close()
	}
	if err != nil {
		return nil, errors.Join(errprefix.Dataset.Errorf("open pack %s: %w", dir, err), images.Close())
	}
	p := &PackPieces{packIndex: x, dir: dir, pieces: pieces, images: images, imageBytes: imageBytes}
	// The offsets of the header must fit the file. The summary lies before the first piece.
	if x.Pieces[0] > 0 && slices.IsSorted(x.Pieces) && x.Pieces[p.Len()] == piecesBytes {
		err = p.decodeRange(0, x.Pieces[0], p.decodeSummary)
	} else {
		err = p.damaged(errors.New("it is not that of " + packfile.AboutFile))
	}
	if err != nil {
		return nil, errors.Join(err, p.Close())
	}
	return p, nil
}

// Len, Digest, Summary and Close implement Pieces. Digest changes with the rows, since PiecesSum is the hash of packfile.PiecesFile.

func (p *PackPieces) Len() int            { return len(p.Pieces) - 1 }
func (p *PackPieces) Digest() string      { return fmt.Sprint(p.PiecesSum, p.Layout, p.Halved) }
func (p *PackPieces) Summary() RowSummary { return p.summary }
func (p *PackPieces) Close() error        { return errors.Join(p.pieces.Close(), p.images.Close()) }

// damaged returns the error for a packfile.PiecesFile whose contents are invalid.
func (p *PackPieces) damaged(why error) error {
	return errprefix.Dataset.Errorf("%s is damaged: %w; copy the pack again, or pack the files again", p.pieces.Name(), why)
}

// decodeRange calls read with the stream of records in the bytes [start, end) of packfile.PiecesFile. read need not check for errors:
// a record.Reader keeps its first fault, and Close returns it.
func (p *PackPieces) decodeRange(start, end int64, read func(*record.Reader)) error {
	data := make([]byte, end-start)
	if _, err := p.pieces.ReadAt(data, start); err != nil {
		return errprefix.Dataset.Errorf("%w", err)
	}
	r := record.NewReader(bytes.NewReader(data))
	read(r)
	if err := r.Close(); err != nil {
		return p.damaged(err)
	}
	return nil
}

// decodeSummary reads p.summary. The fields are read in the order in which they are stored. UpTo reads a number, and records a
// fault if it exceeds a limit.
func (p *PackPieces) decodeSummary(r *record.Reader) {
	p.summary = RowSummary{Rows: r.UpTo(packfile.MaxImages), Ordered: r.Bool(), Boxes: r.Bool(), Restricted: r.Bool(), Longest: map[string]string{}}
	// The names of the columns follow, and then the longest value of each.
	for _, name := range r.Texts() {
		p.summary.Longest[name] = r.Text()
	}
}

// Read returns a piece as the test split of a set, which must not be closed, and the index of each row in the whole dataset. The set
// shares p's open file, so it is valid until p is closed.
func (p *PackPieces) Read(piece int) (set *Set, rowIndices []int, err error) {
	err = p.decodeRange(p.Pieces[piece], p.Pieces[piece+1], func(r *record.Reader) { set, rowIndices = p.decodePiece(r) })
	return set, rowIndices, err
}

// decodePiece reads the records of one piece, and returns the results of Read. A fault in the records is recorded in r.
// Each row has a class of its own, named by its label, because the piece does not know the classes of the whole pack.
func (p *PackPieces) decodePiece(r *record.Reader) (*Set, []int) {
	// The set gets a pack of its own that lists only this piece's images, and shares p's open file. Its training split is empty.
	// A split's origin reads the stored bytes of its images, and its decoder turns them into pixels, as the pack's header says.
	piecePack := newPack(p.images)
	empty := Split{Root: p.dir, origin: p.source(piecePack), decoder: decoder{delivery: p.delivery()}}
	pieceSplit := empty
	count := r.UpTo(packfile.MostRowsPerPart)
	rowIndices := make([]int, count)
	pieceSplit.Images = make([]Image, count)
	pieceSplit.Classes = make([]string, count) // Each row has its own entry.
	pieceSplit.parts = make([]string, count)   // A part is the name of a row's split, such as "query".
	pieceSplit.originIndices = span(count)     // 0, 1, 2 and so on: row i is image i of that pack
	piecePack.images = make([]packfile.Stored, count)
	// A row's record has its index, its path, its label, its part, its bounding box, and the place and size of its stored image.
	for i := 0; i < count && r.OK(); i++ {
		rowIndices[i] = r.UpTo(p.summary.Rows - 1)
		imagePath := r.Text()
		pieceSplit.Classes[i] = r.Text()
		pieceSplit.parts[i] = r.Text()
		pieceSplit.Images[i] = Image{Path: imagePath, Class: i, Box: packfile.DecodeBox(r)}
		stored := packfile.DecodeStored(r)
		if min(stored.Width, stored.Height) < 1 || stored.Offset < 0 || stored.Bytes() > p.imageBytes-stored.Offset {
			r.Fail(fmt.Errorf("image %q lies outside the %d bytes of the images", phrase.Clip(imagePath), p.imageBytes))
		}
		r.Fail(checkPackedPath(imagePath)) // It refuses a path that a pack must not have. Fail ignores nil.
		piecePack.images[i] = stored
	}
	// The rows' line numbers and further columns follow. The line numbers are dropped, so that the rows stay in the order of their images.
	decodeColumns(r, []*Split{&pieceSplit})
	pieceSplit.lines = nil
	return &Set{Name: p.Name, Root: p.dir, Layout: LayoutPack, Halved: p.Halved, packedLayout: p.Layout, pattern: p.Pattern, Train: &empty, Test: &pieceSplit}, rowIndices
}
