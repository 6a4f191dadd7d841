package dryrun

import (
	"cmp"
	"fmt"
	"math"
	"strings"

	"github.com/metrixml/metrix/internal/train/pace"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/recipe"
)

// Duration is the expected time of a command on this machine's CPU, or on GPUs.
type Duration struct {
	Seconds      float64   `json:"seconds,omitempty"`                   // time of all runs; on a CPU, without the refit
	RefitSeconds float64   `json:"most_seconds_of_the_refit,omitempty"` // upper bound for the refit, which trains as long as the best model did
	OnGPUs       *Estimate `json:"on_gpus,omitempty"`                   // not nil if Seconds is for H100s; Seconds then includes the refit

	cachesFeatures bool   // the run trains on cached features, so most of Seconds is saved if the cache has them already
	remedy         string // how to shorten the run, as a clause
}

// Speed is what has been measured on this machine's CPU. Pace has the engine's times in seconds: Embedded for the forward pass of an
// image, Trained for both its passes, Shard for the overhead of a shard, and Update for an update of the weights. The loader's times
// are for one core, and are divided by Cores.
type Speed struct {
	pace.Pace
	Cores   int
	Decoded float64 // CPU seconds to load an image for an evaluation
	Loaded  float64 // CPU seconds to load an image for training
}

// hostFlops is the FLOP/s of a core outside the engine.
const hostFlops = 20e9

// probeFlops bounds the work of a timed pass to about a second on two cores.
const probeFlops = 150e9

// ProbeRows returns the number of rows for the probe, the pass that is timed to predict the run's time. A short run gets a short probe.
func (d *Plan) ProbeRows(r *recipe.Recipe, n *model.Network) int {
	const (
		leastRows              = 2
		rowsWithCachedFeatures = 32
		runPerProbe            = 200 // The run is at least so many times as long as its probe.
	)
	flopsPerImage := trainingPasses * forwardFlops(n) // Training costs trainingPasses times as much as the forward pass.
	runImages, mostRows := float64(d.Steps)*float64(d.Batch.Rows), d.Batch.shardRows()
	if r.KeepsFeatures() {
		// An image whose features are cached has only a forward pass.
		runImages, mostRows = float64(d.Data.imagesWithFeatures())/trainingPasses, rowsWithCachedFeatures
	}
	return max(leastRows, int(min(float64(mostRows), probeFlops/flopsPerImage, runImages/runPerProbe)))
}

// headSearchSeconds is a core's time for the heads of a head search. It is scaled from one measured search, with the square of
// the number of features and with the images of all steps.
func (d *Plan) headSearchSeconds(n *model.Network) float64 {
	const measuredSeconds, measuredFeatures, measuredSteps, measuredRows = 15, 384, 300, 64
	return measuredSeconds * math.Pow(float64(n.Dim)/measuredFeatures, 2) * float64(d.Steps) * float64(d.Batch.Rows) / (measuredSteps * measuredRows)
}

// OnCPU returns the expected time of the plan's runs on a CPU with the measured speed s.
func (d *Plan) OnCPU(r *recipe.Recipe, n *model.Network, s Speed) *Duration {
	secondsPerEmbedding := s.Embedded + s.Decoded/float64(s.Cores)
	if r.KeepsFeatures() {
		const mostSearchCores = 6 // The search is assumed to gain nothing from more cores.
		extraction := float64(d.Data.imagesWithFeatures()) * secondsPerEmbedding
		// The head search fits heads, and ranks the galleries of their validation. d.Search is the cost of that ranking.
		search := (d.headSearchSeconds(n) + d.Search.CoreSeconds) / float64(min(s.Cores, mostSearchCores))
		return &Duration{Seconds: extraction + search, cachesFeatures: true, remedy: cpuRemedy(r)}
	}
	// seconds is the time of some work: its training steps, the images that it embeds outside them, and its ranking of galleries.
	seconds := func(work Stage) float64 {
		steps := float64(work.Trained) / float64(d.Batch.Rows)
		return steps*d.stepSeconds(r, n, s) + float64(work.Embedded)*secondsPerEmbedding + d.searchSeconds(work.Pairs, n.Dim)/float64(s.Cores)
	}
	// run and refit count the trained images, the embedded images and the ranked pairs. Runs includes the twin, which has no refit.
	run, refit := d.work()
	return &Duration{Seconds: seconds(run) * float64(len(d.Runs)), RefitSeconds: seconds(refit), remedy: cpuRemedy(r)}
}

// stepSeconds is the mean time of a step.
func (d *Plan) stepSeconds(r *recipe.Recipe, n *model.Network, s Speed) float64 {
	rows := float64(d.Batch.Rows)
	// The gradient cache adds a forward pass for the share of the rows that it must repeat. Batch.Own is a worker's number of shards.
	rowSeconds := s.Trained
	if r.Batch.GradientCache == "on" {
		rowSeconds += s.Embedded * repeatedShare(r, d.Batch.Own)
	}
	// mixedImages is the number of mixed images for each row. Each passes through the network like a row.
	mixedImages, _ := hardestMixes(r)
	passesPerRow := float64(1 + mixedImages)
	fullStep := (rows*rowSeconds+float64(d.Batch.Shards)*s.Shard)*passesPerRow + s.Update
	// In the steps that train only the head, the backbone has no backward pass.
	headOnlyShare := min(1, r.Schedule.HeadOnlyEpochs*float64(d.PerEpoch)/float64(d.Steps))
	inEngine := (1-headOnlyShare)*fullStep + headOnlyShare*rows*s.Embedded*passesPerRow
	// Loading and the loss run outside the engine, and their time is shared among the cores.
	return inEngine + (rows*s.Loaded+d.lossFlops(r, n)/hostFlops)/float64(s.Cores)
}

