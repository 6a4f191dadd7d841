package dataset

import (
	"cmp"
	"compress/gzip"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"runtime"
	"slices"
	"unicode/utf8"

	"github.com/metrixml/metrix/dataset/internal/packfile"
	"github.com/metrixml/metrix/internal/storage/disk"
)

// packContents is what the index of a pack says: the rows of a set, and where each is stored.
type packContents struct {
	PackOptions
	set         *Set              // result of Set.whole
	images      []packfile.Stored // stored image of each row; zero for an unusable row
	corrections []string          // see Set.Corrections

	parts []int64 // bytes of the images in each file of a pack in parts; nil for other packs
	// source identifies the data and the options of a pack in parts, so that a repeated command recognises its own pack.
	source string
}

// exceedsSplits reports whether a result of Set.whole has rows outside its two splits, or cells of other columns.
func (s *Set) exceedsSplits() bool {
	return len(s.Rest.Images) > 0 || s.Train.cells != nil || s.Test.cells != nil
}

// mayOmit reports whether the pack may leave out an unusable image of s. By default, it may not leave out an image that a run
// would use, because a run on the pack would then differ from a run on the files.
func (c packContents) mayOmit(s *Split) bool {
	// Rows of neither split may always be left out, and so may any row of a set that training refuses anyway.
	return s == c.set.Rest || c.set.refusal != nil || c.SkipBroken
}

// usable returns the contents without the unusable rows, and reports these rows in a note.
func (c packContents) usable() (packContents, error) {
	unusable := func(im packfile.Stored) bool { return im.Width == 0 }
	first := slices.IndexFunc(c.images, unusable)
	if first < 0 {
		return c, nil
	}
	example := c.set.rows()[first]
	set := *c.set
	images := c.images
	for _, split := range []**Split{&set.Train, &set.Test, &set.Rest} {
		n := len((*split).Images)
		kept := slices.DeleteFunc(span(n), func(i int) bool { return unusable(images[i]) })
		if len(kept) < n {
			*split = (*split).only(kept)
		}
		images = images[n:]
	}
	before := len(c.images)
	c.set = &set
	c.images = slices.DeleteFunc(slices.Clone(c.images), unusable)
	omitted := packfile.NoteUnusable(before-len(c.images), example.image().Path)
	set.warnings = append(slices.Clip(set.warnings), omitted)
	c.tell(omitted)
	if len(c.images) == 0 {
		return c, fmt.Errorf("none of its images can be read, such as %s", example.split.File(example.index))
	}
	return c, nil
}

// writeIndex writes the files of the index, in the lowest format version that suffices, so that earlier releases can read the pack.
// The pack is complete once the last file is written. The version decides where the images are listed:
//
//   - Versions 1 and 2 are raw packs, and list them in packfile.AboutFile. Version 2 adds cameras, episodes and boxes.
//   - EncodedVersion lists them as compressed JSON in packfile.ListFile. A large pack gets the binary records too.
//   - RecordsVersion has only the binary records. It serves packs with rows of neither split, in parts, of several datasets, or
//     only for embedding.
func (c packContents) writeIndex(put packfile.PutFile) error {
	c, err := c.usable()
	if err != nil {
		return err
	}
	// The index holds valid UTF-8 only, so other bytes in names are escaped, in a copy of the set.
	set := *c.set
	set.Train, set.Test, set.Rest = set.Train.inText(), set.Test.inText(), set.Rest.inText()
	c.set = &set
	x := c.header()
	rows := set.rows()
	var summary RowSummary
	// The user is told of identical images, which are the copies.
	var copies packfile.CopyCounter
	for _, k := range set.byLine() {
		packfile.Summarize(&summary, packfile.Image(rows[k].image()), rows[k].cells())
		copies.Add(c.images[k], rows[k].image().Box, rows[k].label())
	}
	x.Copies, err = copies.Note(context.Background())
	if err != nil {
		return err
	}
	c.tell(x.Copies)
	// The folders of the splits, the line numbers and the other columns are stored only if the set has more than its two splits,
	// or if the format is that of the records.
	if set.exceedsSplits() || x.Version == packfile.RecordsVersion {
		for k, folder := range set.folders() {
			x.Folders[k] = disk.Text(folder)
		}
		if slices.ContainsFunc(rows, func(row imageRef) bool { return row.line() > 0 || row.cells() != nil }) {
			err = x.WriteColumns(put, rows.packRows())
		}
	}
	switch {
	case err != nil:
	case x.Version < packfile.EncodedVersion:
		return put(packfile.AboutFile, func(out io.Writer) error { return c.list(out, x) })
	case x.Version == packfile.EncodedVersion:
		err = put(packfile.ListFile, func(out io.Writer) error {
			z := gzip.NewWriter(out)
			return errors.Join(c.list(z, x), z.Close())
		})
	}
	// An encoded pack of many rows gets the records beside its JSON list, so that tasks can read it in pieces.
	if err == nil && (x.Version == packfile.RecordsVersion || len(c.images) >= leastRecordRows) {
		err = x.WriteRecords(put, c.splitRows(), summary, c.byOffset(x.Prefixes()))
	}
	if err != nil {
		return err
	}
	return x.WriteAbout(put)
}

