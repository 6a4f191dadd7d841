package semi

import (
	"cmp"
	"slices"
)

// Config chooses the loss of mined triplets.
type Config struct {
	Neighbors int     // k of the graph and of the mining, >= 2
	Damping   float64 // gamma of the propagation, in [0, 1)
	Form      string  // Angular or Margin
	Angle     float64 // alpha of Angular, in degrees, in (0, 90)
	Margin    float64 // m of Margin, a distance of unit rows, >= 0
	Signed    bool    // positives must have an affinity above 0, and negatives one below 0
}

// DefaultConfig returns the margin loss on 10 neighbours, half of them positives and half negatives, with gamma = 0.5. This did best
// with few labels on synthetic data (README.md). The paper's loss is Angular, here at 45 degrees.
func DefaultConfig() Config {
	return Config{Neighbors: 10, Damping: 0.5, Form: Margin, Angle: 45, Margin: 0.2}
}

// Loss is the mean loss of the triplets mined from one batch. Prepare mines them, and Evaluate returns the share
// of a range of anchors in the loss. It is used by one goroutine at a time.
type Loss struct {
	cfg      Config
	threads  int
	form     constraint
	rows     []float32 // embeddings of the prepared batch
	dim      int
	triplets []triplet
	gradient []float64 // workspace of Evaluate
}

// New returns the loss that c describes. threads is at least 1, and changes no bit of any result.
func New(c Config, threads int) *Loss {
	l := &Loss{cfg: c, threads: threads, form: margin(c.Margin)}
	if c.Form == Angular {
		l.form = angular(c.Angle)
	}
	return l
}

// Prepare mines the triplets of a batch of unit rows, N x dim, where labels[i] < 0 says that row i
// has no label. The rows are kept, not copied, until the next call. In a batch of k or fewer rows, all rows
// are neighbours. Every worker that holds the same rows mines the same triplets. Rows that are not finite are
// an error, and so is a Config outside its ranges.
func (l *Loss) Prepare(rows []float32, labels []int32, dim int) error {
	l.rows, l.dim, l.triplets = rows, dim, nil
	if len(labels) < 3 {
		return nil // no triplets
	}
	if err := cmp.Or(l.cfg.check(), checkMatrix(rows, len(labels), dim)); err != nil {
		return err
	}
	g, err := newGraph(rows, dim, min(l.cfg.Neighbors, len(labels)-1), l.threads)
	if err != nil {
		return err
	}
	l.triplets = propagate(g, labels, l.cfg.Damping, l.threads).mine(g.neighbors, l.cfg.Signed)
	return nil
}

// Evaluate returns the share of the anchors [lo, hi) in
//
//	weight x mean over all triplets of the batch
//
// (0 without triplets) and adds its gradient with respect to all rows to grad, N x dim. Values and gradients
// of ranges that cover all rows sum to the whole. Triplets count as constants: neither graph nor affinities
// are differentiated. A share is summed in float64 in the order of the triplets and rounded once.
func (l *Loss) Evaluate(grad []float32, lo, hi int, weight float64) float64 {
	triplets := l.triplets[l.firstOf(lo):l.firstOf(hi)]
	if len(triplets) == 0 || weight == 0 {
		return 0
	}
	scale := weight / float64(len(l.triplets))
	l.gradient = slices.Grow(l.gradient[:0], len(grad))[:len(grad)]
	clear(l.gradient)
	row := func(i int32) []float32 { return l.rows[int(i)*l.dim:][:l.dim] }
	gradOf := func(i int32) []float64 { return l.gradient[int(i)*l.dim:][:l.dim] }
	var value float64
	for _, t := range triplets {
		value += l.form(gradOf(t.anchor), gradOf(t.positive), gradOf(t.negative), row(t.anchor), row(t.positive), row(t.negative), scale)
	}
	for i, v := range l.gradient {
		grad[i] += float32(v)
	}
	return scale * value
}

// firstOf returns the index of the first triplet whose anchor is not below a row.
func (l *Loss) firstOf(row int) int {
	at, _ := slices.BinarySearchFunc(l.triplets, row, func(t triplet, row int) int { return int(t.anchor) - row })
	return at
}
