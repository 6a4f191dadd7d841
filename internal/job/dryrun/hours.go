package dryrun

import "github.com/metrixml/metrix/recipe"

// Hours is an estimate of how long a run takes on one GPU. bench/model/README.md has its inputs, none of which was measured on a GPU.
type Hours struct {
	H100 float64 `json:"h100"` // in bf16
	T4   float64 `json:"t4"`   // in f32
}

const (
	t4Flops = 8.1e12 / 3
	// The host's seconds in a step of a ResNet-50, which has 161 parameter tensors: to launch the forward and backward
	// pass of a shard, for each tensor; and for all else.
	launchSeconds, stepSeconds = (142e-3 - 51e-3) / 8 / 161, 51e-3 / 8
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
		launches := launchSeconds / 3 * float64(len(n.Params)*shards) * float64(1+min(1, images))
		pass := max(launches, forward*float64(d.Batch.Rows)*float64(1+images)/flops)
		passes := 3.0 // the backward pass counts twice
		if recomputes && !finishesShards(r) {
			passes++
		}
		training := steps*stepSeconds + pass*(headOnly+passes*(steps-headOnly))
		return (training + float64(run.Embedded+refit.Embedded)*forward/flops) / 3600
	}
	return Hours{H100: hours(bf16Flops, cache), T4: hours(t4Flops, cache || images > 0)}, nil
}