// lossFlops is the work of a step's loss in both passes. It includes pooling the mixed feature maps, which the host does.
func (d *Plan) lossFlops(r *recipe.Recipe, n *model.Network) float64 {
	rows, dim := float64(d.Batch.Rows), float64(n.Dim)
	// The loss compares each row with its candidates: the proxies or the batch, the cross-batch memory, and those of further terms.
	// sampledProxyParams/dim is the number of proxies in a step, which is 0 for a loss without proxies.
	candidates := cmp.Or(float64(d.sampledProxyParams)/dim, rows) + float64(r.Memory.Size)
	for _, t := range r.Loss.Terms() {
		candidates += rows
		if t.Memory == "yes" {
			candidates += float64(r.Memory.Size)
		}
	}
	flops := trainingPasses * flopsPerMultiplication * rows * candidates * dim
	// In feature mixup with all negatives, each mix is pooled and passed through the head. packedSize is the number of values that
	// the host keeps of a feature map for that.
	if mixesPerRow, packedSize := allNegatives(r, n); mixesPerRow > 0 {
		const flopsPerPooledValue = 4
		flops += rows * float64(mixesPerRow) * (flopsPerPooledValue*float64(packedSize) + trainingPasses*multiplications(n.Head, n.Features))
	}
	return flops
}

// Unmeasured returns the seconds of the plan's runs on one typical core. They are only good for comparing plans, but are the same on
// every machine.
func (d *Plan) Unmeasured(r *recipe.Recipe, n *model.Network, l Loading) float64 {
	forward := forwardFlops(n) / hostFlops
	loading := l.secondsPerImage(r) // a core's time to load an image
	t := d.OnCPU(r, n, Speed{Pace: pace.Pace{Trained: trainingPasses * forward, Embedded: forward}, Cores: 1, Decoded: loading, Loaded: loading})
	return t.Seconds + t.RefitSeconds
}

// cpuRemedy names what shortens a run on a CPU.
func cpuRemedy(r *recipe.Recipe) string {
	ways := []string{"a GPU"}
	// Half the size is suggested only if it is a multiple of a usual patch size of transformers.
	const leastSize = 64
	half := r.Data.Size / 2
	fitsPatches := half%14 == 0 || half%16 == 0
	if r.Data.Width == 0 && half >= leastSize && fitsPatches { // A width of 0 means a square input.
		smaller := fmt.Sprint("--set data.size=", half)
		// data.resize is the side to which an image is resized before its centre is cropped to data.size. It must shrink too, so the
		// advice sets it, unless it looks like a default that follows data.size. Such a default is UsualResize or, with cached
		// features, comes from the initial model's proportion of the two.
		followsSize := r.Data.Resize != r.Data.Size && (r.KeepsFeatures() || r.Data.Resize == recipe.UsualResize(r.Data.Size))
		if !followsSize {
			smaller += fmt.Sprint(" --set data.resize=", r.Data.Resize/2)
		}
		ways = append(ways, smaller+" (about 4 times as fast)")
	}
	if !r.KeepsFeatures() && r.Train.Steps == 0 && r.Train.Epochs > 1 { // The epochs set the length of the run.
		ways = append(ways, fmt.Sprint("--set train.epochs=", r.Train.Epochs/2))
	}
	return "to shorten it, use " + strings.Join(ways, ", or ")
}

// String says how long the command takes, and what shortens it if that is hours.
func (t *Duration) String() string {
	if t.OnGPUs != nil {
		return t.OnGPUs.String()
	}
	if t.isLong() {
		return t.textForCPU() + "; " + t.remedy
	}
	return t.textForCPU()
}

// textForCPU says how long the command takes on this machine, without the remedy.
func (t *Duration) textForCPU() string {
	text := timeText(t.Seconds) + " on this machine"
	switch {
	case t.cachesFeatures && t.Seconds >= secondsPerMinute:
		text += ", unless the features are cached"
	case t.RefitSeconds >= secondsPerMinute:
		text += ", and then at most " + roundedTime(t.RefitSeconds) + " for the refit"
	}
	return text
}

// isLong reports whether a time on CPUs is long enough to suggest the remedy.
func (t *Duration) isLong() bool {
	return t.OnGPUs == nil && t.Seconds+t.RefitSeconds >= secondsPerHour
}

// Total says how long the command takes with its refit, in few words.
func (t *Duration) Total() string { return timeText(t.Seconds + t.RefitSeconds) }

// timeText formats a time with at most two digits.
func timeText(seconds float64) string {
	if seconds < secondsPerMinute {
		return "less than a minute"
	}
	return "about " + roundedTime(seconds)
}

// roundedTime writes a time of a minute or more.
func roundedTime(seconds float64) string {
	switch minutes := math.Round(seconds / secondsPerMinute); {
	case minutes == 1:
		return "a minute"
	case minutes < 100:
		return fmt.Sprintf("%.0f minutes", minutes)
	case minutes < 48*60:
		return fmt.Sprintf("%.2g hours", seconds/secondsPerHour)
	}
	return fmt.Sprintf("%.0f days", seconds/secondsPerDay)
}
