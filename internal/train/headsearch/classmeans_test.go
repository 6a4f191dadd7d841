package headsearch

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAMeanProxyIsNearTheMeanOfItsClass(t *testing.T) {
	const dim = 32
	embeddings := make([]float32, 3*dim) // the third image is broken
	embeddings[0] = 1
	embeddings[dim+1] = 1
	proxy := func(embeddings []float32, i, n int) (x []float32, length float64) {
		x = make([]float32, dim)
		MeanProxy(x, embeddings, 1, i, n)
		return x, math.Sqrt(dot(x, x))
	}
	first, length := proxy(embeddings, 0, 64)
	require.InDelta(t, 1, length, 1e-6, "as long as a random one")
	require.InDelta(t, 0.995, float64(first[0]+first[1])/math.Sqrt2, 0.004)
	second, _ := proxy(embeddings, 1, 64)
	require.NotEqual(t, first, second, "sub-centers differ")
	_, length = proxy(nil, 0, 1_000_000)
	require.InDelta(t, 0.25, length, 1e-6, "without images, and among a million")
}

func TestEveryClassIsInTheMeanSample(t *testing.T) {
	byClass := make([][]int, 5000)
	for class := range byClass {
		byClass[class] = make([]int, 1+class%9)
	}
	for class, images := range MeanSample(byClass) {
		require.Len(t, images, min(4, len(byClass[class])))
	}
}
