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
		key := row[0]
		text := fmt.Sprintf("%s is %s instead of %s", key, row[2], row[1])
		switch role := recipe.RoleOf(key); {
		case key == "model.head" && canHold(r.Model.Head, initial.Model.Head):
		case key == "model.inner_blocks" && r.Model.InnerBlocks == "auto":
		case role == recipe.RoleEmbedding:
			d.Embedding = append(d.Embedding, text)
		case role == recipe.RoleTraining && !r.KeepsFeatures() && !initial.KeepsFeatures():
			d.Training = append(d.Training, text)
		}
	}
	return d
}

// canHold reports whether a head of the kind own can compute any head of the kind other with the same dimensions.
func canHold(own, other string) bool {
	return own == "residual" && (other == "linear" || other == "none") || own == "linear" && other == "residual"
}

// BeginRun is Begin for the network of a recipe. A square head keeps its function if it changes between linear and residual.
func BeginRun(r *recipe.Recipe, m recipe.Model, n *model.Network, params, buffers []float32, head string) (Loaded, error) {
	s, err := Begin(m, n, params, buffers, head)
	at := slices.IndexFunc(n.Params, func(p model.Param) bool { return p.Name == "embedding.weight" })
	if err != nil || s.Report.Kept || s.From.Manifest.Recipe == "" || at < 0 {
		return s, err
	}
	was, err := recipe.ParseStored("recipe of the checkpoint", []byte(s.From.Manifest.Recipe))
	weight := n.Params[at]
	if err != nil || weight.Shape[0] != weight.Shape[1] || (was.Model.Head == "residual") == (r.Model.Head == "residual") {
		return s, err
	}
	// A residual head computes x + Wx + b, so its W is that of the equal linear head minus the identity.
	identity := float32(1)
	if r.Model.Head == "residual" {
		identity = -1
	}
	matrices := [][]float32{weight.Slice(params)}
	for _, earlier := range s.Heads {
		matrices = append(matrices, earlier.Data)
	}
	for _, w := range matrices {
		for i := range weight.Shape[0] {
			w[i*weight.Shape[1]+i] += identity
		}
	}
	return s, nil
}
