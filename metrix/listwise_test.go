package metrix_test

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/metrix"
)

// seen is what an anchor is compared with, in float64: similarities, labels, and the rows.
type seen struct {
	s, y []float64
	rows [][]float64
	self float64 // the anchor's similarity with itself
}

// plain is the loss of one anchor as its paper prints it, with the number of its terms and of those
// above zero. It shares no code with the package.
type plain func(v seen) (value float64, terms, nonzero int)

// plainTriplet is over the triplets that mined names: "all", the "hard" one, or the "semihard" ones.
func plainTriplet(margin float64, cosine, smooth, swap bool, mined string) plain {
	d := func(s float64) float64 {
		if cosine {
			return -s
		}
		return math.Sqrt(2 - 2*s)
	}
	return func(v seen) (value float64, terms, nonzero int) {
		hardest := map[float64]float64{1: math.Inf(1), 0: math.Inf(-1)} // similarity by label
		for i, s := range v.s {
			if (s < hardest[v.y[i]]) == (v.y[i] == 1) {
				hardest[v.y[i]] = s
			}
		}
		for p := range v.s {
			for n := range v.s {
				if v.y[p] != 1 || v.y[n] != 0 || mined == "hard" && (v.s[p] != hardest[1] || v.s[n] != hardest[0]) {
					continue
				}
				far := d(v.s[n])
				if gap := far - d(v.s[p]); mined == "semihard" && (gap <= 0 || gap > margin) {
					continue
				}
				if swap {
					far = min(far, d(inner(v.rows[p], v.rows[n])))
				}
				l := hinge(d(v.s[p]) - far + margin)
				if smooth {
					l = math.Log1p(math.Exp(d(v.s[p]) - far + margin))
				}
				value, terms = value+l, terms+1
				if l > 0 {
					nonzero++
				}
			}
		}
		return value, terms, nonzero
	}
}

func plainNTXent(t float64) plain {
	return func(v seen) (value float64, terms, nonzero int) {
		var rest float64
		for k, s := range v.s {
			rest += (1 - v.y[k]) * math.Exp(s/t)
		}
		for p, s := range v.s {
			if v.y[p] == 0 {
				continue
			}
			l := -v.y[p] * math.Log(math.Exp(s/t)/(math.Exp(s/t)+rest))
			value, terms = value+l, terms+1
			if l > 0 {
				nonzero++
			}
		}
		return value, terms, nonzero
	}
}

func plainSupCon(t float64) plain {
	return func(v seen) (value float64, terms, nonzero int) {
		var all, weight float64
		for k, s := range v.s {
			all += math.Exp(s / t)
			weight += v.y[k]
		}
		if weight == 0 {
			return 0, 0, 0
		}
		for p, s := range v.s {
			value -= v.y[p] / weight * math.Log(math.Exp(s/t)/all)
		}
		return value, 1, 1
	}
}

func always(x float64) func(float64) float64 { return func(float64) float64 { return x } }

func plainRecall(outer func(k float64) float64, near float64) plain {
	sigma := func(x float64) float64 { return 1 / (1 + math.Exp(-x)) }
	return func(v seen) (value float64, terms, nonzero int) {
		positives := 0.0
		for _, y := range v.y {
			positives += y
		}
		if positives == 0 {
			return 0, 0, 0
		}
		for _, k := range []float64{1, 2, 4, 8, 16} {
			var found float64
			for p := range v.s {
				if v.y[p] == 0 {
					continue
				}
				rank := 1.0
				for x := range v.s {
					if x != p {
						rank += sigma((v.s[x] - v.s[p]) / near)
					}
				}
				found += sigma((k - rank) / outer(k))
			}
			value += min(found, k) / min(k, positives) / 5
		}
		return 1 - value, 1, 1
	}
}

