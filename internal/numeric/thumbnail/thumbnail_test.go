package thumbnail

import (
	"context"
	"image"
	"image/color"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/image/draw"

	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/internal/testenv"
)

func TestMain(m *testing.M) { os.Exit(testenv.Run(m)) }

// tiles returns an image of 8 x 8 tiles whose values lie within spread above base.
func tiles(seed uint64, base, spread int) *image.RGBA {
	img, r := image.NewRGBA(image.Rect(0, 0, 8, 8)), random.Of(seed, random.Test)
	for i := range img.Pix {
		img.Pix[i] = uint8(base + r.IntN(spread))
		if i%4 == 3 {
			img.Pix[i] = 0xff
		}
	}
	return img
}

func resized(img *image.RGBA, by draw.Interpolator, w, h int) *image.RGBA {
	out := image.NewRGBA(image.Rect(0, 0, w, h))
	by.Scale(out, out.Rect, img, img.Rect, draw.Src, nil)
	return out
}

func shifted(img *image.RGBA, r, g, b uint8) *image.RGBA {
	out := resized(img, draw.NearestNeighbor, img.Rect.Dx(), img.Rect.Dy())
	for i := range out.Pix {
		out.Pix[i] += [4]uint8{r, g, b}[i%4]
	}
	return out
}

func areAlike(t *testing.T, a, b *image.RGBA) bool {
	pairs, err := Join(t.Context(), []Thumbnail{Of(a, 1, a.Rect), Of(b, 1, b.Rect)})
	require.NoError(t, err)
	return len(pairs) > 0
}

func TestTheLimitsFollowTheContrast(t *testing.T) {
	for name, spread := range map[string]int{"vivid": 200, "pale": 5} {
		img := resized(tiles(1, 20, spread), draw.NearestNeighbor, 200, 120)
		require.True(t, areAlike(t, img, resized(img, draw.BiLinear, 130, 78)), "a smaller copy, %s", name)
		require.True(t, areAlike(t, img, shifted(img, 5, 5, 5)), "a brighter copy, %s", name)
		require.False(t, areAlike(t, img, shifted(img, 20, 20, 20)), "a lighter product, %s", name)
		require.False(t, areAlike(t, img, shifted(img, 0, 0, 30)), "another colour, %s", name)
		require.False(t, areAlike(t, img, resized(tiles(2, 20, spread), draw.NearestNeighbor, 200, 120)), "another pattern, %s", name)
	}
	require.False(t, areAlike(t, tiles(1, 200, 1), tiles(1, 200, 1)), "blank images")
	pairs, err := Join(t.Context(), make([]Thumbnail, 3))
	require.NoError(t, err)
	require.Empty(t, pairs, "broken images")
}

func TestAThumbnailDependsOnlyOnWhatARegionShows(t *testing.T) {
	small := tiles(1, 0, 256)
	large := resized(small, draw.NearestNeighbor, 64, 64)
	for _, region := range []image.Rectangle{large.Rect, image.Rect(3, 9, 61, 50), image.Rect(7, 7, 9, 8)} {
		require.Equal(t, Of(large, 1, region), Of(small, 8, region), region)
	}
	line := image.NewRGBA(image.Rect(0, 0, 40_000, 1))
	draw.Draw(line, line.Rect, image.NewUniform(color.RGBA{0, 0, 255, 255}), image.Point{}, draw.Src)
	require.Equal(t, Of(line, 1, image.Rect(0, 0, 1, 1)), Of(line, 1, line.Rect))
}

// crowd returns pairs of near-duplicates that differ from the others in few ways, followed by as many copies of a single image.
func crowd(pairs int) []Thumbnail {
	r := random.Of(1, random.Test)
	var ways [12]Thumbnail
	for k := range ways {
		img := tiles(uint64(k), 0, 256)
		ways[k] = Of(img, 1, img.Rect)
	}
	noisy := func(t Thumbnail) Thumbnail {
		for cell := range t.luma() {
			t.luma()[cell] += uint8(r.IntN(3))
		}
		return t
	}
	all := make([]Thumbnail, 4*pairs)
	for k := range pairs + 1 {
		t := Thumbnail{unitsPerGreyLevel}
		for _, way := range ways {
			weight := r.IntN(101) - 50
			for cell, value := range way.luma() {
				t.luma()[cell] += uint8(10 + weight*(int(value)-128)/256)
			}
		}
		for i := 2 * k; i < 2*k+2 || k == pairs && i < len(all); i++ {
			all[i] = noisy(t)
		}
	}
	return all
}

func TestTheForestFindsWhatAllPairsWould(t *testing.T) {
	const pairs = 500
	all := crowd(pairs)
	found, err := Join(t.Context(), all)
	require.NoError(t, err)
	var want [][2]int
	for k := range pairs {
		if alike(new(profileOf(&all[2*k])), new(profileOf(&all[2*k+1]))) {
			want = append(want, [2]int{2 * k, 2*k + 1})
		}
	}
	require.Greater(t, len(want), pairs*9/10)
	for i := 2*pairs + 1; i < len(all); i++ {
		want = append(want, [2]int{2 * pairs, i})
	}
	require.Equal(t, len(want), len(found))
	require.Equal(t, want, found)

	stopped, stop := context.WithCancel(t.Context())
	stop()
	_, err = Join(stopped, all)
	require.ErrorIs(t, err, context.Canceled)
}

func TestTheLevelsReachTheLeavesOfAnySet(t *testing.T) {
	for _, images := range []int{leafSize + 1, 8192, 8193, 100_000, 1 << 30} {
		size := images
		for levelsLeft := levels; levelsLeft > 0 && size > leafSize; levelsLeft-- {
			parts := fanOut(size, levelsLeft)
			size = (size + parts - 1) / parts
		}
		require.LessOrEqual(t, size, leafSize, images)
		require.Greater(t, size, leafSize/2, "no more cuts than needed for %d images", images)
	}
}

// BenchmarkJoin reports the time for each image of a class, half of which are copies of a single one.
func BenchmarkJoin(b *testing.B) {
	for name, images := range map[string]int{"10000": 10_000, "100000": 100_000} {
		b.Run(name, func(b *testing.B) {
			all := crowd(images / 4)
			var found [][2]int
			for b.Loop() {
				found, _ = Join(b.Context(), all) // The context does not end.
			}
			b.ReportMetric(float64(b.Elapsed().Microseconds())/float64(b.N*images), "µs/image")
			b.ReportMetric(100*float64(len(found))/float64(3*images/4-1), "%found")
		})
	}
}
