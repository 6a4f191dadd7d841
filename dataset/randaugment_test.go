package dataset

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"math"
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset/internal/raster"
	"github.com/metrixml/metrix/internal/numeric/random"
)

// Every operation has the strength and the pixels of torchvision 0.28 with Pillow 12.3 (bench/peers/randaugment_golden.py).
func TestOperationsHaveThePixelsOfTorchvision(t *testing.T) {
	raw, err := os.ReadFile("testdata/randaugment.json")
	require.NoError(t, err)
	var recorded []struct {
		Name       string
		Side, Step int
		Strength   float64
		SHA256     string
	}
	require.NoError(t, json.Unmarshal(raw, &recorded))
	seen := map[string]bool{}
	for _, r := range recorded {
		seen[r.Name] = true
		o := operations[slices.IndexFunc(operations, func(o operation) bool { return o.name == r.Name })]
		if o.at != nil {
			assert.InDelta(t, math.Abs(r.Strength), o.at(float64(r.Step)/30, r.Side), 1e-5, r)
		}
		var p raster.Planes
		img, x := formula(r.Side, r.Side), make([]float32, 3*r.Side*r.Side)
		for i := range x {
			x[i] = float32(img.Pix[4*(i%(r.Side*r.Side))+i/(r.Side*r.Side)])
		}
		p.Load(x, r.Side, r.Side)
		o.apply(&p, r.Strength)
		var rgb []byte
		for i := range r.Side * r.Side {
			rgb = append(rgb, p.Planes[0][i], p.Planes[1][i], p.Planes[2][i])
		}
		sum := sha256.Sum256(rgb)
		assert.Equal(t, r.SHA256, hex.EncodeToString(sum[:]), "%s %v, %d pixels", r.Name, r.Strength, r.Side)
	}
	require.Len(t, seen, len(operations))
}

// Operations and erasing are drawn anew for each image, and leave what is drawn before as it is.
func TestRandAugmentAndErasing(t *testing.T) {
	tr := defaultTransform()
	tr.Size = 40
	img := formula(90, 70)
	make1 := func(seed uint64) []float32 {
		dst := make([]float32, 3*tr.Size*tr.Size)
		tr.Train(dst, img, random.Of(seed, random.Test))
		return dst
	}
	before := make1(1)
	tr.Erase = 1
	erased := make1(1)
	require.Equal(t, erased, make1(1))
	n, changed, squares := tr.Size, map[int]bool{}, 0.0
	for i, v := range erased {
		if v != before[i] {
			changed[i%(n*n)] = true
			squares += float64(v) * float64(v)
		}
	}
	share := float64(len(changed)) / float64(n*n)
	require.True(t, 0.015 < share && share < 0.34, share)
	require.InDelta(t, 1, squares/float64(3*len(changed)), 0.2, "noise of deviation 1")

	tr.Erase, tr.Operations, tr.Magnitude = 0, 2, 9
	require.False(t, tr.TakesBytes())
	different := 0
	for seed := range uint64(20) {
		after := make1(seed)
		require.Equal(t, after, make1(seed))
		tr.Operations = 0
		if !slices.Equal(make1(seed), after) {
			different++
		}
		tr.Operations = 2
	}
	require.Greater(t, different, 15)
}