// countingQuery ranks the anchor too, as a candidate that is no positive.
func countingQuery(recall plain) plain {
	return func(v seen) (value float64, terms, nonzero int) {
		return recall(seen{s: append(v.s, v.self), y: append(v.y, 0)})
	}
}

// plainPrecision is one minus the average precision with smooth ranks, the anchor among its positives.
func plainPrecision(t float64) plain {
	return func(v seen) (value float64, terms, nonzero int) {
		s, y, positives := append([]float64{1}, v.s...), append([]float64{1}, v.y...), 0.0
		for p := range s {
			rank, own := 1.0, 1.0
			for x := range s {
				if above := 1 / (1 + math.Exp((s[p]-s[x])/t)); x != p {
					rank, own = rank+above, own+y[x]*above
				}
			}
			value, positives = value+y[p]*own/rank, positives+y[p]
		}
		if positives == 1 {
			return 0, 0, 0
		}
		return 1 - value/positives, 1, 1
	}
}

// plainLoss reduces a plain loss of rows: over anchors, over terms, or over non-zero terms.
func plainLoss(l plain, rows [][]float64, labels []int32, reduction string) float64 {
	var sum, terms, nonzero float64
	for a := range rows {
		v := seen{self: inner(rows[a], rows[a])}
		for i := range rows {
			if i == a {
				continue
			}
			y := 0.0
			if labels[i] == labels[a] {
				y = 1
			}
			v.s, v.y, v.rows = append(v.s, inner(rows[a], rows[i])), append(v.y, y), append(v.rows, rows[i])
		}
		value, t, n := l(v)
		sum, terms, nonzero = sum+value, terms+float64(t), nonzero+float64(n)
	}
	return sum / map[string]float64{"paper": float64(len(rows)), "mean": terms, "nonzero": nonzero}[reduction]
}

type listwiseCase struct {
	name      string
	params    map[string]float64
	reduction string
	plain     plain
}

func listwiseCases() map[string]listwiseCase {
	triplet := func(margin float64, cosine, smooth, swap bool, reduction string) listwiseCase {
		flag := map[bool]float64{true: 1}
		return listwiseCase{"triplet", map[string]float64{"margin": margin, "cosine": flag[cosine], "smooth": flag[smooth], "swap": flag[swap]},
			reduction, plainTriplet(margin, cosine, smooth, swap, "all")}
	}
	mined := func(how string, margin float64, reduction string) listwiseCase {
		return listwiseCase{"triplet", map[string]float64{"margin": margin, how: 1}, reduction, plainTriplet(margin, false, false, false, how)}
	}
	t := func(x float64) map[string]float64 { return map[string]float64{"temperature": x} }
	return map[string]listwiseCase{
		"triplet":             triplet(0.2, false, false, false, "nonzero"),
		"triplet, swap":       triplet(0.3, false, false, true, "nonzero"),
		"triplet, smooth":     triplet(0.05, false, true, false, "mean"),
		"triplet, cosine":     triplet(0.1, true, false, false, "paper"),
		"triplet, all":        triplet(0.2, true, true, true, "mean"),
		"triplet, hard":       mined("hard", 0.2, "nonzero"),
		"triplet, hard, mean": mined("hard", 0.5, "mean"),
		"triplet, semi-hard":  mined("semihard", 0.4, "nonzero"),
		"Smooth-AP":           {"smooth_ap", t(0.2), "paper", plainPrecision(0.2)},
		"NT-Xent":             {"nt_xent", t(0.2), "mean", plainNTXent(0.2)},
		"NT-Xent, by anchor":  {"nt_xent", t(0.07), "paper", plainNTXent(0.07)},
		"NT-Xent, non-zero":   {"nt_xent", t(0.2), "nonzero", plainNTXent(0.2)},
		"SupCon":              {"supcon", t(0.1), "nonzero", plainSupCon(0.1)},
		"SupCon, all anchors": {"supcon", t(0.3), "paper", plainSupCon(0.3)},
		"recall@k":            {"recall_at_k", nil, "paper", plainRecall(always(1), 0.01)},
		"recall@k, gentle":    {"recall_at_k", map[string]float64{"rank_temperature": 0.7, "temperature": 0.2}, "paper", plainRecall(always(0.7), 0.2)},
		"recall@k, query":     {"recall_at_k", map[string]float64{"count_query": 1, "temperature": 0.2}, "paper", countingQuery(plainRecall(always(1), 0.2))},
		"recall@k, by k":      {"recall_at_k", map[string]float64{"by_k": 1, "temperature": 0.2}, "paper", plainRecall(same, 0.2)},
	}
}

