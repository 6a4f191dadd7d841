package metrix_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/metrix"
)

// A mix is refused exactly where it changes no gradient: every form that mixes with negatives, both levels,
// pair types, draws of lambda and numbers of mixes.
func TestMixesThatTeachNothingAreRefused(t *testing.T) {
	refused := 0
	for _, name := range mixable(t) {
		var params map[string]float64
		if name == "lifted_structure" {
			params = map[string]float64{"margin": -5} // so that its hinge is open for any number of mixes
		}
		f := form(t, name, params)
		for _, images := range []int{1, 2, 3} {
			if images == 1 && !f.UsesProxies() {
				continue
			}
			for _, level := range []string{metrix.LevelEmbed, metrix.LevelFeature} {
				for _, c := range mixSettings() {
					if f.UsesProxies() && c.Pairs != "positive_negative" || level == metrix.LevelFeature && c.Hardest == 0 {
						continue
					}
					cfg := metrix.MixConfig{Level: level, Weight: c.Weight, Alpha: c.Alpha, Pairs: c.Pairs, Per: c.Per, Hardest: c.Hardest}
					err := metrix.CheckMix(f, cfg, images)
					require.Equal(t, mixingTeaches(t, f, cfg, images), err == nil, "%s, %d images, %+v: %v", name, images, cfg, err)
					if err != nil {
						refused++
					}
				}
			}
		}
	}
	t.Logf("%d combinations are refused", refused)
}

func mixSettings() (all []metrix.LevelConfig) {
	for _, pairs := range []string{"positive_negative", "anchor_negative"} {
		for _, per := range []string{"step", "pair"} {
			for hardest := range 3 {
				all = append(all, metrix.LevelConfig{Weight: 1, Alpha: 2, Pairs: pairs, Per: per, Hardest: hardest})
			}
		}
	}
	return all
}

// mixingTeaches reports whether mixing changes the gradient by rows, proxies or mixed rows.
func mixingTeaches(t *testing.T, f metrix.Form, cfg metrix.MixConfig, images int) bool {
	t.Helper()
	var labels []int32
	for i := range 5 * images {
		labels = append(labels, int32(i/images))
	}
	p := randomProblem(8, labels, 5, 6)
	_, b := p.batch(6)
	mix := metrix.DrawMix(cfg, 3, 0)
	mix.Lambda = 0.4 // unless drawn per pair
	if cfg.Level == metrix.LevelFeature {
		first, second, err := metrix.ChoosePairs(b, metrix.PairChoice{Hardest: cfg.Hardest, Threads: 1})
		require.NoError(t, err)
		mix.Rows = &metrix.MixedRows{First: first, Second: second, Lambda: mix.Lambdas(b.Size(), first, second)}
		mix.Rows.Embeddings = make([]float32, len(first)*b.Dim)
		mix.Rows.Operator().Apply(mix.Rows.Embeddings, b.Embeddings, b.Dim)
		metrix.Normalize(mix.Rows.Embeddings, mix.Rows.Embeddings, b.Dim)
	}
	gradient := func(mix metrix.Mix) []float64 {
		x, proxies := make([]float32, len(b.Embeddings)), make([]float32, len(b.Proxies))
		_, err := loss(t, f, 1).Evaluate(metrix.Gradient{Embeddings: x, Proxies: proxies}, b, mix, 0, metrix.NumAnchors(f, b))
		require.NoError(t, err)
		return append(widen(x), widen(proxies)...)
	}
	var change float64
	with := gradient(mix)
	for i, x := range gradient(metrix.Mix{}) {
		change = max(change, abs(with[i]-x))
	}
	return change > 1e-5
}
