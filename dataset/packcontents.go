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

// packContents is what the index of a pack says: the rows of a set, and where each is stored. Its methods write that index,
// after the images have been written. The rows are always in the order Train, Test, Rest, as Set.rows lists them. A row is unusable if
// its image is missing or corrupt.
type packContents struct {
	// PackOptions provides Encoded, SkipBroken, the Delivery with its withDefaults, and tell, which passes a note to the user.
	PackOptions
	set         *Set              // the set with all its rows and columns (Set.withAllRows), so Rest is not nil
	images      []packfile.Stored // stored image of each row; zero for an unusable row
	corrections []string          // what is read differently from the first release; see Set.Corrections

	partBytes []int64 // bytes of the images in each file of a pack in parts; nil for other packs
	// sourceHash identifies the data and the options of a pack in parts, so that a repeated command recognises its own pack.
	sourceHash string
}

// exceedsSplits reports whether a result of Set.withAllRows has rows outside its two splits, or cells of other columns.
func (s *Set) exceedsSplits() bool {
	return len(s.Rest.Images) > 0 || s.Train.cells != nil || s.Test.cells != nil
}

// mayOmit reports whether the pack may leave out an unusable image of s. By default, it may not leave out an image that a run
// would use, because a run on the pack would then differ from a run on the files.
func (c packContents) mayOmit(s *Split) bool {
	// Rows of neither split may always be left out, and so may any row of a set that cannot be trained on (refusal says why).
	return s == c.set.Rest || c.set.refusal != nil || c.SkipBroken
}

// usable returns the contents without the unusable rows, and reports these rows in a note.
func (c packContents) usable() (packContents, error) {
	isUnusable := func(im packfile.Stored) bool { return im.Width == 0 }
	first := slices.IndexFunc(c.images, isUnusable)
	if first < 0 {
		return c, nil
	}
	example := c.set.rows()[first]
	// c.images has the rows of Train, Test and Rest in this order. Each call of withoutUnusable takes its split's off the front of remaining.
	remaining := c.images
	withoutUnusable := func(s *Split) *Split {
		images := remaining[:len(s.Images)]
		remaining = remaining[len(images):]
		// kept has the indices of the usable rows; span counts from 0.
		kept := slices.DeleteFunc(span(len(images)), func(i int) bool { return isUnusable(images[i]) })
		if len(kept) == len(images) {
			return s
		}
		return s.keepRows(kept)
	}
	set := *c.set // The caller's set stays as it is.
	set.Train = withoutUnusable(set.Train)
	set.Test = withoutUnusable(set.Test)
	set.Rest = withoutUnusable(set.Rest)
	rowsBefore := len(c.images)
	c.set = &set
	c.images = slices.DeleteFunc(slices.Clone(c.images), isUnusable)
	note := packfile.NoteUnusable(rowsBefore-len(c.images), example.image().Path)
	set.warnings = append(slices.Clip(set.warnings), note) // The pack stores the note too, in its header.
	c.tell(note)
	if len(c.images) == 0 {
		return c, fmt.Errorf("none of its images can be read, such as %s", example.split.File(example.index))
	}
	return c, nil
}

// writeIndex writes the files of the index, in the lowest format version that suffices, so that earlier releases can read the pack.
// put creates one file of the pack. The pack is complete once the last file is written.
func (c packContents) writeIndex(put packfile.PutFile) error {
	c, err := c.usable()
	if err != nil {
		return err
	}
	// The index holds valid UTF-8 only, so other bytes in names are escaped, in a copy of the set.
	set := *c.set
	set.Train, set.Test, set.Rest = set.Train.inText(), set.Test.inText(), set.Rest.inText()
	c.set = &set
	summary, copiesNote, err := c.summarize()
	if err != nil {
		return err
	}
	c.tell(copiesNote)
	header := c.header()
	header.Copies = copiesNote
	// The columns must be written first, since that records their hash in the header.
	if set.exceedsSplits() || header.Version == packfile.RecordsVersion {
		if err := c.addFoldersAndColumns(put, &header); err != nil {
			return err
		}
	}
	return c.writeImageLists(put, header, summary)
}

// summarize returns the summary of all rows, and the note on identical images.
func (c packContents) summarize() (summary RowSummary, copiesNote string, err error) {
	rows := c.set.rows()
	var copies packfile.CopyCounter
	// byLine gives the indices of the rows in the order of their lines. An image that a combined set lists twice on a line counts once.
	for _, k := range c.set.byLine() {
		packfile.Summarize(&summary, packfile.Image(rows[k].image()), rows[k].cells())
		copies.Add(c.images[k], rows[k].image().Box, rows[k].label())
	}
	copiesNote, err = copies.Note(context.Background())
	return summary, copiesNote, err
}

// addFoldersAndColumns records the root folders of the splits in the header. If any row has a line number in its table, or cells of
// other columns, it also writes the file of columns.
func (c packContents) addFoldersAndColumns(put packfile.PutFile, header *packfile.Header) error {
	for k, folder := range c.set.folders() {
		header.Folders[k] = disk.Text(folder) // Text escapes bytes that are not UTF-8.
	}
	rows := c.set.rows()
	if !slices.ContainsFunc(rows, func(row imageRef) bool { return row.line() > 0 || row.cells() != nil }) {
		return nil
	}
	return header.WriteColumns(put, rows.packRows())
}