func (c listwiseCase) form(t testing.TB) metrix.Form {
	t.Helper()
	f, err := metrix.NewFormReduced(c.name, c.params, c.reduction)
	require.NoError(t, err)
	return f
}

// Value and gradient of every further loss against its formula in float64 and central differences.
func TestListwiseMatchesFormulasAndFiniteDifferences(t *testing.T) {
	p := randomProblem(5, []int32{0, 1, 0, 2, 1, 0, 3, 2, 2, 1}, 5, 6)
	for name, c := range listwiseCases() {
		total := func() float64 {
			rows, labels := p.ends(metrix.Example)
			return plainLoss(c.plain, rows, labels, c.reduction)
		}
		v, x, _ := evaluate(t, loss(t, c.form(t), 2), p, metrix.Mix{})
		require.InDelta(t, total(), v.Total, 2e-5*(1+abs(v.Total)), name)
		d := distance(differences(p.x, total), x)
		require.Less(t, d, 2e-4, name)
		t.Logf("%-20s value %.7f, largest relative difference of the gradient %.1e", name, v.Total, d)
	}
}

// Mixed NT-Xent and SupCon: the formulas with labels between 0 and 1, over M(a) materialised in
// float64, by both pair types and reductions, with a class of one row.
func TestSoftListwiseMixes(t *testing.T) {
	p := randomProblem(15, []int32{0, 1, 0, 2, 1, 0, 2, 3}, 4, 5)
	for name, l := range map[string]plain{"nt_xent": plainNTXent(0.3), "supcon": plainSupCon(0.3)} {
		for _, reduction := range []string{"paper", "nonzero"} {
			f, err := metrix.NewFormReduced(name, map[string]float64{"temperature": 0.3}, reduction)
			require.NoError(t, err)
			for kind, mix := range kinds() {
				total := func() float64 {
					rows, labels := p.ends(metrix.Example)
					return plainLoss(l, rows, labels, reduction) + mix.Weight*plainMixes(l, rows, labels, mix, reduction)
				}
				v, x, _ := evaluate(t, loss(t, f, 2), p, mix)
				require.InDelta(t, total(), v.Total, 1e-5*(1+abs(v.Total)), "%s, %s, %s", name, reduction, kind)
				require.Less(t, distance(differences(p.x, total), x), 5e-5, "%s, %s, %s", name, reduction, kind)
			}
		}
	}
}

// plainMixes is plainLoss over the mixes of every anchor.
func plainMixes(l plain, rows [][]float64, labels []int32, mix metrix.Mix, reduction string) (sum float64) {
	if mix.Weight == 0 {
		return 0
	}
	count := 0
	for a := range rows {
		var pos, neg []int
		for i := range rows {
			if labels[i] != labels[a] {
				neg = append(neg, i)
			} else if i != a {
				pos = append(pos, i)
			}
		}
		var v seen
		for _, q := range mixedPairs(rows[a], rows, a, pos, neg, mix, true) {
			v.s, v.y = append(v.s, inner(rows[a], q.v)), append(v.y, q.y)
		}
		value, _, nonzero := l(v)
		sum, count = sum+value, count+nonzero
	}
	if reduction == "paper" {
		count = len(rows)
	}
	return sum / float64(count)
}

