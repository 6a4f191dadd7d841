package recipe

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/sampler"
)

// If the sampler accepts a batch, it also accepts what any number of GPUs make of it.
func TestTheSamplerAcceptsEverySizedBatch(t *testing.T) {
	tried := 0
	for seed := range uint64(3000) {
		draw := random.Of(seed, 0)
		var data batchData
		var supers []int
		var classes [][]int
		for super := range 1 + draw.IntN(8) {
			size := 1 + draw.IntN(256>>draw.IntN(6))
			data.superSizes = append(data.superSizes, size)
			for range size {
				supers = append(supers, super)
				classes = append(classes, []int{len(classes)})
			}
		}
		data.classes = len(classes)
		data.images = data.classes * (1 + draw.IntN(20))
		b := Batch{Images: 1 + draw.IntN(5), Shards: 1 + draw.IntN(3), SuperClasses: draw.IntN(4)}
		b.Classes = (2 + draw.IntN(4)) * b.Shards * max(1, b.SuperClasses)
		b.Micro = draw.IntN(2) * b.Classes * b.Images / b.Shards
		either := func() bool { return draw.IntN(2) == 0 }
		q := batchRequest{Batch: b, base: b, liveBatchNorm: either(), cachedFeatures: either(), unlabelled: draw.IntN(2) * b.Shards * 4}
		q.open = batchKeys{classes: true, images: either(), micro: b.Micro > 0, shards: either()}
		refusal := func(b Batch) error {
			_, err := sampler.New(sampler.Config{Shards: b.Shards, Classes: b.Classes, Images: b.Images, SuperClasses: b.SuperClasses, Supers: supers}, classes, nil)
			return err
		}
		if refusal(b) != nil {
			continue
		}
		tried++
		gpus := 1 + draw.IntN(64)
		sized := sizeBatch(q, data, gpus)
		require.NoError(t, refusal(sized), "seed %d", seed)
		require.Zero(t, sized.Classes%sized.Shards+q.unlabelled%sized.Shards+sized.Classes%max(1, b.SuperClasses), "seed %d", seed)

		data.superSizes = nil
		if unaware := sizeBatch(q, data, gpus); refusal(unaware) == nil {
			require.Equal(t, unaware, sized, "seed %d: super classes change only a batch that would be refused", seed)
		}
	}
	require.Greater(t, tried, 2000)
}

func TestBatchGPUsCountsTheSuperClasses(t *testing.T) {
	known := onGPUsWith(t, equalClasses(360, 4))
	known.Supers = func(*Recipe) (map[int]int, error) { return map[int]int{1: 300, 2: 30, 3: 30}, nil }
	r, _, _, err := Resolve("finetune", []string{"batch.gpus=8", "batch.super_classes=3"}, known)
	require.NoError(t, err)
	require.Equal(t, 72, r.Batch.Classes)
}
