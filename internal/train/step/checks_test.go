package step

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/metrix"
)

// Each limit has a value just inside and one just outside. An empty refusal stands for none.
func TestTheLimitsOfAConfig(t *testing.T) {
	proxies := withLoss(t, "arcface")
	for i, test := range []struct {
		edit    func(*Config)
		refusal string
	}{
		{func(c *Config) { c.Network = nil }, "needs a Network"},
		{func(c *Config) { c.Engine = nil }, "an Engine"},
		{func(c *Config) { c.Threads = 0 }, ""},
		{func(c *Config) { c.Threads = -1 }, "Threads is -1"},
		{func(c *Config) { c.Rows, c.Shards = 1, 1 }, ""},
		{func(c *Config) { c.Rows = 0 }, "a batch of 0 rows"},
		{func(c *Config) { c.Shards = 0 }, "into 0 equal shards"},
		{func(c *Config) { c.Shards = 5 }, "into 5 equal shards"},
		{func(c *Config) { c.Classes = 1 }, ""},
		{func(c *Config) { c.Classes = 0 }, "Classes is 0"},
		{func(c *Config) { c.Memory.Size = -1 }, "the memory has -1 rows"},
		{func(c *Config) { c.Schedule.Name = "linear" }, `"linear" is unknown`},
		{func(c *Config) { c.ClipValue, c.ClipNorm = math.Inf(1), math.Inf(1) }, ""},
		{func(c *Config) { c.ClipNorm = math.NaN() }, "ClipNorm is NaN"},
		{func(c *Config) { c.Decay = math.Inf(1) }, "Decay is +Inf"},
		{func(c *Config) { c.Decay = math.Inf(-1) }, "Decay is -Inf"},
		{func(c *Config) { c.Terms = []Term{{Weight: math.NaN()}} }, "Terms.Weight is NaN"},
		{func(c *Config) { c.Semi = &Semi{Weight: math.NaN()} }, "Semi.Weight is NaN"},
	} {
		c := testConfig(t, metrix.LevelNone, proxies, test.edit)
		if test.refusal == "" {
			require.NoError(t, c.check(), "case %d", i)
		} else {
			require.ErrorContains(t, c.check(), test.refusal, "case %d", i)
		}
	}
}
