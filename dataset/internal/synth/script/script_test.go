package script

import (
	"image"
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/numeric/random"
)

const side = 32

func view(class, hand uint64) *image.RGBA {
	return New(random.Of(1, random.Synth, class)).Photograph(side, random.Of(1, random.Synth, class, hand))
}

// ink is how dark each pixel is between paper and ink.
func ink(img *image.RGBA) []float64 {
	lo, hi, out := math.Inf(1), math.Inf(-1), make([]float64, side*side)
	for i := range out {
		for _, v := range img.Pix[4*i : 4*i+3] {
			out[i] -= float64(v)
		}
		lo, hi = min(lo, out[i]), max(hi, out[i])
	}
	for i := range out {
		out[i] = (out[i] - lo) / (hi - lo)
	}
	return out
}

func distance(a, b []float64) (sum float64) {
	for i := range a {
		sum += (a[i] - b[i]) * (a[i] - b[i])
	}
	return sum
}

// Every image has ink and paper, and the same draws give the same image.
func TestCharactersAreDrawn(t *testing.T) {
	for class := range uint64(50) {
		require.Equal(t, view(class, 3).Pix, view(class, 3).Pix)
		require.NotEqual(t, view(class, 3).Pix, view(class, 4).Pix)
		share := 0.0
		for _, a := range ink(view(class, 3)) {
			share += a / (side * side)
		}
		require.Greater(t, share, 0.02)
		require.Less(t, share, 0.7)
	}
}

// The nearest neighbour by pixels is of the same character more often than by chance, and often not: there is something to
// learn.
func TestHandsHideTheCharacter(t *testing.T) {
	const classes, hands = 60, 4
	var images [][]float64
	for i := range uint64(classes * hands) {
		images = append(images, ink(view(i/hands, i%hands)))
	}
	hits := 0
	for i, a := range images {
		nearest, least := -1, math.Inf(1)
		for j, b := range images {
			if d := distance(a, b); i != j && d < least {
				nearest, least = j, d
			}
		}
		if nearest/hands == i/hands {
			hits++
		}
	}
	recall := float64(hits) / float64(len(images))
	t.Logf("Recall@1 by pixels: %.2f", recall)
	require.Greater(t, recall, 0.03)
	require.Less(t, recall, 0.7)
}
