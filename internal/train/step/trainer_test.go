package step

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/optim"
)

func TestInitialProxiesDependOnEachOfTheirKeys(t *testing.T) {
	proxies := map[int][]float32{}
	for seed := range 3 {
		proxies[seed] = open(t, testConfig(t, metrix.LevelNone, func(c *Config) {
			c.Seed = uint64(seed)
			c.Loss, _ = metrix.NewForm("proxy_anchor", nil)
		})).proxies()
	}
	testenv.DependsOnEachKey(t, "seed class", func(k map[string]int) any { return proxies[k["seed"]][6*k["class"]:][:6] })
}

func TestEveryParameterHasItsRateAndDecayInAsFewGroupsAsPossible(t *testing.T) {
	rate := func(p model.Param) float64 { return 1 + float64(strings.Count(p.Name, "3.bias")) }
	for _, decay := range []float64{0, 0.1} {
		tr := open(t, testConfig(t, metrix.LevelNone, withLoss(t, "arcface"), func(c *Config) {
			c.Rate = rate
			c.Decay = decay
			c.ProxyRate = 7
		}))
		groups := tr.groups()
		require.True(t, slices.ContainsFunc(groups, func(g optim.Group) bool { return g.LRScale == 2 }))
		for _, p := range tr.cfg.Network.Params {
			g := groups[slices.IndexFunc(groups, func(g optim.Group) bool { return g.Lo <= p.Offset && p.Offset+p.Size <= g.Hi })]
			require.Equal(t, rate(p), g.LRScale, p.Name)
			require.Equal(t, p.Decay && decay > 0, g.WeightDecay == 0.1, p.Name)
		}
		proxies := tr.blocks.Proxies
		require.Equal(t, optim.Group{Lo: proxies.Lo, Hi: proxies.Hi, LRScale: 7, WeightDecay: decay}, groups[len(groups)-1])
		if decay == 0 {
			require.Len(t, groups, 5, "the trunk before, at and after the faster bias, the head, and the proxies")
		}
	}
}
