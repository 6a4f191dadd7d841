package dataset

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"image"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/metrixml/metrix/dataset/internal/packfile"
	"github.com/metrixml/metrix/internal/numeric/random"
)

// photos makes a set of JPEG and PNG images of several shapes, 3 classes in each split.
func photos(t testing.TB) *Set {
	dir := t.TempDir()
	i := 0
	for _, split := range []string{"train", "test"} {
		for class := range 3 {
			for _, s := range []image.Point{{90, 70}, {40, 80}, {33, 33}, {20, 31}} {
				img := picture(s.X, s.Y)
				img.Pix[0] = uint8(i)
				data, ending := jpegBytes(t, img), "jpg"
				if i%4 == 1 {
					data, ending = pngBytes(t, img), "png"
				}
				write(t, dir, fmt.Sprintf("%s/c%d/%d.%s", split, class, i, ending), string(data))
				i++
			}
		}
	}
	set, err := Open(dir, LayoutAuto)
	require.NoError(t, err)
	return set
}

// packOf packs a set and opens the result.
func packOf(t testing.TB, set *Set, d Delivery) (*Set, string) {
	dir := filepath.Join(t.TempDir(), "pack")
	require.NoError(t, Pack(t.Context(), dir, set, PackOptions{Delivery: d}))
	packed, err := Open(dir, LayoutAuto)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, packed.Close()) })
	return packed, dir
}

// requireSameDelivery demands equal bits of everything a run can see of the two sets.
func requireSameDelivery(t *testing.T, files, packed *Set) {
	tr := defaultTransform()
	tr.Size, tr.Resize, tr.Color = 24, 28, 0.2
	a, b := make([]float32, 3*24*24), make([]float32, 3*24*24)
	for _, pair := range [][2]*Split{{files.Train, packed.Train}, {files.Test, packed.Test}} {
		f, p := pair[0], pair[1]
		require.Equal(t, f.Images, p.Images)
		require.Equal(t, f.Classes, p.Classes)
		fc, pc := f.Cache(1<<30), p.Cache(1<<30)
		for i := range f.Images {
			want, err := f.Decode(i)
			require.NoError(t, err)
			got, err := p.Decode(i)
			require.NoError(t, err)
			require.Equal(t, want.Rect, got.Rect)
			require.True(t, bytes.Equal(want.Pix, got.Pix), f.File(i))
			for use := range uint64(3) {
				chance := func() *random.Rand { return random.Of(1, random.Augment, 2, uint64(i), use) }
				require.NoError(t, fc.Train(a, i, &tr, chance()))
				require.NoError(t, pc.Train(b, i, &tr, chance()))
				require.True(t, slices.Equal(a, b), "train view %d of %s", use, f.File(i))
				tr.Train(b, got, chance())
				require.True(t, slices.Equal(a, b), "through Decode")
			}
			require.NoError(t, f.Eval(a, i, &tr))
			require.NoError(t, p.Eval(b, i, &tr))
			require.True(t, slices.Equal(a, b), "eval view of %s", f.File(i))
		}
		if _, raw := packed.Packed(); raw {
			require.Zero(t, pc.bytes.Load())
		}
	}
}

// TestPackDeliversTheBitsOfFiles is the promise: a run is a function of recipe and seed, whether its
// images come from files or from a pack.
func TestPackDeliversTheBitsOfFiles(t *testing.T) {
	defer goleak.VerifyNone(t)
	set := photos(t)
	decoders := []string{DecoderGo}
	if HasTurbo() {
		decoders = append(decoders, DecoderTurbo)
	}
	for _, decoder := range decoders {
		for _, side := range []int{0, 32, 16} {
			d := Delivery{Store: side, Decoder: decoder}
			files, err := set.With(d)
			require.NoError(t, err)
			packed, _ := packOf(t, set, d)
			require.Equal(t, LayoutPack, packed.Layout)
			require.Equal(t, set.Name, packed.Name)
			require.Equal(t, set.Digest(), packed.Digest())
			requireSameDelivery(t, files, packed)
		}
	}
}

