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
	Seconds      float64   `json:"seconds,omitempty"`
	RefitSeconds float64   `json:"most_seconds_of_the_refit,omitempty"` // upper bound for the refit, which trains as long as the best model did
	OnGPUs       *Estimate `json:"on_gpus,omitempty"`                   // not nil if Seconds is for H100s; Seconds then includes the refit

	cached bool // most of Seconds is saved if the features are already cached
	remedy string
}

// Speed is what has been measured on this machine's CPU.
type Speed struct {
	pace.Pace
	Cores   int
	Decoded float64 // CPU seconds to load an image for an evaluation
	Loaded  float64 // CPU seconds to load an image for training
}

// hostFlops is the FLOP/s of a core outside the engine. headSearchSeconds is a core's time for a head search of the default size on
// 384 features.
const (
	hostFlops         = 20e9
	headSearchSeconds = 15
)

// probeFlops bounds the work of a timed pass to about a second on two cores.
const probeFlops = 150e9

// ProbeRows returns the number of rows for the probe, the pass that is timed to predict the run's time. A short run gets a short probe.
func (d *Plan) ProbeRows(r *recipe.Recipe, n *model.Network) int {
	// A multiplication is 2 FLOPs, and training takes 3 times the forward pass.
	image := 3 * 2 * multiplications(n.Backbone, n.Input)
	images, most := float64(d.Steps)*float64(d.Batch.Rows), d.Batch.Rows/d.Batch.Shards
	if r.KeepsFeatures() {
		// An image whose features are cached has only a forward pass, so it counts as a third.
		images, most = float64(d.Data.featured())/3, 32
	}
	// The probe has at most a shard's rows, probeFlops of work, and a 200th of the run's images.
	return max(2, int(min(float64(most), probeFlops/image, images/200)))
}

// OnCPU returns the expected time of the plan's runs on a CPU with the measured speed s.
func (d *Plan) OnCPU(r *recipe.Recipe, n *model.Network, s Speed) *Duration {
	embedded := s.Embedded + s.Decoded/float64(s.Cores)
	if r.KeepsFeatures() {
		// The search is scaled from 384 features and 300 steps of 64 rows, and is assumed to gain nothing from more than 6 cores.
		search := headSearchSeconds * math.Pow(float64(n.Dim)/384, 2) * float64(d.Steps) * float64(d.Batch.Rows) / (300 * 64)
		return &Duration{Seconds: float64(d.Data.featured())*embedded + (search+d.Search.CoreSeconds)/float64(min(s.Cores, 6)), cached: true, remedy: remedy(r)}
	}
	seconds := func(work Stage) float64 {
		steps := float64(work.Trained) / float64(d.Batch.Rows)
		return steps*d.stepSeconds(r, n, s) + float64(work.Embedded)*embedded + d.searchSeconds(work.Pairs, n.Dim)/float64(s.Cores)
	}
	// run and refit count the trained images, the embedded images and the ranked pairs. Runs includes the twin, which has no refit.
	run, refit := d.work()
	return &Duration{Seconds: seconds(run) * float64(len(d.Runs)), RefitSeconds: seconds(refit), remedy: remedy(r)}
}

