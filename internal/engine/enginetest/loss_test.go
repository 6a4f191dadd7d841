package enginetest

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/numeric/exact"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
)

// lossForms returns all losses. A loss that has options is listed a second time, with other values.
func lossForms(t *testing.T) (forms []metrix.Form) {
	add := func(name string, params map[string]float64, reduction string) {
		f, err := metrix.NewFormReduced(name, params, reduction)
		require.NoError(t, err)
		forms = append(forms, f)
	}
	for _, name := range metrix.Forms() {
		add(name, nil, "")
	}
	add("multi_similarity", map[string]float64{"beta": 2, "gamma": 40, "margin": 0.5, "miner": 1}, "")
	add("contrastive", map[string]float64{"margin": 0.1, "positive_margin": 0.9}, "nonzero")
	add("contrastive", map[string]float64{"margin": 0.1, "positive_margin": 0.9}, "mean")
	add("nca", map[string]float64{"temperature": 0.5, "all": 1}, "")
	add("proxy_nca", map[string]float64{"all": 1}, "")
	add("triplet", map[string]float64{"margin": 0.2, "hard": 1}, "mean")
	add("triplet", map[string]float64{"margin": 0.2, "semihard": 1}, "nonzero")
	add("subcenter_arcface", map[string]float64{"centers": 2, "margin_spread": 0.4}, "")
	forms[len(forms)-1].Fit([]int{20, 9, 1})
	add("triplet", map[string]float64{"swap": 1}, "nonzero")
	add("nt_xent", nil, "nonzero")
	own := metrix.Form{Name: "a pair loss of a program"}
	own.SetPairLoss(metrix.PairLoss{
		Positive: metrix.PairSum{Term: metrix.TermExp, Slope: -2, Shift: 0.5, Scale: 0.1},
		Negative: metrix.PairSum{Term: metrix.TermExp, Slope: 8, Shift: 0.25, Aggregate: metrix.AggregateLog}, Outer: metrix.OuterSoftplus,
	})
	return append(forms, own)
}

// lossMixes are the ways of mixing, by name.
func lossMixes(b metrix.Batch) map[string]metrix.Mix {
	drawn := func(dst []float32, row int) {
		for n := range dst {
			dst[n] = float32(random.Of(11, random.Test, uint64(row), uint64(n)).Range(0.1, 0.9))
		}
	}
	rows := mixedRows(b)
	draws := metrix.DrawBatchMix(metrix.MixConfig{Level: metrix.LevelEmbed, Alpha: 2, Pairs: "both", Per: "class"}, 1, 0, b.Labels).Draws
	return map[string]metrix.Mix{
		"clean":                     {},
		"positive-negative":         {Weight: 0.4, Lambda: 0.3},
		"anchor-negative, hardest":  {Weight: 0.7, Lambda: 0.55, Hardest: 2, Pairs: metrix.AnchorNegative},
		"hardest":                   {Weight: 0.7, Lambda: 0.55, Hardest: 3, Memory: true},
		"per pair":                  {Weight: 0.4, PerPair: drawn, Memory: true},
		"per pair, anchor-negative": {Weight: 0.4, PerPair: drawn, Pairs: metrix.AnchorNegative},
		"per class":                 {Weight: 0.4, Draws: draws},
		"per class, blocks":         {Weight: 0.7, Draws: draws, Blocks: 2, Memory: true},
		"blocks, hardest":           {Weight: 0.7, Lambda: 0.4, Blocks: 2, Hardest: 2},
		"rows, per class":           {Level: metrix.LevelFeature, Weight: 0.4, Hardest: 2, Rows: rows, Draws: draws},
		"rows":                      {Level: metrix.LevelFeature, Weight: 0.4, Hardest: 2, Rows: rows},
		"rows, anchor-negative":     {Level: metrix.LevelInput, Weight: 0.4, Hardest: 2, Rows: rows, Pairs: metrix.AnchorNegative},
	}
}

// lossBatch is rows that lean to their classes' directions: classes of several sizes, one of a single row,
// and two of no row, which only proxies have. Each half of the batch has whole classes.
func lossBatch(proxies []float32, dim int) metrix.Batch {
	labels := []int32{3, 0, 1, 0, 2, 3, 1, 0, 5, 3, 0, 1}
	rows := noise(22, len(labels)*dim)
	for i := range rows {
		rows[i] += 0.7 * proxies[int(labels[i/dim])*dim+i%dim]
	}
	metrix.Normalize(rows, rows, dim)
	b := metrix.Batch{Dim: dim, Proxies: proxies}
	for _, row := range []int{1, 4, 3, 7, 8, 10, 0, 2, 5, 6, 9, 11} {
		b.Embeddings = append(b.Embeddings, rows[row*dim:][:dim]...)
		b.Labels = append(b.Labels, labels[row])
	}
	return b
}