func TestStoreNeverEnlarges(t *testing.T) {
	for _, c := range []struct{ w, h, side, ww, wh int }{
		{90, 70, 32, 41, 32}, {40, 80, 32, 32, 64}, {33, 33, 32, 32, 32}, {32, 50, 32, 32, 50}, {20, 31, 32, 20, 31},
		{1, 900, 1, 1, 900}, {2, 900, 1, 1, 450}, {90, 70, 0, 90, 70},
	} {
		img := picture(c.w, c.h)
		got := fit(img, c.side)
		require.Equal(t, image.Pt(c.ww, c.wh), got.Rect.Max)
		if c.w == c.ww && c.h == c.wh {
			require.Same(t, img, got)
		}
	}
}

func TestDeliveryMustAgreeWithThePack(t *testing.T) {
	set := photos(t)
	packed, dir := packOf(t, set, Delivery{Store: 16})
	same, err := packed.With(Delivery{Store: 16, Decoder: DecoderGo})
	require.NoError(t, err)
	require.Same(t, packed, same)
	_, err = packed.With(Delivery{})
	require.ErrorContains(t, err, "is packed with side 16, but the recipe says data.store: 0; set data.store: 16, or pack the files again")
	_, err = packed.With(Delivery{Store: 16, Decoder: DecoderTurbo})
	require.ErrorContains(t, err, "is packed with decoder go, but the recipe says data.decoder: turbo")
	_, err = packed.With(Delivery{Store: -1})
	require.ErrorContains(t, err, "store is -1")
	_, err = set.With(Delivery{Decoder: "fast"})
	require.ErrorContains(t, err, `unknown decoder "fast"; use go or turbo`)
	require.ErrorContains(t, Pack(t.Context(), t.TempDir(), packed, PackOptions{}), "is a pack already, with side 16")
	require.ErrorContains(t, Pack(t.Context(), dir, set, PackOptions{}), "already exists")
	for _, layout := range []string{LayoutSOP, LayoutFolder, LayoutPack, ""} {
		s, err := Open(dir, layout)
		require.NoError(t, err)
		require.Equal(t, LayoutPack, s.Layout)
		require.NoError(t, s.Close())
	}
	_, err = Open(set.Root, LayoutPack)
	require.ErrorContains(t, err, "is not a pack, or an old or incomplete one; a pack is a folder with pack.json and images.pack")
}

func TestPackIsAFunctionOfTheFiles(t *testing.T) {
	set := photos(t)
	var want [2][]byte
	for threads := range 4 {
		dir := filepath.Join(t.TempDir(), "p")
		calls := 0
		err := Pack(t.Context(), dir, set, PackOptions{Delivery: Delivery{Store: 20}, Threads: threads,
			Progress: func(done, total int) { calls++; require.Equal(t, calls, done); require.Equal(t, 24, total) }})
		require.NoError(t, err)
		require.Equal(t, 24, calls)
		for i, name := range []string{packfile.ImagesFile, packfile.AboutFile} {
			b, err := os.ReadFile(filepath.Join(dir, name))
			require.NoError(t, err)
			if threads == 0 {
				want[i] = b
			}
			require.True(t, bytes.Equal(want[i], b))
		}
	}
}

// requireNothingLeft demands that a failed Pack leaves no trace beside its target.
func requireNothingLeft(t *testing.T, parent string) {
	entries, err := os.ReadDir(parent)
	require.NoError(t, err)
	require.Empty(t, entries)
}

func TestPackIsWrittenWholeOrNotAtAll(t *testing.T) {
	defer goleak.VerifyNone(t)
	set := photos(t)
	parent := t.TempDir()
	ctx, cancel := context.WithCancel(t.Context())
	err := Pack(ctx, filepath.Join(parent, "p"), set, PackOptions{Progress: func(done, _ int) {
		if done == 5 {
			cancel()
		}
	}})
	require.ErrorIs(t, err, context.Canceled)
	requireNothingLeft(t, parent)

	write(t, set.Root, "test/c1/bad.jpg", "\xff\xd8\xff no image")
	set, err = Open(set.Root, LayoutAuto)
	require.NoError(t, err)
	err = Pack(t.Context(), filepath.Join(parent, "p"), set, PackOptions{})
	require.ErrorContains(t, err, filepath.Join("test", "c1", "bad.jpg"))
	requireNothingLeft(t, parent)
}