// Similarity mixup: the enlarged batch materialised in float64, mixes off the sphere, every row an
// anchor. Lambda per pair, gradient by raw rows.
func TestSimilarityMixupIsTheEnlargedBatch(t *testing.T) {
	p := randomProblem(5, []int32{0, 1, 0, 2, 1, 0, 3}, 4, 5)
	for _, mix := range []metrix.Mix{{Weight: 1, Pairs: metrix.SameClass, Lambda: 0.3}, {Weight: 1, Pairs: metrix.SameClass, PerPair: perPair}} {
		enlarged := func() ([][]float64, []int32) {
			rows, labels := p.ends(metrix.Example)
			n := len(rows)
			for i := range n {
				drawn := make([]float32, n)
				for j := range drawn {
					drawn[j] = float32(mix.Lambda)
				}
				if mix.PerPair != nil {
					mix.PerPair(drawn, i)
				}
				for j := i + 1; j < n; j++ {
					if labels[i] != labels[j] {
						continue
					}
					lam := float64(drawn[j])
					row := make([]float64, len(rows[i]))
					for k := range row {
						row[k] = lam*rows[i][k] + (1-lam)*rows[j][k]
					}
					rows, labels = append(rows, row), append(labels, labels[i])
				}
			}
			return rows, labels
		}
		recall := plainRecall(always(0.8), 0.1)
		for countQuery, formula := range []plain{recall, countingQuery(recall)} {
			total := func() float64 {
				rows, labels := enlarged()
				return plainLoss(formula, rows, labels, "paper")
			}
			f := form(t, "recall_at_k", map[string]float64{"rank_temperature": 0.8, "temperature": 0.1, "count_query": float64(countQuery)})
			v, x, _ := evaluate(t, loss(t, f, 2), p, mix)
			require.InDelta(t, total(), v.Total, 1e-5)
			require.Less(t, distance(differences(p.x, total), x), 1e-4)
		}
	}
}

// Values on the rows of formula(4), recorded from the float64 formulas above.
func TestRecordedListwise(t *testing.T) {
	p := formula(4)
	rows, labels := p.ends(metrix.Example)
	for name, want := range map[string]float64{
		"NT-Xent":             1.689596375314,
		"NT-Xent, by anchor":  4.952307379148,
		"NT-Xent, non-zero":   1.689596375314,
		"SupCon":              2.499413929537,
		"SupCon, all anchors": 1.225628148844,
		"recall@k":            0.241283006504,
		"recall@k, gentle":    0.224180937975,
		"triplet":             0.444961063635,
		"triplet, all":        0.657978135862,
		"triplet, cosine":     0.585346158940,
		"triplet, smooth":     0.507147345753,
		"triplet, swap":       0.544961063635,
	} {
		c := listwiseCases()[name]
		require.InDelta(t, want, plainLoss(c.plain, rows, labels, c.reduction), 1e-9, name)
		v, _, _ := evaluate(t, loss(t, c.form(t), 1), p, metrix.Mix{})
		require.InDelta(t, want, v.Total, 2e-5, name)
	}
}

func TestReductionsAreNamed(t *testing.T) {
	_, err := metrix.NewFormReduced("multi_similarity", nil, "nonzero")
	require.ErrorContains(t, err, `loss form multi_similarity cannot be reduced by "nonzero"; it can by paper`)
	_, err = metrix.NewFormReduced("contrastive", nil, "sum")
	require.ErrorContains(t, err, `it can by paper, nonzero, mean`)
}

