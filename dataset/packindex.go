package dataset

import (
	"bufio"
	"cmp"
	"compress/gzip"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/metrixml/metrix/dataset/internal/packfile"
	"github.com/metrixml/metrix/dataset/internal/phrase"
	"github.com/metrixml/metrix/internal/message/progress"
)

// The index of a pack is written and read as a stream: its text is never in memory as a whole. In JSON, it has the members of the
// header, and then the two splits with their images:
//
//	{"Version": 1, ...,
//	 "Train": {"Classes": ["boots"], "QueryImages": 0, "Count": 1,
//	           "Images": [{"Path": "boots/1.jpg", ..., "Width": 256, "Height": 256, "CRC": 305419896, "SHA256": "9f86..."}]},
//	 "Test": {...}}
//
// The header is always in packfile.AboutFile (pack.json). Depending on the version, the splits are in the same file, in
// packfile.ListFile (compressed JSON), or in packfile.RecordsFile (binary). A raw pack stores pixels, and an encoded pack the image files.

// packIndex is a header with the images of the three splits.
type packIndex struct {
	packfile.Header
	Train, Test packSplit `json:",omitzero"`
	rest        packSplit // the images without a label or a split (Set.Rest)
}

// packSplit is one split in the index of a pack.
type packSplit struct {
	Classes     []string     // the name of each class, by its number
	Validation  int          `json:",omitempty"` // number of validation classes, which are the last ones
	QueryImages int          // number of queries, which are the first images; see Split.QueryImages
	Count       int          `json:",omitempty"` // len(Images), for preallocation; earlier releases did not record it
	Images      []imageEntry `json:",omitzero"`  // stays empty in a reader, which fills images and stored

	images []Image           // what a reader has found: the path and the class of each image
	stored []packfile.Stored // for each of images, where the pack stores it, with its size and checksums

	// As in Split, rowsWithoutPart counts the last images of a test split that have no split of their own. unlabelledForTraining counts the
	// first images of the rest, on which a run may train without a label. parts may name the split of each image.
	rowsWithoutPart, unlabelledForTraining int
	parts                                  []string
}

// imageEntry is the entry of an image in the JSON index.
type imageEntry struct {
	Image
	Width, Height int
	CRC           uint32 // CRC-32C of the stored bytes
	SHA256        string // hash of the original file, in hexadecimal
	Offset        int64  `json:",omitempty"` // Offset and Bytes locate the file in an encoded pack.
	Bytes         int32  `json:",omitempty"`
}

// delivery returns the settings with which the pack's images were decoded and resized.
func (x *packIndex) delivery() Delivery {
	return Delivery{Store: x.Store, Decoder: x.Decoder, ExifRotation: x.ExifRotation}
}

// readPackIndex reads the whole index of the pack in dir, but no image.
func readPackIndex(dir string) (*packIndex, error) {
	x := &packIndex{}
	// AboutFile has the header, whose version says where the images are listed.
	if err := x.read(dir, packfile.AboutFile); err != nil {
		return x, err
	}
	// They may be listed in binary records. A large pack of EncodedVersion has these too, and its header then has Pieces.
	if x.Version == packfile.RecordsVersion || x.Pieces != nil {
		return x, readRecords(dir, packfile.RecordsFile, "", x.decodeRecords)
	}
	// Any other pack of EncodedVersion lists them in compressed JSON.
	if x.Version == packfile.EncodedVersion {
		return x, x.read(dir, packfile.ListFile)
	}
	// Older versions list them in AboutFile itself.
	return x, nil
}

// read decodes one JSON file of the index into x. It refuses a pack that this release cannot read, and says whether it is damaged.
func (x *packIndex) read(dir, name string) error {
	// The compressed list may grow at most by this factor, which bounds the memory for a damaged file.
	const maxExpansion = 256
	src, size, err := openPackFile(dir, name)
	if err != nil {
		return err
	}
	defer src.Close() //nolint:errcheck // nothing was written
	// progress.Reading reports the bytes that have been read, for the progress display.
	in := &errorKeepingReader{Reader: progress.Reading(io.NewSectionReader(src, 0, size), name, size)}
	var text io.Reader = bufio.NewReaderSize(in, 1<<20)
	maxTextBytes := size
	if name == packfile.ListFile {
		if unzipped, err := gzip.NewReader(text); err == nil { // Without a gzip header, the JSON decoder reports the damage.
			maxTextBytes = size * maxExpansion
			text = io.LimitReader(unzipped, maxTextBytes)
		}
	}
	d := json.NewDecoder(text)
	// The splits are streamed. Every other member belongs to the header.
	err = decodeObject(d, x, map[string]func() error{
		"Train": func() error { return x.Train.decode(d, maxTextBytes) },
		"Test":  func() error { return x.Test.decode(d, maxTextBytes) },
	})
	if _, endErr := d.Token(); err == nil && endErr != io.EOF { // Reading to the end also verifies the gzip checksum.
		err = cmp.Or(endErr, errors.New("there is more after its end"))
	}
	// The order matters. A failed read and a newer format both make the decoding fail, and must not be reported as damage.
	switch {
	case in.err != nil:
		return in.err
	case x.Version > packfile.Version:
		return fmt.Errorf("it was written by a newer metrix (its version is %d, and this program reads up to %d); it is not damaged, so open it with that metrix", x.Version, packfile.Version)
	case err != nil:
		return fmt.Errorf("%s is damaged: %w; copy it again, or pack the files again", name, err)
	case x.Resampling != packfile.StoreVersion: // Both are versions of the filter that resizes the images.
		return fmt.Errorf("its images were resized by version %d of the filter, and this program has version %d; pack the files again",
			x.Resampling, packfile.StoreVersion)
	}
	return x.delivery().Validate()
}

