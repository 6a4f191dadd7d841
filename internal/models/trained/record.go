package trained

import (
	"context"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/models/hub"
	"github.com/metrixml/metrix/internal/models/pretrained"
	"github.com/metrixml/metrix/internal/storage/bucket"
)

// A model records the files that it was fitted on, so that no score counts them. A checkpoint has a whole split.Record. An export has
// only the content hashes of these files, as the text pretrained.Export.Images: the hashes, one behind the other, in base64.

const (
	imageHashBytes  = 6         // the size of a content hash in a split.Seen
	maxExportHashes = 1_500_000 // most hashes of classes and images together that fit into the description of an export
)

// ReadRecord returns what a model records of the images that it was fitted on, and of its run's split. It is nil for a pretrained
// model, and for a checkpoint or an export without a record.
func (n *Network) ReadRecord() (*split.Record, error) {
	if n.Published {
		return n.Record, nil
	}
	return split.RecordIn(n.Path, n.Manifest)
}

// LacksRecord reports whether the model is an export that does not say which images it was fitted on.
func (n *Network) LacksRecord() bool { return n.FromExport && n.Record == nil }

// ExportedRecord returns the record of the export that a name stands for, or nil for any other model. It fails only if a server does
// not deliver the model; loading it reports all other faults. progress may be nil.
func ExportedRecord(ctx context.Context, name string, progress hub.Progress) (*split.Record, error) {
	n, err := findPublished(ctx, name, progress)
	if n != nil {
		_, err = n.files.Describe(ctx)
	}
	if IsUndelivered(err) {
		return nil, err
	}
	if n == nil || err != nil {
		return nil, ctx.Err()
	}
	return recordOf(n.files.Export()), nil
}

// IsUndelivered reports whether an error says that the Hub or a bucket cannot be reached, or that the bucket denies access. Another
// worker or a later attempt may succeed.
func IsUndelivered(err error) bool {
	return errors.Is(err, hub.ErrAway) || errors.Is(err, bucket.ErrAway) || errors.Is(err, bucket.ErrRefused)
}

// addRecord adds the model's record to the description of an export, unless the model has none, or it is too large.
func (n *Network) addRecord(e *pretrained.Export) {
	rec := n.Record
	if rec == nil {
		return
	}
	room := maxExportHashes - len(ClassesOf(n.Manifest)) - len(rec.Seen)
	if room < 0 {
		return
	}
	e.Images = encodeHashes(rec.Seen)
	if rec.Heads && len(rec.Before) <= room {
		e.BackboneImages = encodeHashes(rec.Before)
	}
}

// recordOf returns the record that an export carries. It is nil if e is nil, or has no valid record.
func recordOf(e *pretrained.Export) *split.Record {
	if e == nil {
		return nil
	}
	seen, isValid := decodeHashes(e.Images)
	if !isValid {
		return nil
	}
	ofBackbone, isOfHeadSearch := decodeHashes(e.BackboneImages)
	return &split.Record{Seen: seen, Before: ofBackbone, Heads: isOfHeadSearch}
}

// encodeHashes returns the text in which an export has a set of files.
func encodeHashes(seen split.Seen) *string {
	var joined []byte
	for _, hash := range seen {
		joined = append(joined, binary.BigEndian.AppendUint64(nil, hash)[8-imageHashBytes:]...)
	}
	return new(base64.StdEncoding.EncodeToString(joined))
}

// decodeHashes undoes encodeHashes. isValid is false for nil, and for any other text.
func decodeHashes(text *string) (_ split.Seen, isValid bool) {
	if text == nil {
		return nil, false
	}
	joined, err := base64.StdEncoding.DecodeString(*text)
	if err != nil || len(joined)%imageHashBytes != 0 {
		return nil, false
	}
	var hashes []uint64
	for hash := range slices.Chunk(joined, imageHashBytes) {
		var word [8]byte
		copy(word[8-imageHashBytes:], hash)
		hashes = append(hashes, binary.BigEndian.Uint64(word[:]))
	}
	return split.Seen{}.With(hashes), true
}
