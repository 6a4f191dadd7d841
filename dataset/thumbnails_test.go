package dataset

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"image"
	"io"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset/internal/codec"
	"github.com/metrixml/metrix/dataset/internal/packfile"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/internal/numeric/thumbnail"
)

// jpegKinds names files of testdata/jpeg. restart is 444 saved again by Pillow, with optimised tables and a restart marker after each MCU.
func jpegKinds() []string { return []string{"420", "422", "444", "gray", "progressive", "restart"} }

// mosaic returns a JPEG file that is large enough to be reduced, whose sides are no multiples of a block.
func mosaic(t testing.TB) []byte {
	img := image.NewRGBA(image.Rect(0, 0, 401, 329))
	for i := range img.Pix {
		x, y := i/4%401, i/4/401
		r := random.Of(uint64(x/37), random.Test, uint64(y/29))
		img.Pix[i] = uint8(r.IntN(160) + 30*(i%4) + (x*7+y*13)%31)
	}
	return jpegBytes(t, img)
}

func TestBlockMeansAreThoseOfTheWholeDecoding(t *testing.T) {
	files := map[string][]byte{"mosaic": mosaic(t)}
	for _, name := range jpegKinds() {
		files[name] = jpegFile(t, name)
	}
	luma := func(img *image.RGBA, x, y int) float64 {
		c := img.RGBAAt(x, y)
		return 0.299*float64(c.R) + 0.587*float64(c.G) + 0.114*float64(c.B)
	}
	for name, data := range files {
		whole, err := codec.Decode(data)
		require.NoError(t, err)
		blocks, size := codec.DecodeBlockMeans(data, 1)
		require.Equal(t, whole.Rect.Max, size, name)
		for block := range size.X / 8 * (size.Y / 8) {
			x, y, mean := block%(size.X/8), block/(size.X/8), 0.0
			for k := range 64 {
				mean += luma(whole, 8*x+k%8, 8*y+k/8) / 64
			}
			require.InDelta(t, mean, luma(blocks, x, y), 2, "%s, block %d", name, block)
		}
		blocks, _ = codec.DecodeBlockMeans(data[:len(data)/5], 1)
		require.Nil(t, blocks, "a part of %s", name)
	}
	blocks, _ := codec.DecodeBlockMeans(jpegFile(t, "cmyk"), 1)
	require.Nil(t, blocks)
}

// Packs store thumbnails, so the thumbnail of a given file must not change. If it does, raise thumbnail.Version.
func TestThumbnailsAreThoseOfTheirVersion(t *testing.T) {
	h := sha256.New()
	for _, name := range jpegKinds() {
		data := jpegFile(t, name)
		blocks, size := codec.DecodeBlockMeans(data, 1)
		fmt.Fprintln(h, thumbnailOf(data, image.Rectangle{}), thumbnail.Of(blocks, codec.BlockSide, image.Rectangle{Max: size}))
	}
	require.Equal(t, "1 f5b5a40abc17f623", fmt.Sprintf("%d %.8x", thumbnail.Version, h.Sum(nil)))
}

func TestAReducedThumbnailIsUprightAndOfItsBox(t *testing.T) {
	for orientation := range byte(8) {
		data := withOrientation(mosaic(t), orientation+1)
		for _, box := range []image.Rectangle{{}, image.Rect(21, 13, 321, 900)} {
			blocks, _ := reduce(data, box)
			require.NotNil(t, blocks)
			img, err := Delivery{ExifRotation: RotationOn}.DecodeBox(data, box)
			require.NoError(t, err)
			pairs, err := thumbnail.Join(t.Context(), []thumbnail.Thumbnail{thumbnailOf(data, box), thumbnail.Of(img, 1, img.Rect)})
			require.NoError(t, err)
			require.Len(t, pairs, 1, "orientation %d, box %v", orientation+1, box)
		}
	}
}

func TestOneDecodingServesAPackAndItsThumbnail(t *testing.T) {
	small := jpegBytes(t, picture(90, 70))
	files := [][]byte{small, withOrientation(small, 6), pngBytes(t, picture(40, 80)), mosaic(t)}
	deliveries := []Delivery{{}, {Store: 33}, {ExifRotation: RotationOn}, {Store: 33, ExifRotation: RotationOn}}
	if HasTurbo() {
		deliveries = append(deliveries, Delivery{Decoder: DecoderTurbo}, Delivery{Decoder: DecoderTurbo, ExifRotation: RotationOn})
	}
	for _, delivery := range deliveries {
		d, err := delivery.decoder(LayoutFolder)
		require.NoError(t, err)
		for k, data := range files {
			for _, box := range []image.Rectangle{{}, image.Rect(1, 2, 39, 60)} {
				want, err := d.decodeBox(data, box)
				require.NoError(t, err)
				img, thumb, err := d.decodeWithThumbnail(data, box, needPixels)
				require.NoError(t, err)
				require.Equal(t, want, img, "%v, file %d, box %v", delivery, k, box)
				require.Equal(t, thumbnailOf(data, box), thumb)
				img, _, err = d.decodeWithThumbnail(data, box, needSize)
				require.NoError(t, err)
				require.Equal(t, want.Rect, img.Rect, "%v, file %d, box %v", delivery, k, box)
			}
		}
		// The two decoders give different pixels, so this shows that the check of an encoded pack has not decoded the file again.
		_, ofThumbnail := thumbnailAndImage(small, image.Rectangle{})
		checked, _, _ := d.decodeWithThumbnail(small, image.Rectangle{}, needSize)
		require.Equal(t, fit(ofThumbnail, delivery.Store), checked, delivery)
	}
}

