package record

import (
	"bytes"
	"compress/gzip"
	"math"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestStreamIsReadAsWrittenOrRefused(t *testing.T) {
	texts := []string{"", "\xff", strings.Repeat("long", bufferBytes)}
	var stream bytes.Buffer
	w := NewWriter(&stream)
	w.Int64(math.MinInt64)
	w.Texts(texts)
	w.Bool(true)
	w.Fixed([]byte("ab"))
	require.NoError(t, w.Close())

	read := func(data []byte) ([]any, error) {
		r := NewReader(bytes.NewReader(data))
		fixed := make([]byte, 2)
		values := []any{r.Int64(), r.Texts(), r.Bool(), fixed}
		r.Fixed(fixed)
		return values, r.Close()
	}
	values, err := read(stream.Bytes())
	require.NoError(t, err)
	require.Equal(t, []any{int64(math.MinInt64), texts, true, []byte("ab")}, values)
	for n := 0; n < stream.Len(); n += 7 {
		_, err := read(stream.Bytes()[:n])
		require.Error(t, err, "cut to %d bytes", n)
	}
	require.ErrorContains(t, NewReader(&stream).Close(), "more after its end")
}

func FuzzReader(f *testing.F) {
	f.Add([]byte("\x04\x02a\x00"))
	f.Add([]byte("\xfe\xff\xff\xff\x07"))
	f.Fuzz(func(t *testing.T, data []byte) {
		var stream bytes.Buffer
		zip := gzip.NewWriter(&stream)
		_, err := zip.Write(data)
		require.NoError(t, err)
		require.NoError(t, zip.Close())
		texts := NewReader(&stream).Texts()
		require.LessOrEqual(t, len(strings.Join(texts, "")), len(data))
		require.LessOrEqual(t, len(texts), len(data))
	})
}
