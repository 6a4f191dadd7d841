package dryrun

import (
	"github.com/metrixml/metrix/internal/gpumemory"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/recipe"
)

// Hours is an estimate of how long a run takes on one GPU. bench/model/README.md has its inputs, none of which was measured on a GPU.
type Hours struct {
	H100 float64 `json:"h100"` // in bf16
	T4   float64 `json:"t4"`   // in f32
}

const (
	t4Flops = 8.1e12 / 3
	// launchSeconds is the host's time for the forward and backward pass of a shard, for each of the 161 parameter tensors of a
	// ResNet-50. Its first part is measured on the stub driver, and the second is assumed for the real one.
	launchSeconds = (6e-3 + 3e-3) / 161
	// stepSeconds is the host's time for all else in a step.
	stepSeconds = 2e-3
	// uploadSeconds is the host's time for a value of an image that is embedded.
	uploadSeconds = 54e-3 / 256 / (3 * 224 * 224)
)

// Hours estimates all stages of one run of r, whose plan d is, if the data loader keeps up. It assumes the precision
// and the large shards that are the defaults on GPUs. Both estimates are 0 for a recipe that trains on cached features.
func (d *Plan) Hours(r *recipe.Recipe) (Hours, error) {
	n, err := r.NewNetwork()
	if err != nil || r.KeepsFeatures() {
		return Hours{}, err
	}
	images, _ := mixes(r)
	forward := 2 * multiplications(n.Trunk, n.Input) // FLOPs of an image
	shards, cache := r.Batch.Shards, r.Batch.GradientCache == "on"
	if !cache && (r.Model.BatchNorm == "frozen" || r.Model.Norm != "batch") {
		shards = max(1, min(shards, d.Batch.Rows/64))
	}
	headOnly := min(float64(d.Steps), r.Schedule.HeadOnlyEpochs*float64(d.PerEpoch))
	run, refit := d.work()
	steps := float64(run.Trained+refit.Trained) / float64(d.Batch.Rows)
	hours := func(flops float64, recomputes bool) float64 {
		pass := max(float64(shards)*shardSeconds(r, n)/3, forward*float64(d.Batch.Rows)*float64(1+images)/flops)
		passes := 3.0 // the backward pass counts twice
		if recomputes {
			passes += repeatedShare(r, shards)
		}
		training := steps*stepSeconds + pass*(headOnly+passes*(steps-headOnly))
		embedding := max(forward/flops, uploadSeconds*float64(n.Input.Size()))
		return (training + float64(run.Embedded+refit.Embedded)*embedding) / 3600
	}
	whole := d.onGPU(r, n, 1)
	whole.BF16 = true
	whole.Shards = d.Batch.Shards
	whole.Recompute = false
	cards := gpumemory.CommonCards()
	onH100, _ := whole.Within(cards[len(cards)-1].Limit)
	return Hours{H100: hours(bf16Flops, onH100.Recompute), T4: hours(t4Flops, cache || images > 0)}, nil
}

// shardSeconds is the host's time to launch all passes of a shard.
func shardSeconds(r *recipe.Recipe, n *model.Network) float64 {
	images, _ := mixes(r)
	return launchSeconds * float64(len(n.Params)) * float64(1+min(1, images))
}

// repeatedShare is the part of its forward passes that a device with so many shards repeats, if it has room for one.
func repeatedShare(r *recipe.Recipe, shards int) float64 {
	images, _ := mixes(r)
	switch {
	case images > 0:
		return 1
	case finishesShards(r):
		return 0
	}
	return 1 - 1/float64(shards)
}