// stepSeconds is the mean time of a step.
func (d *Plan) stepSeconds(r *recipe.Recipe, n *model.Network, s Speed) float64 {
	rows, dim := float64(d.Batch.Rows), float64(n.Dim)
	images, _ := mixes(r)
	// image is the time of one row. The gradient cache adds a forward pass for the share of the rows that it must repeat.
	image := s.Trained
	if r.Batch.GradientCache == "on" {
		image += s.Embedded * repeatedShare(r, d.Batch.Own)
	}
	// Each mixed image passes through the network like a row.
	passes := (rows*image + float64(d.Batch.Shards)*s.Shard) * float64(1+images)
	// headOnly is the share of the steps that train only the head, so that the backbone has no backward pass.
	headOnly := min(1, r.Schedule.HeadOnlyEpochs*float64(d.PerEpoch)/float64(d.Steps))
	passes = (1-headOnly)*(passes+s.Update) + headOnly*rows*s.Embedded*float64(1+images)

	// The loss compares each row with its candidates: the proxies or the batch, the cross-batch memory, and those of further terms.
	candidates := cmp.Or(float64(d.sampled)/dim, rows) + float64(r.Memory.Size)
	for _, t := range r.Loss.Terms() {
		candidates += rows
		if t.Memory == "yes" {
			candidates += float64(r.Memory.Size)
		}
	}
	// A pair takes one product in the forward pass and two in the backward pass, each of 2 FLOPs for each dimension.
	flops := 6 * rows * candidates * dim
	// In feature mixup with all negatives, all is the number of mixes for each row. Each mix is pooled and passed through the head.
	if all, packed := allNegatives(r, n); all > 0 {
		flops += rows * float64(all) * (4*float64(packed) + 3*multiplications(n.Head, n.Features))
	}
	return passes + (rows*s.Loaded+flops/hostFlops)/float64(s.Cores)
}

// Unmeasured is a time for the plan's runs on a typical core. It is only good for comparing plans, but the same on every machine.
func (d *Plan) Unmeasured(r *recipe.Recipe, n *model.Network, l Loading) float64 {
	forward := 2 * multiplications(n.Backbone, n.Input) / hostFlops
	image := l.seconds(r)
	t := d.OnCPU(r, n, Speed{Pace: pace.Pace{Trained: 3 * forward, Embedded: forward}, Cores: 1, Decoded: image, Loaded: image})
	return t.Seconds + t.RefitSeconds
}

// remedy names what shortens a run on a CPU.
func remedy(r *recipe.Recipe) string {
	ways := []string{"a GPU"}
	// Half the size is suggested only if it is a multiple of a usual patch size of transformers, 14 or 16.
	if half := r.Data.Size / 2; r.Data.Width == 0 && half >= 64 && (half%14 == 0 || half%16 == 0) {
		smaller := fmt.Sprint("--set data.size=", half)
		// data.resize is halved too, unless it is likely to follow data.size by default.
		if !r.KeepsFeatures() && r.Data.Resize != recipe.UsualResize(r.Data.Size) || r.Data.Resize == r.Data.Size {
			smaller += fmt.Sprint(" --set data.resize=", r.Data.Resize/2)
		}
		ways = append(ways, smaller+" (about 4 times as fast)")
	}
	if !r.KeepsFeatures() && r.Train.Steps == 0 && r.Train.Epochs > 1 {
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
		return t.onCPU() + "; " + t.remedy
	}
	return t.onCPU()
}

func (t *Duration) onCPU() string {
	text := timeText(t.Seconds) + " on this machine"
	switch {
	case t.cached && t.Seconds >= 60:
		text += ", unless the features are cached"
	case t.RefitSeconds >= 60:
		text += ", and then at most " + roundedTime(t.RefitSeconds) + " for the refit"
	}
	return text
}

// isLong reports whether a time on CPUs is long enough to suggest the remedy.
func (t *Duration) isLong() bool { return t.OnGPUs == nil && t.Seconds+t.RefitSeconds >= 3600 }

// Total says how long the command takes with its refit, in few words.
func (t *Duration) Total() string { return timeText(t.Seconds + t.RefitSeconds) }

// timeText formats a time with at most two digits.
func timeText(seconds float64) string {
	if seconds < 60 {
		return "less than a minute"
	}
	return "about " + roundedTime(seconds)
}

// roundedTime writes a time of a minute or more.
func roundedTime(seconds float64) string {
	switch minutes := math.Round(seconds / 60); {
	case minutes == 1:
		return "a minute"
	case minutes < 100:
		return fmt.Sprintf("%.0f minutes", minutes)
	case minutes < 48*60:
		return fmt.Sprintf("%.2g hours", seconds/3600)
	}
	return fmt.Sprintf("%.0f days", seconds/86400)
}