func TestListwiseLiteralsAreChecked(t *testing.T) {
	some := func(metrix.Neighbors) (float64, int) { return 0, 0 }
	for words, f := range map[string]metrix.Form{
		"lacks Loss":            {Listwise: &metrix.Listwise{}},
		"needs Listwise.Terms":  {Listwise: &metrix.Listwise{Loss: some}, Reduction: metrix.MeanOverTerms},
		"no use for a Listwise": {Listwise: &metrix.Listwise{Loss: some}, Miner: metrix.MultiSimilarityMiner(0)},
		"examples at both ends": {Listwise: &metrix.Listwise{Loss: some, Between: true}, Anchors: metrix.Proxy},
		"cannot drop pairs of a sum": func() metrix.Form {
			f := form(t, "nca", map[string]float64{"all": 1})
			f.Miner = metrix.MultiSimilarityMiner(0)
			return f
		}(),
	} {
		_, err := metrix.New(f, 1)
		require.ErrorContains(t, err, words)
	}
}

// The mean over terms counts them by their labels, mixed ones too; ranges sum to the whole.
func TestMeanOverTerms(t *testing.T) {
	p := mixedBatch()
	_, b := p.batch(7)
	f, err := metrix.NewFormReduced("contrastive", map[string]float64{"margin": 0.1}, "mean")
	require.NoError(t, err)
	for kind, mix := range kinds() {
		rows, labels := p.ends(metrix.Example)
		var clean, mixed [4]float64 // sums and counts of both parts
		for a := range rows {
			var pos, neg []int
			for i := range rows {
				s := inner(rows[a], rows[i])
				switch {
				case labels[i] != labels[a]:
					neg = append(neg, i)
					clean[1], clean[3] = clean[1]+hinge(s-0.1), clean[3]+1
				case i != a:
					pos = append(pos, i)
					clean[0], clean[2] = clean[0]+hinge(1-s), clean[2]+1
				}
			}
			if mix.Weight == 0 {
				continue
			}
			for _, q := range mixedPairs(rows[a], rows, a, pos, neg, mix, true) {
				s := inner(rows[a], q.v)
				mixed[0], mixed[1] = mixed[0]+q.y*hinge(1-s), mixed[1]+(1-q.y)*hinge(s-0.1)
				mixed[2], mixed[3] = mixed[2]+1, mixed[3]+1
			}
		}
		v, _, _ := sumOfRanges(t, f, b, mix, 0, 3, 9, 16)
		require.InDelta(t, clean[0]/clean[2]+clean[1]/clean[3], v.Clean, 1e-5, kind)
		if mix.Weight > 0 {
			require.InDelta(t, mixed[0]/mixed[2]+mixed[1]/mixed[3], v.Mixed, 1e-5, kind)
		}
	}
}

func TestAListwiseLossIsToldWhetherItSeesMixes(t *testing.T) {
	f := form(t, "supcon", nil)
	own, inner := *f.Listwise, f.Listwise.Loss
	positives := map[int]bool{}
	own.Loss = func(n metrix.Neighbors) (float64, int) {
		positives[n.Positives] = true
		return inner(n)
	}
	f.Listwise = &own
	evaluate(t, loss(t, f, 1), randomProblem(1, []int32{0, 0, 0, 1, 1, 1}, 2, 8), metrix.Mix{Level: metrix.LevelEmbed, Weight: 0.4, Lambda: 0.3})
	require.Equal(t, map[int]bool{2: true, -1: true}, positives)
}

// An anchor counts once, in however many pieces its mixes are computed.
func TestAListOfMixesCountsAsOneNonZeroTerm(t *testing.T) {
	labels := make([]int32, 8)
	for i := range labels {
		labels[i] = int32(i % 2)
	}
	p, mix := randomProblem(15, labels, 2, 5), metrix.Mix{Weight: 1, Lambda: 0.3}
	f := reduced(t, "supcon", map[string]float64{"temperature": 0.3}, "paper")
	f.Reduction = metrix.MeanOverNonZero // as a registered loss may have it; SupCon itself counts by the labels
	v, _, _ := evaluate(t, loss(t, f, 2), p, mix)
	rows, _ := p.ends(metrix.Example)
	require.InEpsilon(t, plainMixes(plainSupCon(0.3), rows, labels, mix, "nonzero"), v.Mixed, 1e-5)
}
