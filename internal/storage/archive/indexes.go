package archive

import (
	"bytes"
	"context"
	"io/fs"

	"github.com/metrixml/metrix/internal/storage/record"
)

// A tar file has no index, so a Tree builds one by reading the header of each member. A Tree can pass these indexes to the
// trees of other processes, which then skip that work.

// Stamp returns a fingerprint of a file's metadata. It differs for a file that has changed, and for a copy.
type Stamp func(fs.FileInfo) string

// indexesFormat is raised whenever earlier releases would misread what Indexes returns.
const indexesFormat = 1

// Indexes returns the encoded indexes of the uncompressed tar files that the tree has opened, or nil if there are none.
func (t *Tree) Indexes(stamp Stamp) []byte {
	if t == nil {
		return nil
	}
	lists := map[string]*memberList{}
	for _, value := range t.mounts.Range {
		// A mount is an opened archive. Only that of an uncompressed tar file has members.
		if m := value.(*mount); m.members.Load() != nil {
			lists[m.info.Name()+stamp(m.info)] = m.members.Load()
		}
	}
	if len(lists) == 0 {
		return nil
	}
	var data bytes.Buffer
	w := record.NewWriter(&data)
	w.Int(indexesFormat, len(lists))
	for key, list := range lists {
		w.Text(key)
		list.encode(w)
	}
	_ = w.Close() // Writing to a bytes.Buffer cannot fail.
	return data.Bytes()
}

// Adopt makes a new tree use the indexes that Indexes has returned, for the files whose stamps are unchanged. It ignores damaged
// indexes, since the tree can read the tar files themselves.
func (t *Tree) Adopt(indexes []byte, stamp Stamp) {
	r := record.NewReader(bytes.NewReader(indexes))
	// UpTo reads a number, and makes r fail if it is above the limit. So a newer format is ignored like a damaged one.
	r.UpTo(indexesFormat)
	lists := map[string]*memberList{}
	for left := r.UpTo(maxRows); left > 0 && r.OK(); left-- {
		key := r.Text()
		lists[key] = decodeMembers(r)
	}
	if r.Close() == nil {
		t.adoptedIndex = func(info fs.FileInfo) *memberList { return lists[info.Name()+stamp(info)] }
	}
}

type indexesKey struct{}

// WithIndexes returns a context in which datasets are opened with what Tree.Indexes has returned, which may be nil.
func WithIndexes(ctx context.Context, indexes []byte) context.Context {
	return context.WithValue(ctx, indexesKey{}, indexes)
}

// IndexesFrom returns the indexes that WithIndexes has put in a context, or nil.
func IndexesFrom(ctx context.Context) []byte {
	indexes, _ := ctx.Value(indexesKey{}).([]byte)
	return indexes
}
