package gorgonia

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
	gg "gorgonia.org/gorgonia"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/enginetest"
	"github.com/metrixml/metrix/internal/engine/gorgonia"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
)

// lastGraph is the graph that the builder of the layer "square" was given last.
var lastGraph Graph

func TestMain(m *testing.M) {
	Register("square", func(g Graph) (*gg.Node, error) {
		lastGraph = g
		return gg.Square(g.X)
	})
	os.Exit(testenv.Run(m))
}

func TestABuilderLearnsTheModeOfItsGraph(t *testing.T) {
	row := model.Shape{C: 2, H: 1, W: 1}
	head := []model.Layer{&model.Linear{Name: "embedding", In: 2, Out: 2}, &model.External{Name: "square", Out: row}, &model.L2Norm{}}
	m, err := model.Assemble("custom", row, nil, head)
	require.NoError(t, err)
	replica := enginetest.NewTrainer(t, gorgonia.New(), m, 4, 1, metrix.Mix{}).Replica
	require.NoError(t, replica.Begin(1))
	for mode, want := range map[engine.Mode]string{engine.Train: "train", engine.Frozen: "frozen", engine.Eval: "eval"} {
		tape, err := replica.Forward(engine.Input{Floats: []float32{1, 2}}, 1, engine.Forward{Stages: engine.HeadOnly, Mode: mode})
		require.NoError(t, err)
		tape.Release()
		require.Equal(t, want, lastGraph.Mode)
		require.True(t, lastGraph.Has(lastGraph.X.ID()), "the input belongs to the graph")
	}
}