func TestVerifyAndDescribeAPack(t *testing.T) {
	set := photos(t)
	_, dir := packOf(t, set, Delivery{Store: 20})
	file := filepath.Join(dir, packfile.ImagesFile)
	b, err := os.ReadFile(file)
	require.NoError(t, err)
	b[len(b)-7]++
	require.NoError(t, os.WriteFile(file, b, 0o644))
	packed, err := OpenPack(dir)
	require.NoError(t, err)
	defer packed.Close()
	r, err := Verify(t.Context(), packed, "")
	require.NoError(t, err)
	require.False(t, r.OK)
	require.Empty(t, r.Train.Unreadable)
	require.Equal(t, []BadFile{{set.Test.Images[11].Path, "image 11: its pixels are damaged; copy the pack again, or pack the files again"}}, r.Test.Unreadable)
	require.Empty(t, r.Duplicates)
	_, err = packed.Test.Decode(11)
	require.ErrorIs(t, err, errDamaged)
	info, err := Describe(t.Context(), packed)
	require.NoError(t, err)
	require.Zero(t, info.Test.Missing)
	require.Equal(t, 12, info.Test.Sampled)
	require.Equal(t, 20, info.Test.Width.Min)
	require.Contains(t, info.String(), "pack layout")
}

func TestShortenedWhileOpen(t *testing.T) {
	packed, dir := packOf(t, photos(t), Delivery{})
	require.NoError(t, os.Truncate(filepath.Join(dir, packfile.ImagesFile), 100))
	tr := plain(8, 8)
	err := packed.Train.Cache(0).Train(make([]float32, 3*64), 11, &tr, random.Of(1, random.Test))
	require.ErrorContains(t, err, "image 11: EOF")
	_, err = packed.Train.Decode(12)
	require.ErrorContains(t, err, "the split has images 0 to 11")
}

// smallIndex is a valid index of two images of 2x1 pixels.
func smallIndex() *packIndex {
	split := func(path string) packSplit {
		im := imageEntry{Image: Image{Path: path}, Width: 2, Height: 1, CRC: packfile.Checksum(make([]byte, 6)), SHA256: path}
		return packSplit{Classes: []string{"a"}, Images: []imageEntry{im}}
	}
	x := &packIndex{Header: packfile.Header{Name: "n", Decoder: DecoderGo, Resampling: packfile.StoreVersion}, Train: split("a/1.jpg"), Test: split("a/2.jpg")}
	set := Set{Train: &Split{Images: []Image{x.Train.Images[0].Image}, Classes: x.Train.Classes}, Test: &Split{Images: []Image{x.Test.Images[0].Image}, Classes: x.Test.Classes}}
	x.Digest = set.Digest()
	return x
}

// openBytes opens a pack with the given index and so many bytes of pixels.
func openBytes(t *testing.T, index []byte, pixels int) (*Set, error) {
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, packfile.AboutFile), index, 0o644))
	require.NoError(t, os.WriteFile(filepath.Join(dir, packfile.ImagesFile), make([]byte, pixels), 0o644))
	return OpenPack(dir)
}

