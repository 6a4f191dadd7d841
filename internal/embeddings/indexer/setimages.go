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
	split       *dataset.Split
	at          int
	packed, raw bool // whether the image is in a pack, and in a raw pack
	planned     bool // whether the image's file existed at the start
}

func (im setImage) key() (vectors.Key, error) { return vectors.KeyOfImage(im.split, im.at, im.raw) }

// listImages lists the images of a source, in the order of the dataset's table if it has one. It also returns the index's table
// with a row for each image, still without keys.
func listImages(e *encoder.Encoder, source Source) ([]setImage, vectors.Table, error) {
	set := source.Set
	// BlackGrounds marks the index as free of the blank transparent images that releases up to 0.7.0 embedded.
	t := vectors.Table{Maker: e.Maker, Checkpoint: e.Path, Reading: source.record(), Fit: e.Network.ChosenFit(), BlackGrounds: true}
	t.Precision = e.Recipe.Engine.Precision
	if address := e.Network.Address(); bucket.Is(address) {
		t.CheckpointAddress = address
	}
	t.Data = vfs.Abs(cmp.Or(source.Data, "."))
	t.Root = vfs.Abs(cmp.Or(set.Root, "."))
	if set.Layout == dataset.LayoutPack { // An update must find the rows of earlier releases, which took even a URL for a path.
		root, err := filepath.Abs(set.Root)
		if err != nil {
			return nil, t, err
		}
		t.Root = root
		t.Packed = &vectors.Reading{Found: set.Origin().Layout, Pattern: set.Origin().Pattern}
	}
	splits := []*dataset.Split{set.Train, set.Test}
	if set.Rest != nil {
		splits = append(splits, set.Rest)
	}
	_, raw := set.Packed()
	var all []setImage
	// below has the folder of each split, relative to the set's root, from which the paths of the index start.
	below := map[*dataset.Split]string{}
	for _, split := range splits {
		relative, err := filepath.Rel(set.Root, split.Root)
		if err != nil {
			return nil, t, err
		}
		below[split] = relative
		for i := range split.Images {
			all = append(all, setImage{split: split, at: i, packed: set.Layout == dataset.LayoutPack, raw: raw})
		}
	}
	if order := set.Order(); order != nil {
		all = permute(all, order)
	}
	t.Grow(len(all))
	for _, one := range all {
		im := one.split.Images[one.at]
		row := vectors.Row{
			Path:    disk.Text(filepath.ToSlash(filepath.Join(below[one.split], filepath.FromSlash(im.Path)))),
			Label:   disk.Text(one.split.Classes[im.Class]),
			Box:     vectors.BoxOf(im.Box),
			Columns: one.split.Columns(one.at),
		}
		// A halved set has no splits of its own: only the order of its classes divides it. Its rows then get no split.
		if !set.Halved || source.Halves {
			row.Split = set.Part(one.split, one.at)
		}
		t.Append(row)
		// Restricted records that cameras, episodes or groups limit which images a query may be compared with when the index is scored.
		// The groups of a pack count only if the pack has no columns, from which they could be read again.
		t.Restricted = t.Restricted || im.Camera > 0 || im.Episode > 0 || im.Group > 0 && one.packed && len(row.Columns) == 0
	}
	return all, t, nil
}

func permute[T any](values []T, order []int) []T {
	out := make([]T, len(order))
	for i, from := range order {
		out[i] = values[from]
	}
	return out
}
