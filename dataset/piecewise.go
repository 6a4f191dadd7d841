package dataset

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/metrixml/metrix/dataset/internal/packfile"
	"github.com/metrixml/metrix/internal/message/errprefix"
	"github.com/metrixml/metrix/internal/storage/bucket"
)

// Pieces is a dataset that tasks read piece by piece, so that neither a task's memory nor its reads grow with the whole.
// It is a *PackPieces, whose pieces are ranges of rows, or a *ShardPieces, whose pieces are tar or Parquet files.
type Pieces interface {
	// Len is the number of pieces.
	Len() int
	// Digest changes with the images and their rows.
	Digest() string
	io.Closer
}

// RowSummary is what holds for all rows of some Pieces.
type RowSummary = packfile.Summary

// OpenPieces is OpenImages for the tasks of metrix embed, which each read only their pieces of a pack or of shards.
// It returns nil and no error if the caller must use OpenImages instead: the dataset can only be opened as a whole, or it has a fault
// that OpenImages reports.
func (r Reading) OpenPieces(ctx context.Context, path string) (Pieces, error) {
	isKnownLayout := slices.Contains(Layouts(), cmp.Or(r.Layout, LayoutAuto))
	if !isKnownLayout {
		return nil, nil
	}
	// The dataset is a pack if its header, packfile.AboutFile, can be read.
	if info, err := os.Stat(filepath.Join(path, packfile.AboutFile)); err == nil && info.Size() > maxHeaderBytes {
		return nil, nil
	}
	var header packIndex
	err := header.read(path, packfile.AboutFile)
	switch {
	case err == nil:
		return header.openPieces(path)
	// The bucket has failed to answer, or the header is broken.
	case bucket.Is(path) && !errors.Is(err, fs.ErrNotExist):
		return nil, errprefix.Dataset.Errorf("open pack %s: %w", path, err)
	// The user has asked for a pack, so OpenImages reports that it is none.
	case r.Layout == LayoutPack:
		return nil, nil
	}
	// The dataset is no pack, but it may consist of shards. If it does not, folder and err are both nil.
	folder, err := r.findShards(ctx, path)
	if folder == nil {
		return nil, err
	}
	return &ShardPieces{folder, r}, nil
}

// maxHeaderBytes is the size above which packfile.AboutFile must be listing the images itself, and is not read as a mere header.
const maxHeaderBytes = 16 << 20