func TestPackRefusesHostileFiles(t *testing.T) {
	encode := func(x *packIndex) []byte {
		b, err := json.Marshal(x)
		require.NoError(t, err)
		return b
	}
	good := encode(smallIndex())
	set, err := openBytes(t, good, 12)
	require.NoError(t, err)
	require.NoError(t, set.Close())
	for _, n := range []int{0, 7, len(good) - 1} {
		_, err := openBytes(t, good[:n], 12)
		require.ErrorContains(t, err, "pack.json is damaged", "cut to %d bytes", n)
	}
	for _, n := range []int{0, 5, 11, 13} {
		_, err := openBytes(t, good, n)
		require.ErrorContains(t, err, "copy it again", "%d bytes of pixels", n)
	}
	for want, change := range map[string]func(*packIndex){
		"split of 0 images":           func(x *packIndex) { x.Test.Images = nil },
		"of which 1 are queries":      func(x *packIndex) { x.Test.QueryImages = 1 },
		"2x1 pixels and class 0 of 0": func(x *packIndex) { x.Train.Classes = nil },
		"2x1 pixels and class 1 of 1": func(x *packIndex) { x.Train.Images[0].Class = 1 },
		"2x1 pixels and class -1":     func(x *packIndex) { x.Train.Images[0].Class = -1 },
		"unknown decoder":             func(x *packIndex) { x.Decoder = "x" },
		"version 9 of the filter":     func(x *packIndex) { x.Resampling = 9 },
		"store is -3":                 func(x *packIndex) { x.Store = -3 },
		"has 0x1 pixels":              func(x *packIndex) { x.Train.Images[0].Width = 0 },
		"has -1x1 pixels":             func(x *packIndex) { x.Train.Images[0].Width = -1 },
		"12 bytes, too few":           func(x *packIndex) { x.Train.Images[0].Height = 1 << 24 },
		"has 4611686018427387904x4":   func(x *packIndex) { x.Train.Images[0].Width, x.Train.Images[0].Height = 1<<62, 4 },
		"it is damaged":               func(x *packIndex) { x.Train.Images[0].Path = "a/3.jpg" },
		"leads out of the dataset":    func(x *packIndex) { x.Train.Images[0].Path = "../../etc/passwd" },
		"the path is missing":         func(x *packIndex) { x.Train.Images[0].Path = "" },
	} {
		x := smallIndex()
		change(x)
		_, err := openBytes(t, encode(x), 12)
		require.ErrorContains(t, err, want)
	}
}

// A copy that is not complete, or a pack of another version, is told from a folder that never was one.
func TestPartsOfAPackAreNamed(t *testing.T) {
	for _, name := range []string{packfile.AboutFile, packfile.ImagesFile, "train.pack"} {
		dir := t.TempDir()
		write(t, dir, name, "{}")
		_, err := Open(dir, LayoutAuto)
		require.ErrorContains(t, err, "pack", name)
		require.NotContains(t, err.Error(), "give the folder of a set", name)
	}
}

func FuzzPack(f *testing.F) {
	index, err := json.Marshal(smallIndex())
	require.NoError(f, err)
	f.Add(index, 12)
	f.Add([]byte("{}"), 0)
	f.Fuzz(func(t *testing.T, index []byte, pix int) {
		if pix < 0 || pix > 1<<16 {
			return
		}
		set, err := openBytes(t, index, pix)
		if err != nil {
			return
		}
		for _, s := range []*Split{set.Train, set.Test} {
			for i, im := range s.Images {
				require.Less(t, im.Class, len(s.Classes))
				_, err := s.Decode(i)
				require.NoError(t, err)
			}
		}
		require.NoError(t, set.Close())
	})
}

// testdata/pack-0 was written by the first release. It opens whole, and what is wrong with its pixels is said.
func TestPackOfTheFirstRelease(t *testing.T) {
	set, err := Open("testdata/pack-0", LayoutAuto)
	require.NoError(t, err)
	defer set.Close()
	require.Equal(t, map[string]string{"train": "a b", "val": "c d", "test": "e"}, setParts(set))
	require.Contains(t, set.LeftOut(), "stored lossy WebP images with too little contrast (1 image); pack the files again")
	require.Empty(t, set.Corrections())
	held, err := set.HoldOut(0)
	require.NoError(t, err)
	_, err = held.Train.Decode(1)
	require.NoError(t, err)
}

func TestPackOfANewerVersion(t *testing.T) {
	dir := t.TempDir()
	write(t, dir, packfile.AboutFile, `{"Version": 99}`)
	write(t, dir, packfile.ImagesFile, "")
	_, err := Open(dir, LayoutAuto)
	require.ErrorContains(t, err, "was written by a newer metrix")
	require.NotContains(t, err.Error(), "again")
}
