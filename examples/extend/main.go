// Extend is the metrix command with each kind of extension: two losses, a sampler, two architectures (one made of metrix's
// layers, one a Gorgonia graph), an optimizer and the layout of a data set. Recipes name them like the
// built-in ones; recipe.yaml does. docs/guides/extending.md explains it.
package main

import (
	"os"

	"github.com/metrixml/metrix/app"
	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/engine/gorgonia"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/optim"
	"github.com/metrixml/metrix/sampler"
)

func main() {
	metrix.Register(circle())
	metrix.Register(weightedCircle())
	sampler.Register(byDataset(map[string]int{"campus": 3}))
	model.Register(plain())
	model.Register(perceptron())
	gorgonia.Register("mlp", mlp)
	optim.Register(lion())
	dataset.Register(table())
	os.Exit(app.Main())
}
