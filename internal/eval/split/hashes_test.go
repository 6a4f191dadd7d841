package split

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/storage/filehash"
	"github.com/metrixml/metrix/recipe"
)

// The stored hashes are falsified, so that a sum shows whether its file was read.
func TestTheWorkersOfAHeadSearchHashOnlyFilesThatHaveChanged(t *testing.T) {
	dir, out := t.TempDir(), t.TempDir()
	r, err := recipe.Parse("search", []byte("model: {head: residual, features: cached, search: auto}"), nil)
	require.NoError(t, err)
	photos(t, dir, 8, strings.Split("abcdefghij", "")...)
	_, plan := open(t, Source{Data: dir}, r)
	require.NoError(t, Store(out, plan))

	set, stored := open(t, Source{Data: dir, Stored: out}, r)
	text, err := stored.Hashes.MarshalText()
	require.NoError(t, err)
	entries, err := base64.StdEncoding.DecodeString(string(text))
	require.NoError(t, err)
	const entry = len(filehash.Key{}) + sha256.Size + 1
	require.Len(t, entries, 80*entry)
	for at := 0; at < len(entries); at += entry {
		stored.Hashes.Put(filehash.Key(entries[at:]), filehash.Entry{})
	}
	set, _, err = dataset.NewFiles(filehash.With(t.Context(), stored.Hashes), set)
	require.NoError(t, err)
	pool := set.Pool()
	require.NoError(t, os.WriteFile(pool.File(3), []byte("another image"), 0o644))

	for i := range pool.Images {
		var want [sha256.Size]byte
		if i == 3 {
			want = sha256.Sum256([]byte("another image"))
		}
		sum, err := pool.Sum(i)
		require.NoError(t, err)
		require.Equal(t, fmt.Sprintf("%x", want), strings.Fields(sum)[0], "image %d", i)
	}
}
