package metrix_test

import (
	"math"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/run"
)

var perClass = metrix.MixConfig{Level: metrix.LevelEmbed, Weight: 0.4, Alpha: 2, Pairs: "both", Per: "class"}

// inTwoBlocks are the labels of a batch whose halves have whole classes, in no order. Class 3 has no positive.
var inTwoBlocks = []int32{0, 1, 0, 1, 0, 3, 2, 4, 2, 4, 4, 2}

// mixesPerClass are the ways of mixing that differ between the classes of inTwoBlocks.
func mixesPerClass() map[string]metrix.Mix {
	drawn := metrix.DrawBatchMix(perClass, 1, 0, inTwoBlocks).Draws
	return map[string]metrix.Mix{
		"draws":                   {Weight: 0.4, Draws: drawn},
		"draws, hardest":          {Weight: 0.7, Draws: drawn, Hardest: 2},
		"blocks":                  {Weight: 0.4, Lambda: 0.3, Blocks: 2},
		"blocks, per pair":        {Weight: 0.4, PerPair: perPair, Blocks: 2},
		"draws, blocks, hardest":  {Weight: 0.7, Draws: drawn, Blocks: 2, Hardest: 2},
		"draws, blocks, a memory": {Weight: 0.7, Draws: drawn, Blocks: 2, Memory: true},
	}
}

func TestMixesPerClassMatchPaperAndFiniteDifferences(t *testing.T) {
	var worst float64
	for caseName, c := range cases() {
		f, row := form(t, c.name, c.params), paper(c.name, c.params)
		for kind, mix := range mixesPerClass() {
			p := randomProblem(5, inTwoBlocks, 6, 6)
			if mix.Memory && f.Candidates == metrix.Example {
				p = randomProblem(5, append(slices.Clone(inTwoBlocks), 2, 5, 0), 6, 6)
				p.memory = 3
			}
			_, b := p.batch(6)
			_, mixed := p.loss(row, mix, 0, metrix.NumAnchors(f, b))
			v, byRaw, byProxy := evaluate(t, loss(t, f, 2), p, mix)
			require.InDelta(t, mixed, v.Mixed, 1e-5*(1+abs(mixed)), "%s, %s", caseName, kind)
			wantX, wantProxies := p.gradient(row, mix)
			d := max(distance(join(wantX[:b.Size()]), byRaw), distance(join(wantProxies), byProxy))
			require.Less(t, d, 3e-5, "%s, %s", caseName, kind)
			worst = max(worst, d)
		}
	}
	t.Logf("largest relative difference of a gradient: %.1e", worst)
}

// tangential takes a gradient with respect to normalised rows back to the rows x.
func tangential(byUnit, x []float32, dim int) []float32 {
	byRaw := make([]float32, len(x))
	metrix.NormalizeBackward(byRaw, byUnit, x, dim)
	return byRaw
}

// Input and feature mixup reach the loss as mixed rows. If these rows are the mixes of the embeddings themselves, value and gradient
// must equal the results of embedding mixup, for every reduction and however the anchors are divided.
func TestMixedRowsWithDrawsPerClassAreTheGramForm(t *testing.T) {
	_, b := randomProblem(7, inTwoBlocks, 5, 6).batch(6)
	for _, reduction := range []string{"paper", "mean", "nonzero"} {
		for _, kind := range []string{"draws", "blocks"} {
			l := loss(t, reduced(t, "contrastive", map[string]float64{"margin": 0.1}, reduction), 2)
			mix := mixesPerClass()[kind]
			want, got := make([]float32, len(b.Embeddings)), make([]float32, len(b.Embeddings))
			var value float64
			for _, anchors := range [][2]int{{0, 2}, {2, 9}, {9, 12}} {
				v, err := l.Evaluate(metrix.Gradient{Embeddings: want}, b, mix, anchors[0], anchors[1])
				require.NoError(t, err)
				value += v.Mixed
			}

			raw, rows := every(b, mix)
			for v, first := range rows.First {
				if mix.Blocks > 0 && first/6 != rows.Second[v]/6 {
					rows.Second[v] = first // the loss ignores it
				}
			}
			mix.Level, mix.Rows = metrix.LevelFeature, rows
			byMix := make([]float32, len(raw))
			v, err := l.Evaluate(metrix.Gradient{Embeddings: got, Mixed: byMix}, b, mix, 0, b.Size())
			require.NoError(t, err)
			rows.Operator().Transpose(got, tangential(byMix, raw, b.Dim), b.Dim)
			got, want = tangential(got, b.Embeddings, b.Dim), tangential(want, b.Embeddings, b.Dim)
			require.InEpsilon(t, value, v.Mixed, 1e-5, "%s, %s", reduction, kind)
			require.Less(t, distance(widen(want), got), 2e-5, "%s, %s", reduction, kind)
		}
	}
}