// mixedRows is what a network may make of mixed examples: rows near the mixes of their partners, one of
// which mixes a class with itself and is of no use.
func mixedRows(b metrix.Batch) *metrix.MixedRows {
	m := &metrix.MixedRows{}
	for i, class := range b.Labels {
		for j, other := range b.Labels {
			if class != other && (i+j)%4 == 0 {
				m.First, m.Second = append(m.First, int32(i)), append(m.Second, int32(j))
				m.Lambda = append(m.Lambda, 0.2+0.05*float32(len(m.First)%12))
			}
		}
	}
	m.Second[3] = m.First[3]
	m.Embeddings = make([]float32, len(m.First)*b.Dim)
	m.Operator().Apply(m.Embeddings, b.Embeddings, b.Dim)
	for i, x := range noise(23, len(m.Embeddings)) {
		m.Embeddings[i] += 0.1 * x
	}
	metrix.Normalize(m.Embeddings, m.Embeddings, b.Dim)
	return m
}

func lossOf(t testing.TB, f metrix.Form, threads int) engine.Supervised {
	l, err := metrix.New(f, threads)
	require.NoError(t, err)
	return engine.Supervised{Loss: l}
}

// testLosses holds every loss and way of mixing to package metrix, whether or not the replica knows its form. Without all,
// each loss is mixed in one of the ways, and lists of similarities are also compared without mixing. Every other loss has a memory.
func testLosses(t *testing.T, e engine.Engine, m *model.Network, all bool) {
	const shards = 4
	for i, f := range lossForms(t) {
		b, l := openLoss(t, e, m, f, shards, i%5 > 0)
		batch := lossBatch(b.Proxies.Of(b.Weights), m.Dim)
		mixes := lossMixes(batch)
		mixable := f.Listwise == nil || f.Listwise.Soft || f.Virtual
		maps.DeleteFunc(mixes, func(_ string, mix metrix.Mix) bool { return l.Check(batch, mix) != nil || mix.Weight > 0 && !mixable })
		if i%2 == 0 && (f.Listwise == nil || !f.Listwise.Between) {
			const memory = 5
			batch.Memory, batch.MemoryLabels = slices.Clone(batch.Embeddings[m.Dim:][:memory*m.Dim]), []int32{1, 0, 5, 4, 1}
		}
		b.step(t, 0, 1)
		require.NoError(t, b.Update(1e-2, true)) // moves the proxies, of which the batch may now have old ones
		names := slices.Sorted(maps.Keys(mixes))
		for j, name := range names {
			chosen := j == i%len(names) || f.Listwise != nil && name == "clean"
			// Draws per class take their own path for each kind of anchor and candidate.
			perClass := strings.Contains(name, "per class") && slices.Contains([]string{"multi_similarity", "proxy_anchor", "proxy_nca"}, f.Name) && i < len(metrix.Forms())
			if !all && !chosen && !perClass {
				continue
			}
			mix := mixes[name]
			t.Run(fmt.Sprintf("%d %s, %s", i, f.Name, name), func(t *testing.T) {
				for _, own := range [][2]int{{0, shards}, {1, 2}} {
					compareLoss(t, b, l, batch, mix, own[0], own[1], shards)
				}
			})
		}
	}
}

// testSums holds a weighted sum to its terms on the host, which have options that lossForms lacks.
func testSums(t *testing.T, e engine.Engine, m *model.Network) {
	const shards = 2
	term := func(name string, params map[string]float64, weight float64) engine.LossTerm {
		f, err := metrix.NewForm(name, params)
		require.NoError(t, err)
		return engine.LossTerm{Supervised: lossOf(t, f, 1), Weight: weight}
	}
	recall := term("recall_at_k", map[string]float64{"count_query": 1, "temperature": 0.1}, 0.5)
	sum := &engine.LossSum{First: recall.Supervised, Weight: recall.Weight, Terms: []engine.LossTerm{
		term("triplet", map[string]float64{"hard": 1, "margin": 0.3}, 2), term("sup_ap", map[string]float64{"rho": 10, "temperature": 0.1}, 0.25),
	}}
	b := open(t, e, m, func(c *engine.Config) { c.Training.Shards, c.Training.Loss = shards, sum })
	batch := lossBatch(b.Proxies.Of(b.Weights), m.Dim)
	batch.Memory, batch.MemoryLabels = noise(24, 3*m.Dim), []int32{1, 0, 4}
	metrix.Normalize(batch.Memory, batch.Memory, m.Dim)
	compareLoss(t, b, sum, batch, metrix.Mix{Weight: 1, Lambda: 0.3, Pairs: metrix.SameClass}, 0, shards, shards)
}

