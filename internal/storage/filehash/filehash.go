// Package filehash remembers the SHA-256 of files that were read, so that they need not be read again to identify them. A file is
// known by its path and its metadata, so a file that was modified or replaced counts as another file.
package filehash

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
)

// Key identifies a file in one state.
type Key [16]byte

// KeyOf returns the key of a path whose file has some metadata, such as its size and times.
func KeyOf(path string, metadata ...int64) Key {
	sum := sha256.Sum256(fmt.Append(nil, metadata, path))
	return Key(sum[:])
}

// Entry is what is known of a file's contents.
type Entry struct {
	Hash [sha256.Size]byte
	WebP bool // WebP says that the file is a WebP image, whatever its name.
}

// Table has the hashes of files. The zero value is empty, and it is safe for concurrent use.
type Table struct {
	mu      sync.Mutex
	entries map[Key]Entry

	contents  map[Key][]byte // contents has the bytes of some files; see Keep.
	keptBytes int
}

// Get returns the entry of a file, if it is known.
func (t *Table) Get(key Key) (e Entry, known bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e, known = t.entries[key]
	return e, known
}

// Put records the entry of a file.
func (t *Table) Put(key Key, e Entry) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.entries == nil {
		t.entries = map[Key]Entry{}
	}
	t.entries[key] = e
}

// MarshalText returns the keys in order, each with its entry, in base64.
func (t *Table) MarshalText() ([]byte, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	var records []record
	for _, key := range slices.SortedFunc(maps.Keys(t.entries), func(a, b Key) int { return bytes.Compare(a[:], b[:]) }) {
		records = append(records, record{key, t.entries[key]})
	}
	data, err := binary.Append(nil, binary.LittleEndian, records)
	return base64.StdEncoding.AppendEncode(nil, data), err
}

// UnmarshalText adds what MarshalText has returned.
func (t *Table) UnmarshalText(text []byte) error {
	size := binary.Size(record{})
	data, err := base64.StdEncoding.AppendDecode(nil, text)
	if err != nil || len(data)%size != 0 {
		return errors.New("the hashes of the files are damaged")
	}
	records := make([]record, len(data)/size)
	_, err = binary.Decode(data, binary.LittleEndian, records)
	for _, r := range records {
		t.Put(r.Key, r.Entry)
	}
	return err
}

// record is a stored entry.
type record struct {
	Key   Key
	Entry Entry
}

type contextKey struct{}

// With returns a context that makes dataset.NewFiles use a table, which may be nil. All copies of the set that NewFiles is given
// use the table from then on.
func With(ctx context.Context, t *Table) context.Context {
	return context.WithValue(ctx, contextKey{}, t)
}

// From returns the table of a context, or nil.
func From(ctx context.Context) *Table {
	t, _ := ctx.Value(contextKey{}).(*Table)
	return t
}
