package dataset

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"image"
	"io"
	"os"
	"path/filepath"
	"strings"
	"unicode/utf8"

	"github.com/metrixml/metrix/dataset/internal/codec"
	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/internal/storage/archive"
)

// No task reads all shards, but labels, splits and the order of the rows follow from all. So a part has every image of its shard, and a
// listing in which a reference stands for each. One task then opens these listings with the code that opens the shards themselves, in a
// temporary folder whose shards are empty files. The rows are therefore those of one machine, in any layout.
//
// A reference has the first bytes of its image, which tell the format, then referenceMark, the part and the image's number there.
const (
	referenceMark  = "\x00ref"
	referenceBytes = codec.SniffBytes + len(referenceMark) + 8
)

// inShards divides the pack of a folder into its shards. The pack is encoded.
func (f *shardFolder) inShards(r Reading, opt PackOptions) partedPack {
	write := func(ctx context.Context, part int, out io.Writer) (*partIndex, error) {
		decoder, err := opt.delivery().decoder(LayoutTable)
		if err != nil {
			return nil, err
		}
		w := &shardWriter{partIndex: partIndex{faults: map[int]string{}}, ctx: ctx, out: out, part: part, decoder: decoder, threads: opt.threads()}
		err = f.read(ctx, f.shards[part], func(file *os.File) (err error) {
			w.listing, err = archive.Scan(f.path(f.shards[part].name), file, w.standIn)
			return err
		})
		if err == nil {
			err = w.flush()
		}
		return &w.partIndex, err
	}
	index := func(ctx context.Context, parts []*partIndex) (packContents, error) {
		return f.index(ctx, r, opt, parts)
	}
	r.Layout = cmp.Or(r.Layout, LayoutAuto)
	return partedPack{parts: len(f.shards), id: fmt.Sprint("shards", f.shards), options: fmt.Sprintf("%#v %v %q", r, f.notes, f.others), write: write, index: index}
}

// shardWriter stores the images of a shard in their order, and checks several at a time.
type shardWriter struct {
	partIndex
	ctx     context.Context
	out     io.Writer
	part    int
	decoder decoder
	threads int
	waiting [][]byte // waiting are the images that have a reference, and are not stored yet.
}

// standIn is an archive.StandIn. Of a file that is no image, it keeps all if that may be a label or a table.
func (w *shardWriter) standIn(name string, data []byte) (string, error) {
	head := string(data[:min(len(data), codec.SniffBytes)])
	format := codec.Sniff(data)
	switch {
	case mayHoldLabels.MatchString(name):
		return string(data), w.ctx.Err()
	case name == "" || codec.IsImageName(name) || format != nil && format.Decode != nil:
	case len(data) <= 2*maxTableCell && utf8.Valid(data):
		return string(data), w.ctx.Err()
	default:
		return head + "\xff", w.ctx.Err() // As a label, this is refused like the file.
	}
	reference := append(make([]byte, codec.SniffBytes, referenceBytes), referenceMark...)
	copy(reference, head)
	reference = binary.LittleEndian.AppendUint32(reference, uint32(w.part))
	reference = binary.LittleEndian.AppendUint32(reference, uint32(len(w.images)+len(w.waiting)))
	w.waiting = append(w.waiting, data)
	if len(w.waiting) < 8*w.threads {
		return string(reference), nil
	}
	return string(reference), w.flush()
}

// flush stores the waiting images, except those that cannot be decoded. Only the index shows whether the dataset needs them.
func (w *shardWriter) flush() error {
	entries, faults := make([]stored, len(w.waiting)), make([]error, len(w.waiting))
	err := parallel.Each(w.ctx, w.threads, len(w.waiting), func(k int) error {
		data := w.waiting[k]
		var img *image.RGBA
		img, faults[k] = w.decoder.decodeBox(data, image.Rectangle{})
		if faults[k] == nil {
			entries[k] = stored{width: int32(img.Rect.Dx()), height: int32(img.Rect.Dy()), length: int32(len(data)), crc: checksum(data), sha256: sha256.Sum256(data)}
		}
		return nil
	})
	for k := 0; k < len(entries) && err == nil; k++ {
		if faults[k] != nil {
			w.faults[len(w.images)] = faults[k].Error()
		} else {
			entries[k].offset = w.bytes
			w.bytes += entries[k].bytes()
			_, err = w.out.Write(w.waiting[k])
		}
		w.images = append(w.images, entries[k])
	}
	w.waiting = nil
	return err
}

