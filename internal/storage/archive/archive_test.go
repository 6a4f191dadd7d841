package archive

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"cmp"
	"compress/gzip"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/parquet-go/parquet-go"
	"github.com/stretchr/testify/require"
)

func zipOf(names ...string) []byte {
	var b bytes.Buffer
	z := zip.NewWriter(&b)
	for _, name := range names {
		if name == "huge" {
			_, _ = z.CreateRaw(&zip.FileHeader{Name: name, Method: zip.Deflate, UncompressedSize64: 1 << 40})
			continue
		}
		w, _ := z.CreateHeader(&zip.FileHeader{Name: name})
		_, _ = io.WriteString(w, "content")
	}
	_ = z.Close()
	return b.Bytes()
}

func tarOf(names ...string) []byte {
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, name := range names {
		h := map[string]*tar.Header{"link": {Name: name, Typeflag: tar.TypeLink, Linkname: names[0]}}[name]
		_ = w.WriteHeader(cmp.Or(h, &tar.Header{Name: name, Size: 7}))
		_, _ = io.WriteString(w, "content")
	}
	_ = w.Close()
	return b.Bytes()
}

func gzipOf(names ...string) []byte {
	var b bytes.Buffer
	z := gzip.NewWriter(&b)
	_, _ = z.Write(tarOf(names...))
	_ = z.Close()
	return b.Bytes()
}

// fragments is written by dataset/testdata/downloads.py.
const fragments = "testdata/fragments.parquet"

func read(t *testing.T, extension string, archive []byte, member string) ([]byte, error) {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	file, tree := filepath.Join(t.TempDir(), "x."+extension), new(Tree)
	defer tree.Close()
	require.NoError(t, os.WriteFile(file, archive, 0o666))
	return tree.ReadFile(file+"/"+member, 1<<20)
}

func TestBadArchivesAreRefused(t *testing.T) {
	for extension, of := range map[string]func(...string) []byte{"zip": zipOf, "tar": tarOf, "tgz": gzipOf} {
		for second, want := range map[string]string{"./a/1": "duplicate", "a": "duplicate", "a/1/2": "duplicate", "a/../../b": "leads out", "/b": "leads out"} {
			_, err := read(t, extension, of("a/1", second), "a/1")
			require.ErrorContains(t, err, want, extension)
		}
		whole := of("a/1", "link")
		data, err := read(t, extension, whole, "link")
		require.NoError(t, err)
		require.Equal(t, "content", string(data))
		_, err = read(t, extension, whole, "b")
		require.ErrorIs(t, err, fs.ErrNotExist)
		for _, n := range []int{0, 30, 515, 600, 1024, 1536} {
			_, err := read(t, extension, whole[:min(n, len(whole)-1)], "a/1")
			require.ErrorContains(t, err, "truncated", "%s of %d bytes", extension, n)
			require.NotErrorIs(t, err, ErrDamaged, "its members may be whole in another copy")
		}
	}
	_, err := read(t, "zip", bytes.Replace(zipOf("a"), []byte("content"), []byte("CONTENT"), 1), "a")
	require.ErrorIs(t, err, ErrDamaged)
	_, err = read(t, "parquet", []byte("PAR1 and no more"), "0/a")
	require.ErrorContains(t, err, "truncated")
}

// The reference is the module's own reader.
func TestSnappyValuesAreReadWithoutTheirPage(t *testing.T) {
	rows, err := parquet.ReadFile[struct {
		Image []byte `parquet:"image,optional"`
	}](fragments)
	require.NoError(t, err)
	tree := new(Tree)
	defer tree.Close()
	for pass := range 2 {
		for i, row := range rows {
			tree.fragment.Store(nil)
			tree.pages.clear()
			decodings := tree.pages.decodings
			data, err := tree.ReadFile(fmt.Sprintf("%s/%d/a", fragments, i), MaxBytes)
			require.NoError(t, err)
			require.True(t, bytes.Equal(row.Image, data), i)
			last := tree.fragment.Load()
			require.True(t, pass == 0 || tree.pages.decodings == decodings, i)
			require.True(t, last == nil || int64(len(last.data)) < last.page.expandedSize || last.page.expandedSize <= 64<<10, i)
			next := (i + 1) % len(rows) // which may lie in the fragments that were kept
			data, err = tree.ReadFile(fmt.Sprintf("%s/%d/a", fragments, next), MaxBytes)
			require.NoError(t, err)
			require.True(t, bytes.Equal(rows[next].Image, data), next)
		}
	}
	table, err := tree.Table(fragments)
	require.NoError(t, err)
	require.Len(t, table.chunks[0].dictionary.restarts, 4)
}

func FuzzArchive(f *testing.F) {
	table, err := os.ReadFile(fragments)
	require.NoError(f, err)
	for kind, seed := range [][]byte{zipOf("1/a"), tarOf("1/a", "link"), gzipOf("1/a"), table} {
		f.Add(uint8(kind), seed)
	}
	f.Add(uint8(3), parquetOf(f, []imageRow{{[]byte("ab")}, {[]byte("ac")}}, parquet.DefaultEncodingFor(parquet.ByteArray, &parquet.DeltaByteArray)))
	f.Fuzz(func(t *testing.T, kind uint8, archive []byte) {
		if data, err := read(t, []string{"zip", "tar", "tgz", "parquet"}[kind%4], archive, "1/a"); err != nil {
			require.Empty(t, data)
		}
	})
}
