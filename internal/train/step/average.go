package step

import (
	"github.com/metrixml/metrix/internal/numeric/bulk"
	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/run"
)

// averages holds the exponential moving average (EMA) of the weights, followed by that of the batch norm statistics. The averages are
// evaluated and saved in place of the current values.
type averages struct {
	decay   float64   // the configured decay; 0 if the run has no averages
	values  []float32 // the averages of Blocks.Weights, and then those of Blocks.Buffers, which are the statistics
	swapped bool      // the averages and the current values are swapped, see Averaged
}

func newAverages(decay float64, weights, statistics int) averages {
	if decay == 0 {
		return averages{}
	}
	return averages{decay: decay, values: make([]float32, weights+statistics)}
}

// beginAverages sets the averages to the run's initial weights and statistics.
func (t *Trainer) beginAverages() error {
	a := &t.average
	if a.decay == 0 {
		return nil
	}
	err := t.replica.Fetch() // Fetch brings the weights from the accelerators to Blocks.
	weightCount := bulk.Copy(a.values, t.blocks.Weights)
	copy(a.values[weightCount:], t.blocks.Buffers)
	// A new version tells the replica that Blocks, which may share the averages, has been written.
	t.blocks.Version++
	return err
}

// clearAverages zeroes the averages, as they are in every worker before the first step, so that the workers' states compare equal.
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

// updateAverages updates the averages with the weights and statistics after a step. decay is that step's averageDecay.
func (t *Trainer) updateAverages(decay float64) error {
	a, b := &t.average, t.blocks
	if a.decay == 0 {
		return nil
	}
	// A replica that is given Blocks.Averages updates the averages of the weights itself, on its accelerators.
	if len(b.Averages) == 0 {
		if err := t.replica.Fetch(); err != nil {
			return err
		}
		updateEMA(a.values[:len(b.Weights)], b.Weights, decay, t.cfg.Threads)
	}
	updateEMA(a.values[len(b.Weights):], b.Buffers, decay, t.cfg.Threads)
	return nil
}

// Averaged calls do with the averages in place of the current weights and statistics. steps is the number of steps so far. Without
// averages, before the first step, and within another such call nothing is swapped. After a step that has diverged it
// returns ErrDiverged and does not call do.
func (t *Trainer) Averaged(steps run.Step, do func() error) error {
	a := &t.average
	if steps == 0 || a.swapped {
		return do()
	}
	// Fetch brings the weights from the accelerators. It also reports a divergence that they have not reported yet.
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
		a.swapped = !a.swapped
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

// updateEMA moves an exponential moving average towards the values of another step, element by element, on several goroutines:
//
//	average <- average + (1 - decay) (values - average)
//
// It remembers 1 / (1 - decay) steps.
func updateEMA(average, values []float32, decay float64, threads int) {
	rate := float32(1 - decay)
	const leastPiece = 1 << 16 // A smaller piece is not worth a goroutine.
	pieces := max(1, min(threads, len(values)/leastPiece))
	parallel.For(pieces, pieces, func(_, piece int) {
		lo, hi := len(values)*piece/pieces, len(values)*(piece+1)/pieces
		average, values := average[lo:hi], values[lo:hi]
		for i, a := range average {
			average[i] = a + float32(rate*(values[i]-a)) // the product is rounded before the sum, on every machine
		}
	})
}
