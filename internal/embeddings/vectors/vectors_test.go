package vectors

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func sample() Table {
	return Table{
		Format: Format, Maker: Maker{Network: "a1", Preprocessing: "b2"}, Checkpoint: "/runs/x/best", Data: "/photos", Root: "/photos",
		Paths: []string{"a.jpg", "b/ü.jpg", "b/c.jpg"}, Labels: []string{"", "b", "b"}, Splits: []string{"train", "query", "gallery"},
		Contents: []Key{{1}, {2}, {3}},
		Boxes:    []Box{{}, {1, 2, 3, 4}, {0, 0, 5, 6}}, Columns: map[string][]string{"size": {"007", "", "Ü, 2"}, "a,b": {"", "x", ""}},
	}
}

// write makes a file of the sample with the given vectors of two values, nil for an image that has none.
func write(t testing.TB, path string, rows ...[]float32) (missing []string) {
	t.Helper()
	p, err := Begin(path, sample().Maker, 2, "f32")
	require.NoError(t, err)
	for i := range rows { // the order does not matter
		i = len(rows) - 1 - i
		if rows[i] != nil {
			require.NoError(t, p.Add(sample().Contents[i:i+1], rows[i]))
		}
	}
	missing, err = p.Finish(sample())
	require.NoError(t, err)
	return missing
}

var x, y, z = []float32{1, 0}, []float32{0, 1}, []float32{0.6, 0.8}

func TestWhatIsWrittenIsRead(t *testing.T) {
	for extension := range formats {
		path := filepath.Join(t.TempDir(), "v"+extension)
		require.Empty(t, write(t, path, x, y, z))
		got, err := Read(path)
		require.NoError(t, err)
		require.Equal(t, &Set{Table: sample(), Dim: 2, X: []float32{1, 0, 0, 1, 0.6, 0.8}}, got, extension)
		require.Equal(t, filepath.FromSlash("/photos/b/c.jpg"), got.File(2))

		require.Equal(t, []string{"b/ü.jpg"}, write(t, path, x, nil, z))
		got, err = Read(path)
		require.NoError(t, err)
		require.Equal(t, []float32{1, 0, 0.6, 0.8}, got.X)
		require.Equal(t, []string{"a.jpg", "b/c.jpg"}, got.Paths)
		require.Equal(t, []string{"", "b"}, got.Labels)
		entries, err := os.ReadDir(filepath.Dir(path))
		require.NoError(t, err)
		require.Len(t, entries, 1, "nothing else is left")
	}
}

// What numpy.save writes for such an array begins with these bytes, up to the number of blanks.
func TestNumPyHeader(t *testing.T) {
	head := numpyHead(numpyFloat, 1000000, 512)
	require.Len(t, head, numpyHeader)
	require.Equal(t, "\x93NUMPY\x01\x00v\x00{'descr': '<f4', 'fortran_order': False, 'shape': (1000000, 512), }", string(bytes.TrimRight(head, " \n")))
	require.Equal(t, byte('\n'), head[numpyHeader-1])
	require.Contains(t, string(numpyHead(numpyByte, 7, 0)), "'shape': (7, ), }")
}

// An interrupted program resumes with all rows that were written completely, but not with the rows of another network.
func TestBeginGoesOn(t *testing.T) {
	path, m := filepath.Join(t.TempDir(), "v.npy"), sample().Maker
	p, err := Begin(path, m, 2, "f32")
	require.NoError(t, err)
	require.NoError(t, p.Add([]Key{{1}, {2}, {1}, {3}}, []float32{1, 0, 0, 1, 9, 9, 0.6, 0.8}), "the second time, an image is known")
	require.NoError(t, p.Close())
	require.NoFileExists(t, path)
	require.NoError(t, os.Truncate(path+".partial", p.offset(2)+11)) // the machine stopped inside a row
	p, err = Begin(path, m, 2, "f32")
	require.NoError(t, err)
	require.Equal(t, 2, p.Len())
	require.True(t, p.Has(Key{2}))
	require.False(t, p.Has(Key{3}))
	require.NoError(t, p.Add([]Key{{3}}, z))
	_, err = p.Finish(sample())
	require.NoError(t, err)
	got, err := Read(path)
	require.NoError(t, err)
	require.Equal(t, []float32{1, 0, 0, 1, 0.6, 0.8}, got.X)

	p, err = Begin(path, m, 2, "f32")
	require.NoError(t, err)
	require.NoError(t, p.Add([]Key{{1}}, x))
	require.NoError(t, p.Close())
	p, err = Begin(path, Maker{"a2", m.Preprocessing}, 2, "f32")
	require.NoError(t, err)
	require.Zero(t, p.Len())
	require.NoError(t, p.Close())
}

