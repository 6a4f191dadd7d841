package step

import (
	"github.com/metrixml/metrix/internal/numeric/bulk"
	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/run"
)

// averages are the exponential averages of weights and statistics, one behind the other, which are evaluated and saved in
// their place.
type averages struct {
	decay   float64
	values  []float32
	instead bool // the two have changed places
}

func newAverages(decay float64, weights, statistics int) averages {
	if decay == 0 {
		return averages{}
	}
	return averages{decay: decay, values: make([]float32, weights+statistics)}
}

// beginAverages sets them to what a run begins with.
func (t *Trainer) beginAverages() error {
	a := &t.average
	if a.decay == 0 {
		return nil
	}
	err := t.replica.Fetch()
	copy(a.values[bulk.Copy(a.values, t.blocks.Weights):], t.blocks.Buffers)
	t.blocks.Version++
	return err
}

// clearAverages leaves them as they are in every worker before the first step, so that their states compare equal.
func (t *Trainer) clearAverages() {
	bulk.Clear(t.average.values)
	t.blocks.Version++
}

// averageDecay is the decay of the EMA in a step. With its warm-up, that of TensorFlow's ExponentialMovingAverage, the EMA covers about
// the last tenth of the steps so far, until the configured decay covers less.
func (t *Trainer) averageDecay(step run.Step) float64 {
	if !t.cfg.AverageWarmup {
		return t.cfg.Average
	}
	return min(t.cfg.Average, float64(1+step)/float64(10+step))
}

// takeAverages takes what a step has made into the averages.
func (t *Trainer) takeAverages(decay float64) error {
	a, b := &t.average, t.blocks
	if a.decay == 0 {
		return nil
	}
	if len(b.Averages) == 0 { // otherwise the replica has done it
		if err := t.replica.Fetch(); err != nil {
			return err
		}
		follow(a.values[:len(b.Weights)], b.Weights, decay, t.cfg.Threads)
	}
	follow(a.values[len(b.Weights):], b.Buffers, decay, t.cfg.Threads)
	return nil
}

// Averaged calls do while the averages and what they are averages of have changed places, after so many steps. Without
// averages, before the first step, and within another such call nothing changes places. After a step that has diverged it
// returns ErrDiverged and does not call do.
func (t *Trainer) Averaged(steps run.Step, do func() error) error {
	a := &t.average
	if steps == 0 || a.instead {
		return do()
	}
	if err := t.replica.Fetch(); err != nil {
		return diverged(err)
	}
	if a.decay == 0 {
		return do()
	}
	exchange := func() {
		swap(a.values, t.blocks.Weights)
		swap(a.values[len(t.blocks.Weights):], t.blocks.Buffers)
		t.blocks.Version++
		a.instead = !a.instead
	}
	exchange()
	defer exchange()
	return do()
}

// swap exchanges y and the beginning of x.
func swap(x, y []float32) {
	for i, v := range y {
		x[i], y[i] = v, x[i]
	}
}

// follow moves an exponential average to the values of another step, element by element, from several goroutines:
//
//	average <- average + (1 - decay) (values - average)
//
// It remembers 1 / (1 - decay) steps.
func follow(average, values []float32, decay float64, threads int) {
	rate := float32(1 - decay)
	pieces := max(1, min(threads, len(values)>>16)) // a smaller part is not worth a goroutine
	parallel.For(pieces, pieces, func(_, piece int) {
		lo, hi := len(values)*piece/pieces, len(values)*(piece+1)/pieces
		average, values := average[lo:hi], values[lo:hi]
		for i, a := range average {
			average[i] = a + float32(rate*(values[i]-a)) // rounded by itself on every machine
		}
	})
}