// testGroups holds grouped negatives to package metrix. The classes and the groups have unequal sizes, and one group has no negatives.
func testGroups(t *testing.T, e engine.Engine, m *model.Network) {
	const shards = 2
	for _, c := range []struct {
		size  int
		miner float64
		mix   string
	}{{2, 1, "per class"}, {1, 0, "clean"}} {
		f, err := metrix.NewForm("multi_similarity", map[string]float64{"beta": 2, "gamma": 10, "margin": 0.5, "miner": c.miner})
		require.NoError(t, err)
		f.GroupClasses = c.size
		b, l := openLoss(t, e, m, f, shards, true)
		batch := lossBatch(b.Proxies.Of(b.Weights), m.Dim)
		compareLoss(t, b, l, batch, lossMixes(batch)[c.mix], 0, shards, shards)
		batch.Labels = []int32{4, 4, 2, 3, 1, 0, 5, 0, 2, 3, 1, 5} // another shape needs another program
		compareLoss(t, b, l, batch, metrix.Mix{}, 1, 1, shards)
	}
}

// openLoss opens a replica with a loss, which may know its form.
func openLoss(t *testing.T, e engine.Engine, m *model.Network, f metrix.Form, shards int, known bool) (*bench, engine.Supervised) {
	l := lossOf(t, f, 1)
	return open(t, e, m, func(c *engine.Config) {
		c.Training.Shards, c.Training.Loss = shards, l
		if !known {
			c.Training.Loss = struct{ engine.Loss }{l}
		}
	}), l
}

// testCloseRows compares rows that are equal, whose terms a mean over those above 0 must not count by rounding,
// and rows that are nearly opposite, whose mixes are short.
func testCloseRows(t *testing.T, e engine.Engine, m *model.Network) {
	f, err := metrix.NewFormReduced("contrastive", map[string]float64{"margin": 0.1}, "nonzero")
	require.NoError(t, err)
	b, l := openLoss(t, e, m, f, 1, true)
	batch, dim := lossBatch(b.Proxies.Of(b.Weights), m.Dim), m.Dim
	rows := batch.Embeddings
	copy(rows[3*dim:][:dim], rows[dim:]) // both of class 0
	for k, x := range rows[dim:][:dim] {
		rows[4*dim+k] = 0.01*rows[k] - x
	}
	metrix.Normalize(rows, rows, dim)
	compareLoss(t, b, l, batch, metrix.Mix{Weight: 0.4, Lambda: 0.5}, 0, 1, 1)
}

// compareLoss compares what the anchors of own shards contribute.
func compareLoss(t *testing.T, b *bench, l engine.Loss, batch metrix.Batch, mix metrix.Mix, first, count, shards int) {
	c := engine.Comparison{Batch: batch, Mix: mix, First: first, Count: count, Rows: make([]int64, len(batch.Embeddings))}
	want := metrix.Gradient{Embeddings: make([]float32, len(c.Rows)), Proxies: make([]float32, len(batch.Proxies))}
	if mix.Rows != nil {
		want.Mixed, c.Mixed = make([]float32, len(mix.Rows.Embeddings)), make([]int64, len(mix.Rows.Embeddings))
	}
	require.NoError(t, b.Begin(count))
	values, err := b.Compare(c)
	require.NoError(t, err)
	require.Len(t, values, count)
	require.NoError(t, b.reduce(b.Rest()))
	require.NoError(t, b.Fetch())

	const most = 5e-5
	for i, got := range values {
		v, err := l.Share(want, batch, mix, first+i, shards)
		require.NoError(t, err)
		assert.InDelta(t, v.Clean, got.Clean, most*max(1, v.Clean), "shard %d", first+i)
		assert.InDelta(t, v.Mixed, got.Mixed, most*max(1, v.Mixed), "shard %d", first+i)
		assert.InDelta(t, v.Terms[0], got.Terms[0], most*max(1, v.Terms[0]), "shard %d", first+i)
		assert.InDelta(t, v.Terms[1], got.Terms[1], most*max(1, v.Terms[1]), "shard %d", first+i)
	}
	floats := func(sums []int64) []float32 {
		x := make([]float32, len(sums))
		exact.Float32(x, sums)
		return x
	}
	near(t, want.Embeddings, floats(c.Rows), most, "gradient with respect to embeddings")
	near(t, want.Mixed, floats(c.Mixed), most, "gradient with respect to mixed embeddings")
	near(t, want.Proxies, b.Proxies.Of(b.Sums), most, "gradient with respect to proxies")
}
