package step

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
)

// frozen trains what lies behind the convolutions named so.
func frozen(names ...string) func(c *Config) {
	return func(c *Config) {
		c.Network, _ = model.Build(model.Spec{Arch: "conv4", Side: testSide, Dim: 6, Width: 8, Norm: "batch"})
		c.Rate = func(p model.Param) float64 {
			if slices.ContainsFunc(names, func(n string) bool { return strings.Contains(p.Name, n) }) {
				return 0
			}
			return 1
		}
	}
}

// counting notes through which stages replicas go.
type counting struct {
	engine.Engine
	forward, backward map[engine.Stages]int
}

func (c counting) Open(cfg engine.Config) (engine.Replica, error) {
	r, err := c.Engine.Open(cfg)
	return counted{r, c}, err
}

type counted struct {
	engine.Replica
	in counting
}

func (r counted) Forward(x engine.Input, n int, opt engine.Forward) (engine.Tape, error) {
	r.in.forward[opt.Stages]++
	return r.Replica.Forward(x, n, opt)
}

func (r counted) Backward(t engine.Tape, dOut []float32, opt engine.Backward) ([]float32, error) {
	r.in.backward[opt.Stages]++
	return r.Replica.Backward(t, dOut, opt)
}

// A backbone that is not trained goes forward once and never backward, with and without the gradient cache. Its weights and
// statistics keep their bits.
func TestABackboneThatIsNotTrained(t *testing.T) {
	for name, edit := range map[string]func(c *Config){
		"frozen":           frozen("1", "2", "3", "4"),
		"head-only epochs": func(c *Config) { frozen()(c); c.Schedule.HeadOnlyEpochs = 1 },
	} {
		for _, level := range []string{metrix.LevelNone, metrix.LevelEmbed, metrix.LevelFeature} {
			for _, cached := range []bool{false, true} {
				t.Run(fmt.Sprint(name, " ", level, " ", cached), func(t *testing.T) {
					c := testConfig(t, level, edit)
					seen := counting{c.Engine, map[engine.Stages]int{}, map[engine.Stages]int{}}
					c.Engine, c.GradientCache, c.Scratch = seen, cached, t.TempDir()
					tr, place := open(t, c), places(t, testShards)[0]
					backbone := slices.Clone(tr.blocks.Backbone.Of(tr.blocks.Weights))
					rest, buffers := slices.Clone(tr.blocks.Weights[len(backbone):]), slices.Clone(tr.blocks.Buffers)
					for i := range 2 {
						_, err := tr.Step(t.Context(), place, batch(place, 0))
						require.NoError(t, err)
						require.Equal(t, (i+1)*testShards, seen.forward[engine.Both])
					}
					require.Zero(t, seen.backward[engine.Both]+seen.backward[engine.BackboneOnly])
					require.Equal(t, backbone, tr.blocks.Backbone.Of(tr.blocks.Weights))
					require.NotEqual(t, rest, tr.blocks.Weights[len(backbone):])
					require.Equal(t, buffers, tr.blocks.Buffers)
				})
			}
		}
	}
}