// errorKeepingReader remembers an error of the disk or the network, so that it is not mistaken for a damaged index.
type errorKeepingReader struct {
	io.Reader
	err error
}

// Read implements io.Reader.
func (r *errorKeepingReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	if err != nil && err != io.EOF {
		r.err = err
	}
	return n, err
}

// decodeObject decodes a JSON object into v, member by member, but leaves the values of some keys to functions that stream them.
func decodeObject(d *json.Decoder, v any, streamed map[string]func() error) error {
	return decodeEach(d, '{', func() error {
		token, err := d.Token()
		if err != nil {
			return err
		}
		key, _ := token.(string)
		if stream := streamed[key]; stream != nil {
			return stream()
		}
		var value json.RawMessage
		if err := d.Decode(&value); err != nil {
			return err
		}
		// The member is decoded as an object of its own, which leaves the other fields of v as they are.
		name, _ := json.Marshal(key) // A string cannot fail to marshal.
		return json.Unmarshal(fmt.Appendf(nil, "{%s:%s}", name, value), v)
	})
}

// decodeEach calls next for each member of a JSON object or each element of an array. null counts as empty. open is the expected
// bracket, and next must consume the member or the element from d.
func decodeEach(d *json.Decoder, open json.Delim, next func() error) error {
	switch token, err := d.Token(); {
	case err != nil || token == nil:
		return err
	case token != open:
		return fmt.Errorf("%v is expected before byte %d", open, d.InputOffset())
	}
	for d.More() {
		if err := next(); err != nil {
			return err
		}
	}
	_, err := d.Token() // the closing bracket
	return err
}

// decode reads a split of an index whose text has at most size bytes. It fills s.images and s.stored instead of s.Images.
func (s *packSplit) decode(d *json.Decoder, size int64) error {
	const minEntryBytes = 128 // lower bound of the bytes of an image's entry
	const maxSide = 1 << 24
	var im imageEntry
	return decodeObject(d, s, map[string]func() error{"Images": func() error {
		// A damaged count must not cause a huge allocation.
		capacity := max(0, min(s.Count, int(size/minEntryBytes)))
		s.images, s.stored = slices.Grow(s.images[:0], capacity), slices.Grow(s.stored[:0], capacity)
		return decodeEach(d, '[', func() error {
			im = imageEntry{}
			if err := d.Decode(&im); err != nil {
				return err
			}
			if min(im.Width, im.Height) < 1 || max(im.Width, im.Height) > maxSide {
				return fmt.Errorf("image %q has %dx%d pixels", phrase.Clip(im.Path), im.Width, im.Height)
			}
			stored := packfile.Stored{Offset: im.Offset, Length: max(0, im.Bytes), Width: int32(im.Width), Height: int32(im.Height), CRC: im.CRC}
			// An entry without a valid hash keeps zeros, which mean that the hash is unknown.
			if sum, err := hex.DecodeString(im.SHA256); err == nil && len(sum) == sha256.Size {
				stored.SHA256 = [sha256.Size]byte(sum)
			}
			s.images, s.stored = append(s.images, im.Image), append(s.stored, stored)
			return nil
		})
	}})
}

// indexWriter writes an index piece by piece. After an error it writes nothing.
type indexWriter struct {
	out io.Writer
	err error
}

// text writes JSON text as it is.
func (w *indexWriter) text(s string) {
	if w.err == nil {
		_, w.err = io.WriteString(w.out, s)
	}
}

// value writes v as JSON.
func (w *indexWriter) value(v any) { w.text(w.marshal(v)) }

// openObject writes the struct v as JSON without its closing brace, so that further members can follow.
func (w *indexWriter) openObject(v any) { w.text(strings.TrimSuffix(w.marshal(v), "}")) }

// marshal returns v as JSON, and keeps any error in w.err.
func (w *indexWriter) marshal(v any) string {
	text, err := json.Marshal(v)
	w.err = cmp.Or(w.err, err)
	return string(text)
}
