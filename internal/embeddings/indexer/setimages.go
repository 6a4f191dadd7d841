package indexer

import (
	"cmp"
	"path/filepath"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/embeddings/encoder"
	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/internal/storage/vfs"
)

// setImage is an image of one of the splits of a set.
type setImage struct {
	split          *dataset.Split
	at             int  // index in split.Images
	packed, raw    bool // whether the image is in a pack, and in a raw pack
	existedAtStart bool // whether the image's file existed when the indexing began
}

// key returns the hash of the image's contents.
func (im setImage) key() (vectors.Key, error) { return vectors.KeyOfImage(im.split, im.at, im.raw) }

// listImages lists the images of a source, in the order of the dataset's table if it has one. It also returns the index's table
// with a row for each image, still without keys.
func listImages(e *encoder.Encoder, source Source) ([]setImage, vectors.Table, error) {
	set := source.Set
	t, err := newTable(e, source)
	if err != nil {
		return nil, t, err
	}
	splits := []*dataset.Split{set.Train, set.Test}
	if set.Rest != nil {
		splits = append(splits, set.Rest)
	}
	_, raw := set.Packed()
	var all []setImage
	// splitFolders has the folder of each split, relative to the set's root, from which the paths of the index start.
	splitFolders := map[*dataset.Split]string{}
	for _, split := range splits {
		relative, err := filepath.Rel(set.Root, split.Root)
		if err != nil {
			return nil, t, err
		}
		splitFolders[split] = relative
		for i := range split.Images {
			all = append(all, setImage{split: split, at: i, packed: set.Layout == dataset.LayoutPack, raw: raw})
		}
	}
	if order := set.Order(); order != nil {
		all = permute(all, order)
	}
	t.Grow(len(all))
	for _, entry := range all {
		im := entry.split.Images[entry.at]
		row := vectors.Row{
			Path:    disk.Text(filepath.ToSlash(filepath.Join(splitFolders[entry.split], filepath.FromSlash(im.Path)))),
			Label:   disk.Text(entry.split.Classes[im.Class]),
			Box:     vectors.BoxOf(im.Box),
			Columns: entry.split.Columns(entry.at),
		}
		// A halved set has no splits of its own: only the order of its classes divides it. Its rows then get no split,
		// unless the model was trained on that division (Source.Halves).
		if !set.Halved || source.Halves {
			row.Split = set.Part(entry.split, entry.at)
		}
		t.Append(row)
		// Restricted records that cameras, episodes or groups limit which images a query may be compared with when the index is scored.
		// The groups of a pack count only if the pack has no columns, from which they could be read again.
		losesGroup := im.Group > 0 && entry.packed && len(row.Columns) == 0
		t.Restricted = t.Restricted || im.Camera > 0 || im.Episode > 0 || losesGroup
	}
	return all, t, nil
}

// newTable returns the header of the index that e makes of a source.
func newTable(e *encoder.Encoder, source Source) (vectors.Table, error) {
	set := source.Set
	t := vectors.Table{
		Maker: e.Maker, Checkpoint: e.Path, Reading: source.record(), Fit: e.Network.ChosenFit(), Precision: e.Recipe.Engine.Precision,
		Data: vfs.Abs(cmp.Or(source.Data, ".")), Root: vfs.Abs(cmp.Or(set.Root, ".")),
		BlackGrounds: true, // The index has none of the blank transparent images that releases up to 0.7.0 embedded.
	}
	if address := e.Network.Address(); bucket.Is(address) {
		t.CheckpointAddress = address
	}
	if set.Layout != dataset.LayoutPack {
		return t, nil
	}
	// For a pack, the index also records how the labels were read from the files that were packed.
	t.Packed = &vectors.Reading{Found: set.Origin().Layout, Pattern: set.Origin().Pattern}
	// Rows are matched by their paths below Root. Earlier releases made a pack's Root with filepath.Abs, even of a URL, and an update
	// must find their rows.
	var err error
	t.Root, err = filepath.Abs(set.Root)
	return t, err
}

// permute returns the values at the given indices.
func permute[T any](values []T, order []int) []T {
	out := make([]T, len(order))
	for i, from := range order {
		out[i] = values[from]
	}
	return out
}
