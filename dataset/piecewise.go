package dataset

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/metrixml/metrix/dataset/internal/packfile"
	"github.com/metrixml/metrix/internal/storage/bucket"
)

// Piecewise is OpenImages for the tasks of metrix embed, which each read only their pieces of a pack or of shards. Its result is of use only
// within this module. It is nil for a dataset that must be opened as a whole, or about which OpenImages has more to say.
func (r Reading) Piecewise(ctx context.Context, path string) (io.Closer, error) {
	if !slices.Contains(Layouts(), cmp.Or(r.Layout, LayoutAuto)) {
		return nil, nil
	}
	var x packIndex
	if info, err := os.Stat(filepath.Join(path, packfile.AboutFile)); err == nil && info.Size() > maxHeaderBytes {
		return nil, nil
	}
	err := x.read(path, packfile.AboutFile)
	switch {
	case err == nil:
		return x.openPieces(path)
	case bucket.Is(path) && !errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("dataset: open pack %s: %w", path, err)
	case r.Layout == LayoutPack:
		return nil, nil
	}
	folder, err := r.findShards(ctx, path)
	if folder == nil {
		return nil, err
	}
	return scannedShards{folder, r}, nil
}

// maxHeaderBytes is the size above which packfile.AboutFile lists the images itself.
const maxHeaderBytes = 16 << 20