// header returns the index without the images. It starts from the version of an encoded pack, lowers it for a raw pack, and raises
// it to RecordsVersion for contents that the older formats cannot describe.
func (c packContents) header() packfile.Header {
	set := c.set
	x := packfile.Header{
		Version: packfile.EncodedVersion, Name: set.Name, Digest: set.Digest(), Layout: cmp.Or(set.packedAs, set.Layout),
		Resampling: packfile.StoreVersion, Corrections: c.corrections, Halved: set.Halved, Untrainable: !set.trainable(),
		Datasets: set.datasets, Parts: c.parts, Source: c.source, Rules: packfile.Rules, Warnings: set.warnings,
		Undrawable: packfile.UndrawableText(set.undrawable), TestRows: set.MarksTestRows(), Pattern: set.pattern,
	}
	if !c.Encoded {
		d := c.of(x.Layout)
		x.Version, x.Store, x.Decoder, x.ExifRotation, x.DecoderVersion = 1, d.Store, d.Decoder, d.ExifRotation, set.Train.decoderVersion()
		// BlackGrounds says that a transparent image was laid over black if it would be blank on white. That does not hold for pixels
		// that come from a raw pack of an earlier release, which used white for all.
		from, repacked := set.Train.origin.(*rawPack)
		x.BlackGrounds = !repacked || !from.allOnWhite
		if slices.ContainsFunc(set.Train.Images, Image.annotated) || slices.ContainsFunc(set.Test.Images, Image.annotated) {
			x.Version = 2
		}
	}
	if len(set.Rest.Images) > 0 || x.Untrainable || x.Parts != nil || x.Datasets != nil {
		x.Version = packfile.RecordsVersion
		x.Raw = !c.Encoded
	}
	return x
}

// list writes an index in JSON, with the images of both splits. It writes each object without its closing brace, and then streams
// the list of images into it.
func (c packContents) list(out io.Writer, x packfile.Header) error {
	index, images := &indexWriter{out: out}, c.images
	index.write("", x, true)
	for k, s := range []*Split{c.set.Train, c.set.Test} {
		index.write([]string{`,"Train":`, `,"Test":`}[k], packSplit{Classes: s.Classes, Validation: s.validation, QueryImages: s.QueryImages, Count: len(s.Images)}, true)
		index.write(`,"Images":[`, nil, false)
		for i, im := range images[:len(s.Images)] {
			entry := packed{Image: s.Images[i], Width: int(im.Width), Height: int(im.Height), CRC: im.CRC, SHA256: hex.EncodeToString(im.SHA256[:])}
			if c.Encoded {
				entry.Offset, entry.Bytes = im.Offset, im.Length
			}
			// Every entry but the first follows a comma.
			index.write(","[:min(i, 1)], entry, false)
		}
		index.write("]}", nil, false)
		images = images[len(s.Images):]
	}
	index.write("}\n", nil, false)
	return index.err
}

// inText returns a copy of the split whose class names and paths are valid UTF-8, as JSON requires.
func (s *Split) inText() *Split {
	out := *s
	out.Classes = inText(s.Classes)
	if !slices.ContainsFunc(s.Images, func(im Image) bool { return !utf8.ValidString(im.Path) }) {
		return &out
	}
	out.Images = slices.Clone(s.Images)
	for i := range out.Images {
		out.Images[i].Path = disk.Text(out.Images[i].Path)
	}
	return &out
}

// decoderVersion identifies the decoder of the split's files: the path of libjpeg-turbo, or the Go version.
func (s *Split) decoderVersion() string {
	if s.decoder.turbo != nil {
		return s.decoder.turbo.Path
	}
	return runtime.Version()
}