// writeImageLists writes the files that list the images, and last packfile.AboutFile. The version decides where the images are listed:
//
//   - Versions 1 and 2 are raw packs, and list them in packfile.AboutFile. Version 2 adds cameras, episodes and boxes.
//   - EncodedVersion lists them as compressed JSON in packfile.ListFile. A large pack gets the binary records too, so that tasks can
//     read it in pieces.
//   - RecordsVersion has only the binary records. It serves packs with rows of neither split, in parts, of several datasets, or
//     only for embedding.
func (c packContents) writeImageLists(put packfile.PutFile, header packfile.Header, summary RowSummary) error {
	if header.Version < packfile.EncodedVersion {
		return put(packfile.AboutFile, func(out io.Writer) error { return c.writeJSON(out, header) })
	}
	if header.Version == packfile.EncodedVersion {
		err := put(packfile.ListFile, func(out io.Writer) error {
			z := gzip.NewWriter(out)
			return errors.Join(c.writeJSON(z, header), z.Close())
		})
		if err != nil {
			return err
		}
	}
	if header.Version == packfile.RecordsVersion || len(c.images) >= leastRecordRows {
		// The rows are written twice: split by split, and in the order of their images in the pack, with their split's folder in the path.
		if err := header.WriteRecords(put, c.splitRows(), summary, c.byOffset(header.Prefixes())); err != nil {
			return err
		}
	}
	return header.WriteAbout(put)
}

// The format versions of raw packs whose index is JSON; see packfile.Version.
const (
	rawVersion          = 1
	annotatedRawVersion = 2 // Some images have a camera, an episode or a box.
)

// header returns the index without the images. It starts from the version of an encoded pack, lowers it for a raw pack, and raises
// it to RecordsVersion for contents that the older formats cannot describe. packfile.Header explains each field.
func (c packContents) header() packfile.Header {
	set := c.set
	// StoreVersion and Rules are the versions of the resizing and of the listing of rows. Halved, Untrainable, Undrawable and TestRows
	// record how the files could be split and trained on, so that the pack is treated alike.
	h := packfile.Header{
		Version: packfile.EncodedVersion, Name: set.Name, Digest: set.Digest(), Layout: cmp.Or(set.packedLayout, set.Layout),
		Resampling: packfile.StoreVersion, Corrections: c.corrections, Halved: set.Halved, Untrainable: !set.isTrainable(),
		Datasets: set.datasets, Parts: c.partBytes, Source: c.sourceHash, Rules: packfile.Rules, Warnings: set.warnings,
		Undrawable: packfile.UndrawableText(set.drawRefusal), TestRows: set.MarksTestRows(), Pattern: set.pattern, Generated: set.generated,
	}
	if !c.Encoded {
		d := c.withDefaults(h.Layout) // the Delivery with which the pixels were decoded
		h.Version = rawVersion
		h.Store, h.Decoder, h.ExifRotation = d.Store, d.Decoder, d.ExifRotation
		h.DecoderVersion = set.Train.decoderVersion()
		h.BlackGrounds = true // Package codec lays a transparent image over black if it would be blank on white.
		if slices.ContainsFunc(set.Train.Images, Image.annotated) || slices.ContainsFunc(set.Test.Images, Image.annotated) {
			h.Version = annotatedRawVersion
		}
	}
	if len(set.Rest.Images) > 0 || h.Untrainable || h.Parts != nil || h.Datasets != nil {
		h.Version = packfile.RecordsVersion
		h.Raw = !c.Encoded // This version serves both kinds of pack, so it no longer tells them apart.
	}
	return h
}

// writeJSON writes an index in JSON, with the images of both splits. It leaves each object open, and streams the list of images into it.
func (c packContents) writeJSON(out io.Writer, header packfile.Header) error {
	w := &indexWriter{out: out}
	w.openObject(header)
	w.text(`,"Train":`)
	c.writeSplitJSON(w, c.set.Train, c.images)
	w.text(`,"Test":`)
	c.writeSplitJSON(w, c.set.Test, c.images[len(c.set.Train.Images):])
	w.text("}\n")
	return w.err
}

// writeSplitJSON writes a split as a packSplit. w keeps the first error. stored begins with the split's images.
func (c packContents) writeSplitJSON(w *indexWriter, s *Split, stored []packfile.Stored) {
	w.openObject(packSplit{Classes: s.Classes, Validation: s.validationClasses, QueryImages: s.QueryImages, Count: len(s.Images)})
	w.text(`,"Images":[`)
	for i, im := range stored[:len(s.Images)] {
		entry := imageEntry{Image: s.Images[i], Width: int(im.Width), Height: int(im.Height), CRC: im.CRC, SHA256: hex.EncodeToString(im.SHA256[:])}
		if c.Encoded { // The JSON of a raw pack has no offsets or lengths.
			entry.Offset, entry.Bytes = im.Offset, im.Length
		}
		if i > 0 {
			w.text(",")
		}
		w.value(entry)
	}
	w.text("]}")
}

// inText returns a copy of the split whose class names and paths are valid UTF-8, as JSON requires.
func (s *Split) inText() *Split {
	out := *s
	out.Classes = escapedNames(s.Classes) // This function, like disk.Text below, escapes the invalid bytes.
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
