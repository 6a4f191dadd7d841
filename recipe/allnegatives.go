package recipe

import (
	"fmt"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/mixpool"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/metrix"
)

// maxMixedValues bounds the number of values in the mixed embeddings of a batch: 24 GiB with their gradients. Every worker holds
// them all, unless GPUs fuse the mixing.
const maxMixedValues = 1 << 30

// negatives is the number of images of other classes among the mixup partners of an image. With spread classes, it is a lower
// bound.
func (r *Recipe) negatives() int {
	classes := r.Batch.Classes
	if r.Mix.Partners == "shard" {
		classes /= r.Batch.Shards
	}
	return (classes - 1) * r.Batch.Images
}

// allNegativesCanBeMixed refuses feature mixup with all negatives where the mixed feature maps would have to be materialised.
// With hardest: 0, each image is mixed with every negative. That is affordable only if the mixes can be pooled without being built
// as feature maps; see package mixpool.
func allNegativesCanBeMixed(r *Recipe) *problem {
	if !r.Mix.mixesAt(metrix.LevelFeature) || r.Mix.Feature.Hardest > 0 {
		return nil
	}
	because := func(keys, format string, args ...any) *problem {
		return refuse(keys+" mix.feature.hardest mix.hardest", "feature mixup with all negatives (hardest: 0) %s", fmt.Sprintf(format, args...))
	}
	n, err := r.NewNetwork()
	if err != nil {
		return refuse("model.arch", "%v", err)
	}
	switch mixes := r.batchSize() * r.negatives(); {
	case mixes == 0:
		return because("mix.partners batch.shards", "has nothing to mix, since each shard has one class; lower batch.shards, or set mix.partners to batch")
	case !engine.MayHave(r.Engine.Name, engine.PooledRows):
		return because("engine.name", "is not implemented by the engine %s; use xla, or set mix.hardest to 1 or more", r.Engine.Name)
	case mixpool.Of(n) == nil:
		return because("model.cut model.pool", "needs average pooling, max pooling or the class token directly after model.cut; "+
			"this model would have to materialise %d mixed feature maps of %v, which take %s without activations and gradients; "+
			"set mix.hardest to 1 or more, or model.cut to pool", mixes, n.Features, usertext.Bytes(4*int64(mixes)*int64(n.Features.Size())))
	case mixes > maxMixedValues/n.Dim && !(engine.MayHave(r.Engine.Name, engine.DeviceMixup) && mixpool.Place(r.MixupSetup(0)).Fused):
		return because("batch.classes batch.images mix.partners", "makes %d mixes of %d dimensions, and the limit is %d; "+
			"set mix.partners to shard and use small shards, or set mix.hardest to 1 or more", mixes, n.Dim, maxMixedValues/n.Dim)
	}
	return nil
}
