package audit

import (
	"errors"
	"fmt"
	"image"
	"image/color"
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/embeddings/vectors"
)

// onCircle is a set of unit vectors at angles in degrees.
func onCircle(t *testing.T, labels, splits []string, degrees ...float64) *Audit {
	t.Helper()
	s := &vectors.Set{Dim: 2, Table: vectors.Table{Labels: labels, Splits: splits, Paths: make([]string, len(labels))}}
	for _, d := range degrees {
		sin, cos := math.Sincos(d * math.Pi / 180)
		s.X = append(s.X, float32(cos), float32(sin))
	}
	a, err := New(s, false, 2)
	require.NoError(t, err)
	return a
}

func repeat(texts ...string) (out []string) {
	for _, text := range texts {
		out = append(out, text, text, text)
	}
	return out
}

// Class a lies at 0 degrees and b at 90, but the third image of b lies at 5. Without that image, b lies at 95. So the image is
// 90 degrees from b, and 3 degrees from a (0, 2 and 4, so 2). Class c lies where a does, but is a test class.
func TestSuspects(t *testing.T) {
	a := onCircle(t, repeat("a", "b", "c"), repeat("train", "train", "test"), 0, 2, 4, 90, 100, 5, 1, 2, 3)
	found, err := a.Suspects(t.Context(), 10, 2)
	require.NoError(t, err)
	require.Len(t, found, 1)
	require.InDelta(t, math.Cos(3*math.Pi/180), found[0].Score, 1e-6)
	found[0].Score = 0
	require.Equal(t, Suspect{Image: 5, Class: "b", Like: "a", Sure: true, Own: []int{3, 4}, Other: []int{2, 1}}, found[0])
}

// Two classes that lie among each other look like one, in whatever half they are; one far away does not.
func TestPairs(t *testing.T) {
	a := onCircle(t, repeat("a", "far", "b"), repeat("train", "train", "test"), 0, 10, 20, 90, 91, 92, 1, 9, 21)
	found, err := a.Pairs(t.Context(), 10, 1)
	require.NoError(t, err)
	require.Len(t, found, 1)
	require.Equal(t, []string{"a", "b"}, []string{found[0].A, found[0].B})
	require.Equal(t, [][]int{{1}, {7}}, [][]int{found[0].ImagesA, found[0].ImagesB})
}

// Similar vectors are not enough: the pixels must agree, too, and only copies in other classes count.
func TestCopies(t *testing.T) {
	a := onCircle(t, repeat("a", "b"), repeat("train", "test"), 0, 1, 2, 0, 1, 2)
	load := func(i int) (*image.RGBA, error) {
		if i == 5 {
			return nil, errors.New("it is gone")
		}
		side := 32 << (i % 2) // a copy may have another size
		img := image.NewRGBA(image.Rect(0, 0, side, side))
		for y := range side {
			for x := range side / 2 {
				img.Set(x, y, color.RGBA{R: 200, A: 255})
				if i%3 == 1 {
					img.Set(x, y, color.RGBA{B: 200, A: 255})
				}
			}
		}
		return img, nil
	}
	found, err := a.Copies(t.Context(), load)
	require.NoError(t, err)
	var pairs [][2]int
	for _, c := range found {
		pairs = append(pairs, c.Images)
	}
	require.ElementsMatch(t, [][2]int{{0, 3}, {1, 4}, {2, 3}}, pairs)
}

func TestImagesNeedAClass(t *testing.T) {
	_, err := New(&vectors.Set{Dim: 1, X: []float32{1}, Table: vectors.Table{Paths: []string{"a.jpg"}, Labels: []string{""}, Splits: []string{""}}}, false, 1)
	require.ErrorContains(t, err, "a.jpg has no class")
}

// A label is wrong beyond doubt if the network is as sure of the other class as of a tenth of all images. One that finds
// the classes of too few images is never sure.
func TestSurer(t *testing.T) {
	require.Equal(t, 0.9, sureThreshold([]float64{0.5, 0.1, 0.2, 0.9, 0.3, -0.4, 0.4, 0.6, 0.7, 0.8}))
	require.Equal(t, math.Inf(1), sureThreshold([]float64{-0.1, -0.2, -0.3, -0.4, 0.4, 0.6, 0.7, 0.8, 0.9, 1}))
	require.Equal(t, math.Inf(1), sureThreshold(nil))
}

func TestTheLengthOfTheListsChangesNeitherCountsNorTable(t *testing.T) {
	a := onCircle(t, repeat("a", "b", "c"), repeat("train", "train", "train"), 0, 2, 181, 90, 100, 5, 180, 182, 95)
	dataset := "path,label,split\n"
	for i, label := range a.set.Labels {
		a.set.Paths[i] = fmt.Sprint("/", i)
		dataset += fmt.Sprintf("/%d,%s,train\n", i, label)
	}
	report := func(worst int) (*Report, []byte) {
		found, err := a.Suspects(t.Context(), worst, 1)
		require.NoError(t, err)
		for i := range found {
			found[i].Sure = true
		}
		r := &Report{Suspects: found}
		r.shorten(worst)
		table, err := r.Table(a.set, []byte(dataset), true)
		require.NoError(t, err)
		require.Len(t, table.changed, len(found))
		return r, table.CSV
	}
	long, whole := report(100)
	short, table := report(1)
	require.GreaterOrEqual(t, len(long.Suspects), 3)
	require.Equal(t, long.Suspects[:1], short.Suspects)
	require.Equal(t, long.Counts, short.Counts)
	require.Equal(t, string(whole), string(table))
}

func TestTwoSpellingsAreOneClass(t *testing.T) {
	a := onCircle(t, repeat("K\u00e4se", "Ka\u0308se"), repeat("train", "train"), 0, 1, 2, 0, 1, 2)
	require.Len(t, a.classes, 1)
}
