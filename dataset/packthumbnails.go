package dataset

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"slices"

	"github.com/metrixml/metrix/dataset/internal/packfile"
	"github.com/metrixml/metrix/internal/message/errprefix"
	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/internal/numeric/thumbnail"
)

// appendThumbnails writes the thumbnails of a part after its images, and adds their size to the part's index x.
func appendThumbnails(x *packfile.PartIndex, out io.Writer, all []packfile.Thumbnail) error {
	bytes, err := packfile.WriteThumbnails(out, all)
	x.Bytes += bytes
	return err
}

// readThumbnails sets thumbnails[k] to the thumbnail of images[k] if the pack has one, and calls done for each thumbnail that it finds.
// A thumbnail is a tiny copy of an image, which serves to find near-duplicates. A pack in parts has them at the end of each part,
// and any other pack in packfile.ThumbnailsFile.
func (p *pack) readThumbnails(ctx context.Context, images pass, thumbnails []thumbnail.Thumbnail, done func()) error {
	// The parts are read as one joined file. p.parts has the size of each, and partEnds the offset at which it ends.
	partEnds := slices.Clone(p.bytesOfEachPart)
	for k := 1; k < len(partEnds); k++ {
		partEnds[k] += partEnds[k-1]
	}
	// indicesByKey maps, for each part, the key of a thumbnail to the indices of the images that need it. The extra map gets all images
	// of a pack without parts.
	indicesByKey := make([]map[packfile.ThumbnailKey][]int, len(partEnds)+1)
	for k, im := range images {
		stored := p.images[im.split.originIndices[im.index]]
		part, _ := slices.BinarySearch(partEnds, stored.Offset+1) // the first part that ends after the offset
		if indicesByKey[part] == nil {
			indicesByKey[part] = map[packfile.ThumbnailKey][]int{}
		}
		key := packfile.KeyOf(stored.SHA256, im.image().Box)
		indicesByKey[part][key] = append(indicesByKey[part][key], k)
	}
	return parallel.Each(ctx, hashers, len(indicesByKey), func(part int) (err error) {
		if indicesByKey[part] == nil { // No image of this part is wanted.
			return nil
		}
		take := func(t *packfile.Thumbnail) {
			for _, k := range indicesByKey[part][t.Key] {
				thumbnails[k] = t.Pixels
				done()
			}
			delete(indicesByKey[part], t.Key)
		}
		dir := images[0].split.Root
		if part < len(partEnds) {
			size := p.bytesOfEachPart[part]
			err = packfile.ReadThumbnails(io.NewSectionReader(p, partEnds[part]-size, size), take)
		} else {
			err = readThumbnailsFile(dir, take)
		}
		if err != nil {
			return errprefix.Dataset.Errorf("the thumbnails of the pack %s cannot be read: %w; if they are damaged, copy it again, or pack the files again", dir, err)
		}
		return nil
	})
}

// readThumbnailsFile calls take with each thumbnail of a pack without parts. A pack that lacks the file has no thumbnails.
func readThumbnailsFile(dir string, take func(*packfile.Thumbnail)) error {
	src, size, err := openPackFile(dir, packfile.ThumbnailsFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return errors.Join(packfile.ReadThumbnails(io.NewSectionReader(src, 0, size), take), src.Close())
}