func thumbnailsOf(t *testing.T, set *Set) []thumbnail.Thumbnail {
	pool := set.Pool()
	var done atomic.Int64
	all, err := pool.Thumbnails(t.Context(), span(len(pool.Images)), func() { done.Add(1) })
	require.NoError(t, err)
	require.EqualValues(t, len(all), done.Load())
	require.NotContains(t, all, thumbnail.Thumbnail{})
	return all
}

func TestNoDeliveryAndNoPackChangesAThumbnail(t *testing.T) {
	dir := photos(t).Root
	write(t, dir, "train/c0/large.jpg", string(withOrientation(mosaic(t), 6)))
	files := opened(t, func(path string) (*Set, error) { return Open(path, LayoutAuto) }, dir)
	want := thumbnailsOf(t, files)
	small := Delivery{Store: 16}
	if HasTurbo() {
		small.Decoder = DecoderTurbo
	}
	delivered, err := files.With(small)
	require.NoError(t, err)
	require.Equal(t, want, thumbnailsOf(t, delivered))
	for _, opt := range []PackOptions{{Encoded: true}, {Delivery: small}, {}} {
		require.Equal(t, want, thumbnailsOf(t, opened(t, OpenPack, packOfPath(t, opt, dir))), opt)
		require.Equal(t, want, thumbnailsOf(t, opened(t, OpenPack, partsOfPath(t, opt, dir))), opt)
	}

	pack := packOfPath(t, PackOptions{Encoded: true}, dir)
	stored := filesIn(t, pack)[packfile.ThumbnailsFile]
	put(t, pack, packfile.ThumbnailsFile, stored[:100]+"damage"+stored[106:])
	_, err = opened(t, OpenPack, pack).Train.Thumbnails(t.Context(), []int{0}, func() {})
	require.ErrorContains(t, err, "pack the files again")
	require.NoError(t, os.Remove(filepath.Join(pack, packfile.ThumbnailsFile)))
	require.Equal(t, want, thumbnailsOf(t, opened(t, OpenPack, pack)), "as an earlier release has packed it")
}

func TestThumbnailsOfAPackNeedNoImages(t *testing.T) {
	shards := sixShards(t)
	want := thumbnailsOf(t, opened(t, func(path string) (*Set, error) { return Open(path, LayoutAuto) }, shards))
	whole := filepath.Join(t.TempDir(), "pack")
	packed := opened(t, OpenPack, partsOfPath(t, PackOptions{Encoded: true}, shards))
	require.NoError(t, Pack(t.Context(), whole, packed, PackOptions{Encoded: true}))
	for _, set := range []*Set{packed, opened(t, OpenPack, whole)} {
		for i := range set.Train.pack().images {
			set.Train.pack().images[i].CRC++ // Reading the image would fail.
		}
		require.Equal(t, want, thumbnailsOf(t, set))
	}
}

func FuzzThumbnail(f *testing.F) {
	for _, name := range jpegKinds() {
		f.Add(jpegFile(f, name))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		if blocks, size := codec.DecodeBlockMeans(data, 1); blocks != nil {
			require.NotZero(t, thumbnail.Of(blocks, codec.BlockSide, image.Rectangle{Max: size}))
		}
	})
}

func FuzzStoredThumbnails(f *testing.F) {
	var stored bytes.Buffer
	_, err := packfile.WriteThumbnails(&stored, make([]packfile.Thumbnail, 2))
	require.NoError(f, err)
	f.Add(stored.Bytes())
	f.Fuzz(func(t *testing.T, data []byte) {
		read := 0
		err := packfile.ReadThumbnails(io.NewSectionReader(bytes.NewReader(data), 0, int64(len(data))), func(*packfile.Thumbnail) { read++ })
		if bytes.Equal(data, stored.Bytes()) {
			require.NoError(t, err)
			require.Equal(t, 2, read)
		}
	})
}