// Without locks, two processes write their rows over each other. No image gets the vector of another image or network.
func TestOverwrittenRowsAreNoticed(t *testing.T) {
	all := sample()
	for name, other := range map[string]struct {
		maker Maker
		keys  []Key
	}{"other order": {all.Maker, []Key{{3}, {2}, {1}}}, "other network": {Maker{"a2", "b2"}, all.Contents}} {
		path := filepath.Join(t.TempDir(), "v.npy")
		first, err := Begin(path, all.Maker, 2, "f32")
		require.NoError(t, err)
		second, err := Begin(path, other.maker, 2, "f32")
		require.NoError(t, err)
		require.NoError(t, first.Add(all.Contents, make([]float32, 6)))
		require.NoError(t, second.Add(other.keys, make([]float32, 6)))
		require.NoError(t, second.Close())
		_, err = first.Finish(all)
		require.ErrorContains(t, err, "changed by another command", name)
		require.NoFileExists(t, path)
	}
}

// What two processes have left can have a key twice, and is still worth going on with.
func TestBeginGoesOnAfterARepeatedKey(t *testing.T) {
	path := filepath.Join(t.TempDir(), "v.npy")
	p, err := Begin(path, sample().Maker, 2, "f32")
	require.NoError(t, err)
	require.NoError(t, p.Add([]Key{{1}}, x))
	clear(p.rowOfKey)
	require.NoError(t, p.Add([]Key{{1}, {2}}, []float32{1, 0, 0, 1}))
	require.NoError(t, p.Close())
	require.Empty(t, write(t, path, nil, nil, z))
	got, err := Read(path)
	require.NoError(t, err)
	require.Equal(t, []float32{1, 0, 0, 1, 0.6, 0.8}, got.X)
}

// Files of the released version, which have no content hashes, can be read in full. Files of a newer version are reported as such.
func TestFilesOfOtherVersions(t *testing.T) {
	for extension := range formats {
		old, err := Read("testdata/format0" + extension)
		require.NoError(t, err)
		require.Equal(t, []string{"beach.jpg", "cats/1.jpg", "dogs/1.jpg"}, old.Paths, extension)
		require.Equal(t, []string{"", "cats", "dogs"}, old.Labels)
		require.Len(t, old.X, 3*old.Dim)
		require.Empty(t, old.Contents)
		require.Empty(t, old.Outdated("v"+extension))
		old.Paths[0] = "beach.WebP"
		require.Contains(t, old.Outdated("v.npy"), "v.npy and may have read its WebP images (1)")

		path := filepath.Join(t.TempDir(), "v"+extension)
		write(t, path, x, y, z)
		data, err := os.ReadFile(path)
		require.NoError(t, err)
		newer := bytes.Replace(data, []byte(`"format":1`), []byte(`"format":2`), 1)
		require.NotEqual(t, data, newer)
		require.NoError(t, os.WriteFile(path, newer, 0o644))
		_, err = Read(path)
		require.ErrorContains(t, err, "written by a newer version of metrix")
	}
}

func TestVectorsOfTwoNetworksAreNotMixed(t *testing.T) {
	m := sample().Maker
	require.NoError(t, m.Check("v.npy", m))
	require.ErrorContains(t, m.Check("v.npy", Maker{"a2", "b2"}), "v.npy holds embeddings of another model (a2)")
	require.ErrorContains(t, m.Check("v.npy", Maker{"a1", "b3"}), "prepared in another way (b3)")
}

func TestReadRefusesOtherFiles(t *testing.T) {
	dir := t.TempDir()
	for name, c := range map[string]struct{ content, want string }{
		"none.npy":  {"", "it ends before"},
		"other.npy": {string(numpyHead("<i8", 3, 2)) + "        ", "save them as float32"},
		"huge.npy":  {string(numpyHead(numpyFloat, 1<<40, 1<<20)), "it says that it has"},
		"short.npy": {string(numpyHead(numpyFloat, 1, 1)) + "1234", "lacks the second array"},
		"v.txt":     {"", "must end in .npy"},
	} {
		path := filepath.Join(dir, name)
		require.NoError(t, os.WriteFile(path, []byte(c.content), 0o644))
		_, err := Read(path)
		require.ErrorContains(t, err, c.want)
		require.ErrorContains(t, err, path)
	}
	_, err := Read(filepath.Join(dir, "nowhere.npy"))
	require.ErrorContains(t, err, "`metrix embed` makes such a file")
	_, err = Read(dir + "/v.npy/")
	require.Error(t, err)
}

func FuzzNumPy(f *testing.F) { fuzz(f, ".npy") }

func FuzzParquet(f *testing.F) { fuzz(f, ".parquet") }

// fuzz reads damaged files of a kind.
func fuzz(f *testing.F, extension string) {
	path := filepath.Join(f.TempDir(), "v"+extension)
	write(f, path, x, y, z)
	seed, err := os.ReadFile(path)
	require.NoError(f, err)
	f.Add(seed)
	for at := 10; at < len(seed); at += 50 {
		damaged := bytes.Clone(seed)
		damaged[at] ^= 1
		f.Add(damaged)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		_, _, _ = formats[extension].read(bytes.NewReader(data), int64(len(data)), func([]Key, []float32) error { return nil })
		s, _, err := formats[extension].read(bytes.NewReader(data), int64(len(data)), nil)
		if err == nil && s.check(len(s.X)/max(s.Dim, 1)) == nil {
			require.Len(t, s.X, s.Len()*s.Dim)
		}
	})
}
