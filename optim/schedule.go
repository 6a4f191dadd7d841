package optim

import (
	"math"
	"slices"
)

// Schedule is the learning rate as a function of the step. Epochs count from the start of the run,
// warm-up included, so that "every 10 epochs" means the 10th, 20th, ... of the run.
//
// Each step makes one update, so step n follows n updates. A drop, or decay, multiplies the rate by Factor.
// The schedule "step" drops at regular intervals, and "multistep" at the milestones. A warm-up scales down whatever rate is scheduled.
// The methods take stepsPerEpoch to convert the fields that count epochs.
type Schedule struct {
	Name           string  // "constant", "step", "multistep" or "cosine"
	Base           float64 // peak learning rate, > 0
	WarmupEpochs   float64 // epochs over which the rate rises linearly to its scheduled value; >= 0
	EveryEpochs    int     // epochs between two drops of the schedule "step", >= 1
	Factor         float64 // factor of each drop of "step" and "multistep", > 0
	HeadOnlyEpochs float64 // epochs at the start in which only the embedding layer and the proxies are trained, >= 0
	MinLR          float64 // final learning rate of "cosine", in [0, Base]
	Epochs         int     // length of the run, >= 1 unless Steps > 0
	Steps          int64   // length of the run in steps; overrides Epochs if > 0

	WarmupSteps       int64   // the least length of the warm-up, >= 0
	WarmupLimitEpochs float64 // if > 0, WarmupSteps is capped at this many epochs
	// WarmupLimitShare, if > 0, caps WarmupSteps at this share of the steps from the start of the last warm-up to the next drop.
	WarmupLimitShare float64
	// WarmupAgain repeats the warm-up after the head-only epochs, so that the backbone's first updates are small.
	WarmupAgain bool

	// Milestones and MilestoneSteps are the epochs and the steps after which multistep multiplies the rate by Factor. Zeros are unused.
	// They are arrays so that a Schedule can be compared.
	Milestones     [16]float64
	MilestoneSteps [16]int64
}

// Decays lists the numbers of updates after which multistep changes the rate, in ascending order. Other schedules have none.
func (s Schedule) Decays(stepsPerEpoch int) (steps []int64) {
	if s.Name != "multistep" {
		return nil
	}
	for _, epochs := range s.Milestones {
		if epochs > 0 {
			steps = append(steps, stepsOf(epochs, stepsPerEpoch))
		}
	}
	for _, step := range s.MilestoneSteps {
		if step > 0 {
			steps = append(steps, step)
		}
	}
	slices.Sort(steps)
	return steps
}

// Warmup is the number of steps of the warm-up: WarmupEpochs, but at least WarmupSteps. WarmupLimitEpochs and WarmupLimitShare
// lower only that floor, and never shorten WarmupEpochs.
func (s Schedule) Warmup(stepsPerEpoch int) int64 {
	floor := s.WarmupSteps
	if s.WarmupLimitEpochs > 0 {
		floor = min(floor, stepsOf(s.WarmupLimitEpochs, stepsPerEpoch))
	}
	if s.WarmupLimitShare > 0 {
		start := s.lastWarmupStart(stepsPerEpoch)
		if drop, hasDrop := s.nextDrop(start, stepsPerEpoch); hasDrop {
			floor = min(floor, int64(s.WarmupLimitShare*float64(drop-start)))
		}
	}
	return max(floor, stepsOf(s.WarmupEpochs, stepsPerEpoch))
}

// lastWarmupStart is the number of updates before the last warm-up begins: 0, or with WarmupAgain the end of the head-only epochs.
func (s Schedule) lastWarmupStart(stepsPerEpoch int) int64 {
	if !s.WarmupAgain {
		return 0
	}
	return stepsOf(s.HeadOnlyEpochs, stepsPerEpoch)
}

// nextDrop returns the first number of updates above step after which the schedule "step" or "multistep" lowers the learning rate.
// It ignores the length of the run.
func (s Schedule) nextDrop(step int64, stepsPerEpoch int) (drop int64, found bool) {
	if s.Factor >= 1 { // Such a factor does not lower the rate.
		return 0, false
	}
	if s.Name == "step" {
		every := int64(max(1, s.EveryEpochs)) * int64(max(1, stepsPerEpoch))
		return (step/every + 1) * every, true
	}
	for _, decay := range s.Decays(stepsPerEpoch) {
		if decay > step {
			return decay, true
		}
	}
	return 0, false
}

// DropInWarmup reports whether the learning rate drops before a warm-up of the run has ended. That warm-up begins after start updates,
// and the rate drops after drop updates.
func (s Schedule) DropInWarmup(stepsPerEpoch int) (start, drop int64, found bool) {
	warmupSteps, lastStart := s.Warmup(stepsPerEpoch), s.lastWarmupStart(stepsPerEpoch)
	// There may be two warm-ups: the one after the head-only epochs, and the one at the start, which ends where the other begins.
	for _, begin := range []int64{lastStart, 0} {
		end := min(begin+warmupSteps, s.Total(stepsPerEpoch))
		if begin < lastStart {
			end = min(end, lastStart)
		}
		if next, hasDrop := s.nextDrop(begin, stepsPerEpoch); hasDrop && next < end {
			return begin, next, true
		}
	}
	return 0, 0, false
}

// Total is the number of steps of the run.
func (s Schedule) Total(stepsPerEpoch int) int64 {
	if s.Steps > 0 {
		return s.Steps
	}
	return int64(s.Epochs) * int64(stepsPerEpoch)
}

// LR is the learning rate of the update that follows `step` updates. In a warm-up of w steps, the first update has
// 1/w of the scheduled rate, and the w-th all of it.
func (s Schedule) LR(step int64, stepsPerEpoch int) float64 {
	stepsPerEpoch = max(1, stepsPerEpoch)
	warmupSteps := s.Warmup(stepsPerEpoch)
	lr := s.Base
	switch s.Name {
	case "step":
		drops := step / (int64(max(1, s.EveryEpochs)) * int64(stepsPerEpoch))
		lr *= math.Pow(s.Factor, float64(drops))
	case "multistep":
		for _, decay := range s.Decays(stepsPerEpoch) {
			if step >= decay {
				lr *= s.Factor
			}
		}
	case "cosine":
		// The rate falls from Base at the end of the first warm-up to MinLR at the end of the run. A second warm-up does not delay that.
		if span := s.Total(stepsPerEpoch) - warmupSteps; span > 0 && step > warmupSteps {
			progress := math.Min(1, float64(step-warmupSteps)/float64(span))
			lr = s.MinLR + (s.Base-s.MinLR)*0.5*(1+math.Cos(math.Pi*progress))
		}
	}
	// The warm-up scales the scheduled rate. With WarmupAgain, it starts over at the first step after the head-only epochs.
	sinceWarmupStart := step
	if s.WarmupAgain && !s.HeadOnly(step, stepsPerEpoch) {
		sinceWarmupStart -= stepsOf(s.HeadOnlyEpochs, stepsPerEpoch)
	}
	if sinceWarmupStart < warmupSteps {
		lr *= float64(sinceWarmupStart+1) / float64(warmupSteps)
	}
	return lr
}

// HeadOnly reports whether the update that follows `step` updates moves only the embedding layer
// and the proxies.
func (s Schedule) HeadOnly(step int64, stepsPerEpoch int) bool {
	return step < stepsOf(s.HeadOnlyEpochs, stepsPerEpoch)
}

// stepsOf rounds a number of epochs to steps.
func stepsOf(epochs float64, stepsPerEpoch int) int64 {
	return int64(math.Round(epochs * float64(stepsPerEpoch)))
}
