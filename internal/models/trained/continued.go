package trained

import (
	"fmt"
	"slices"

	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/recipe"
)

// Difference is how the model of a recipe differs from the one that it starts from. Each entry reads "KEY is NEW instead of OLD".
type Difference struct {
	// Embedding has the keys that change the embeddings; if it is empty, the run begins with the embeddings of the initial model.
	Embedding []string
	// Training has the keys that only change how the model is trained. It is empty if either run trains on cached features.
	Training []string
}

// Compare returns how a recipe differs from that of its initial model.
func Compare(r, initial *recipe.Recipe) (d Difference) {
	for _, row := range recipe.Differences(initial, r) {
		key, oldValue, newValue := row[0], row[1], row[2]
		text := fmt.Sprintf("%s is %s instead of %s", key, newValue, oldValue)
		startsAsSameFunction := key == "model.head" && canHold(r.Model.Head, initial.Model.Head)
		isYetToBeSearched := key == "model.inner_blocks" && r.Model.InnerBlocks == "auto"
		if startsAsSameFunction || isYetToBeSearched {
			continue
		}
		switch role := recipe.RoleOf(key); {
		case role == recipe.RoleEmbedding:
			d.Embedding = append(d.Embedding, text)
		case role == recipe.RoleTraining && !r.KeepsFeatures() && !initial.KeepsFeatures():
			d.Training = append(d.Training, text)
		}
	}
	return d
}

// canHold reports whether a head of the kind newHead can compute any head of the kind oldHead with the same dimensions.
func canHold(newHead, oldHead string) bool {
	switch newHead {
	case "residual":
		return oldHead == "linear" || oldHead == "none"
	case "linear":
		return oldHead == "residual"
	}
	return false
}

// BeginRun loads the initial model that m names into params and buffers, as Begin does. n is the network of the recipe r, and head may
// name an earlier head of a head search. If the head has as many outputs as inputs and changes between linear and residual, its
// weights are converted so that it computes the same function.
func BeginRun(r *recipe.Recipe, m recipe.Model, n *model.Network, params, buffers []float32, head string) (Loaded, error) {
	loaded, err := Begin(m, n, params, buffers, head)
	if err != nil {
		return loaded, err
	}
	at := slices.IndexFunc(n.Params, func(p model.Param) bool { return p.Name == "embedding.weight" })
	// Report.Kept says that the network's head has kept its initial weights, instead of getting those of the model.
	hasLoadedHead := at >= 0 && !loaded.Report.Kept
	isFromRun := loaded.From.Manifest.Recipe != ""
	if !hasLoadedHead || !isFromRun {
		return loaded, nil
	}
	earlierRun, err := recipe.ParseStored("recipe of the checkpoint", []byte(loaded.From.Manifest.Recipe))
	if err != nil {
		return loaded, err
	}
	weight := n.Params[at]
	dim := weight.Shape[0]
	wasResidual, isResidual := earlierRun.Model.Head == "residual", r.Model.Head == "residual"
	if weight.Shape[1] != dim || wasResidual == isResidual {
		return loaded, nil
	}
	// A residual head computes x + Wx + b, so its W is that of the equal linear head minus the identity.
	diagonalChange := float32(1)
	if isResidual {
		diagonalChange = -1
	}
	matrices := [][]float32{weight.Slice(params)}
	for _, earlierHead := range loaded.Heads {
		matrices = append(matrices, earlierHead.Data)
	}
	for _, w := range matrices {
		for i := range dim {
			w[i*dim+i] += diagonalChange
		}
	}
	return loaded, nil
}