// Each class by itself draws as the paper's step does, and together they cover the distribution evenly.
func TestDrawsPerClassAreStratified(t *testing.T) {
	const classes, steps = 16, 1000
	labels := make([]int32, 2*classes)
	for i := range labels {
		labels[i] = int32(100 - i/2)
	}
	var mean, variance, withAnchor, varianceOfMeans float64
	for step := range run.Step(steps) {
		draws := metrix.DrawBatchMix(perClass, 3, step, labels).Draws
		var sum float64
		types := 0
		for pair := range slices.Chunk(draws, 2) {
			require.Equal(t, pair[0], pair[1])
			sum += float64(pair[0].Lambda)
			types += int(pair[0].Pairs)
		}
		require.Equal(t, classes/2, types)
		lambda := float64(draws[0].Lambda)
		mean += lambda / steps
		variance += math.Pow(lambda-0.5, 2) / steps
		withAnchor += float64(draws[0].Pairs) / steps
		varianceOfMeans += math.Pow(sum/classes-0.5, 2) / steps
	}
	require.InDelta(t, 0.5, mean, 0.025)
	require.InDelta(t, 0.05, variance, 0.006, "that of Beta(2, 2)")
	require.InDelta(t, 0.5, withAnchor, 0.05)
	require.Less(t, varianceOfMeans, 0.05/classes/5, "a fifth of that of independent draws")
}

func TestDrawsPerClassFollowTheOrderOfClassesAlone(t *testing.T) {
	want := metrix.DrawBatchMix(perClass, 3, 7, []int32{0, 0, 1, 2}).Draws
	got := metrix.DrawBatchMix(perClass, 3, 7, []int32{9, 9, -1, 4, 6}).Draws
	require.Equal(t, want, slices.Delete(got, 2, 3))
	require.NotEqual(t, want, metrix.DrawBatchMix(perClass, 3, 8, []int32{0, 0, 1, 2}).Draws)

	perStep := perClass
	perStep.Per = "step"
	require.Equal(t, metrix.DrawMix(perStep, 3, 7), metrix.DrawBatchMix(perStep, 3, 7, []int32{0, 0, 1, 2}))
}

func TestMixesThatDivideAClassAreRefused(t *testing.T) {
	_, b := randomProblem(5, inTwoBlocks, 5, 6).batch(6)
	uneven := make([]metrix.Draw, b.Size())
	uneven[2].Lambda = 0.5
	for words, mix := range map[string]metrix.Mix{
		"3 draws for a batch of 12": {Weight: 1, Draws: make([]metrix.Draw, 3)},
		"rows 0 and 2":              {Weight: 1, Draws: uneven},
		"rows 0 and 4":              {Weight: 1, Blocks: 3},
		"does not divide":           {Weight: 1, Blocks: 5},
	} {
		require.ErrorContains(t, loss(t, form(t, "contrastive", nil), 1).Check(b, mix), words)
	}
}

func TestOneClassDrawsAndNoClassDoesNot(t *testing.T) {
	require.Len(t, metrix.DrawBatchMix(perClass, 3, 7, []int32{4, 4}).Draws, 2)
	require.Equal(t, metrix.DrawMix(perClass, 3, 7), metrix.DrawBatchMix(perClass, 3, 7, []int32{-1, -1}))
}
