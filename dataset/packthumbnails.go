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

// appendThumbnails writes the thumbnails of a part after its images.
func appendThumbnails(x *packfile.PartIndex, out io.Writer, all []packfile.Thumbnail) error {
	bytes, err := packfile.WriteThumbnails(out, all)
	x.Bytes += bytes
	return err
}

// readThumbnails sets found[k] to the thumbnail of images[k] if the pack has one, and calls done for each thumbnail that it finds.
// A thumbnail is a tiny copy of an image, which serves to find near-duplicates. A pack in parts has them at the end of each part,
// and any other pack in packfile.ThumbnailsFile.
func (p *pack) readThumbnails(ctx context.Context, images pass, found []thumbnail.Thumbnail, done func()) error {
	// The parts are read as one joined file, and ends has the offset at which each ends.
	ends := slices.Clone(p.parts)
	for k := 1; k < len(ends); k++ {
		ends[k] += ends[k-1]
	}
	// wanted maps, for each part, the key of a thumbnail to the indices of the images that need it. The extra map gets all images
	// of a pack without parts.
	wanted := make([]map[packfile.ThumbnailKey][]int, len(ends)+1)
	for k, im := range images {
		stored := p.images[im.split.numbers[im.index]]
		part, _ := slices.BinarySearch(ends, stored.Offset+1)
		if wanted[part] == nil {
			wanted[part] = map[packfile.ThumbnailKey][]int{}
		}
		key := packfile.KeyOf(stored.SHA256, im.image().Box)
		wanted[part][key] = append(wanted[part][key], k)
	}
	return parallel.Each(ctx, hashers, len(wanted), func(part int) (err error) {
		take := func(t *packfile.Thumbnail) {
			for _, k := range wanted[part][t.Key] {
				found[k] = t.Pixels
				done()
			}
			delete(wanted[part], t.Key)
		}
		dir := images[0].split.Root
		switch {
		case wanted[part] == nil:
		case part < len(ends):
			err = packfile.ReadThumbnails(io.NewSectionReader(p, ends[part]-p.parts[part], p.parts[part]), take)
		default:
			err = readThumbnailsFile(dir, take)
		}
		if err != nil {
			return errprefix.Dataset.Errorf("the thumbnails of the pack %s cannot be read: %w; if they are damaged, copy it again, or pack the files again", dir, err)
		}
		return nil
	})
}

func readThumbnailsFile(dir string, take func(*packfile.Thumbnail)) error {
	src, size, err := openSource(dir, packfile.ThumbnailsFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return errors.Join(packfile.ReadThumbnails(io.NewSectionReader(src, 0, size), take), src.Close())
}
