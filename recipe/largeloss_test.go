package recipe

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestShardsOfTheLoss(t *testing.T) {
	for text, want := range map[string]int{
		"loss: {form: arcface}\nbatch: {classes: 64, images: 1}":             1,
		"loss: {form: arcface}\nbatch: {classes: 256, images: 4}":            4,
		"loss: {form: arcface}\nbatch: {classes: 64, images: 1, shards: 32}": 32,
		"loss: {form: arcface}\nbatch: {classes: 64, images: 1, micro: 16}":  4,
		"loss: {form: arcface, shards: 0}\nbatch: {classes: 64, images: 1}":  64,
		"loss: {form: proxy_anchor}\nbatch: {classes: 64, images: 1}":        64,
		"batch: {classes: 256}":                     256,
		"batch: {classes: 1000}":                    15,
		"loss: {shards: 100}\nbatch: {classes: 64}": 64,
	} {
		r, err := Parse("r", []byte("model: {arch: conv4}\n"+text), nil)
		require.NoError(t, err)
		require.Equal(t, want, r.LossShards(), text)
		again, err := Parse("r", r.Canonical(), nil)
		require.NoError(t, err)
		require.Equal(t, r.Hash(), again.Hash())
	}
}

func TestSampledClasses(t *testing.T) {
	r, err := Parse("r", []byte("loss: {form: arcface, sample_rate: 0.1}\nbatch: {classes: 16}"), nil)
	require.NoError(t, err)
	require.Equal(t, []int{1132, 16, 10}, []int{r.SampledClasses(11318), r.SampledClasses(100), r.SampledClasses(10)})
	_, err = Parse("r", []byte("loss: {sample_rate: 0.1}"), nil)
	require.ErrorContains(t, err, "no proxies to sample")
}
