// Package gorgonia lets a program add layers whose forward pass is a Gorgonia graph. The engine gorgonia computes them.
// README.md lists the operations to avoid.
package gorgonia

import (
	gg "gorgonia.org/gorgonia"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/gorgonia"
)

// Graph is the graph to which a Builder adds its layer.
type Graph struct {
	*gg.ExprGraph
	// X holds n rows of the layer's input, n x C x H x W.
	X *gg.Node
	// Params holds the declared parameters by their declared names.
	Params map[string]*gg.Node
	// Mode is "train" in a training step, "frozen" in a training step whose batch norms use their running statistics, and "eval" where
	// no backward pass follows.
	Mode string
}

// Builder adds a layer to a graph and returns its output: n rows, row-major, of the size that the layer declares as its Out.
// It is called once for each number of rows and each mode, and must build the same computation each time.
// Gorgonia differentiates that computation, and every declared parameter must take part in it.
type Builder func(g Graph) (*gg.Node, error)

// Register adds the computation of the model.External layers of a name to every engine that is opened afterwards.
// Call it at the start of main. It panics if the name is taken.
func Register(name string, build Builder) {
	modes := [...]string{engine.Train: "train", engine.Frozen: "frozen", engine.Eval: "eval"}
	gorgonia.Register(name, func(x *gg.Node, params map[string]*gg.Node, mode engine.Mode) (*gg.Node, error) {
		return build(Graph{ExprGraph: x.Graph(), X: x, Params: params, Mode: modes[mode]})
	})
}