// index opens the dataset from the listings of its shards, and finds the stored image of each row.
func (f *shardFolder) index(ctx context.Context, r Reading, opt PackOptions, parts []*partIndex) (c packContents, err error) {
	temp, err := os.MkdirTemp("", "metrix-listings-")
	if err != nil {
		return c, err
	}
	defer os.RemoveAll(temp)
	dir := filepath.Join(absolute(temp), f.name())
	defer func() {
		if err != nil {
			err = renamed{err, dir, f.address}
		}
	}()
	if err := f.makeSkeleton(ctx, dir); err != nil {
		return c, err
	}
	told := opt
	told.Note = func(text string) { opt.note("%s", strings.ReplaceAll(text, dir, f.address)) }
	set, err := opener{Reading: r, listings: f.listings(dir, parts)}.openRows(filepath.Join(dir, f.single), told)
	if err != nil {
		return c, err
	}
	defer set.Close()
	c, err = opt.contents(set)
	if err != nil {
		return c, err
	}
	c.corrections = c.set.Corrections()
	rows := c.set.rows()
	c.images = make([]stored, len(rows))
	err = parallel.Each(ctx, opt.threads(), len(rows), func(k int) error {
		c.images[k], _ = rows[k].follow(parts) // checkUsable asks again for the reason.
		return nil
	})
	if err != nil {
		return c, err
	}
	return c, c.checkUsable(func(k int) error {
		_, why := rows[k].follow(parts)
		return why
	})
}

// makeSkeleton gives a folder the files of f, of which only the notes have their contents.
func (f *shardFolder) makeSkeleton(ctx context.Context, dir string) error {
	empty := f.others
	for _, s := range f.shards {
		empty = append(empty, s.name)
	}
	for _, name := range empty {
		if err := create(dir, name, strings.NewReader("")); err != nil {
			return err
		}
	}
	return parallel.Each(ctx, lookers, len(f.notes), func(i int) error { return f.copyTo(ctx, dir, f.notes[i]) })
}

// listings returns those of the parts, by the paths of their shards in a skeleton.
func (f *shardFolder) listings(dir string, parts []*partIndex) map[string]*archive.Listing {
	listings := map[string]*archive.Listing{}
	for k, x := range parts {
		listings[filepath.Join(dir, filepath.FromSlash(f.shards[k].name))] = cmp.Or(x.listing, &archive.Listing{})
	}
	return listings
}

// follow returns the stored image that the file of a row refers to, with the size of its box. It is zero if there is an error.
func (r imageRef) follow(parts []*partIndex) (stored, error) {
	reference, err := r.split.source().read(r.split, r.index)
	if err != nil {
		return stored{}, errors.Unwrap(err)
	}
	numbers, isReference := strings.CutPrefix(string(reference[min(len(reference), codec.SniffBytes):]), referenceMark)
	if !isReference || len(reference) != referenceBytes {
		return stored{}, errors.New("it is no image in a supported format")
	}
	part, number := int(binary.LittleEndian.Uint32([]byte(numbers))), int(binary.LittleEndian.Uint32([]byte(numbers[4:])))
	if part >= len(parts) || number >= len(parts[part].images) {
		return stored{}, errors.New("no part has it")
	}
	im := parts[part].images[number]
	if im.width == 0 {
		return stored{}, errors.New(parts[part].faults[number])
	}
	if box := r.image().Box; !box.Empty() {
		inside := box.Intersect(image.Rect(0, 0, int(im.width), int(im.height)))
		if inside.Empty() {
			return stored{}, fmt.Errorf("its bounding box %v lies outside its %dx%d pixels", box, im.width, im.height)
		}
		im.width, im.height = int32(inside.Dx()), int32(inside.Dy())
	}
	return im, nil
}
