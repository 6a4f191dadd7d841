package filehash

import (
	"crypto/sha256"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestATableKnowsAFileOnlyInItsState(t *testing.T) {
	var written, read Table
	want := Entry{sha256.Sum256([]byte("a")), true}
	written.Put(KeyOf("a.jpg", 1, 23), want)
	text, err := written.MarshalText()
	require.NoError(t, err)
	require.NoError(t, read.UnmarshalText(text))

	got, known := read.Get(KeyOf("a.jpg", 1, 23))
	require.True(t, known)
	require.Equal(t, want, got)
	for _, other := range []Key{KeyOf("a.jpg", 12, 3), KeyOf("b.jpg", 1, 23)} {
		_, known = read.Get(other)
		require.False(t, known)
	}
	require.Error(t, read.UnmarshalText(text[4:]))
}

func FuzzUnmarshalText(f *testing.F) {
	f.Add([]byte(strings.Repeat("A", 66) + "=="))
	f.Add([]byte("A"))
	f.Fuzz(func(t *testing.T, text []byte) {
		var first, second Table
		if first.UnmarshalText(text) != nil {
			return
		}
		again, err := first.MarshalText()
		require.NoError(t, err)
		require.NoError(t, second.UnmarshalText(again))
		require.Equal(t, first.entries, second.entries)
	})
}
