package trained

import (
	"encoding/json"
	"maps"
	"slices"

	"github.com/metrixml/metrix/internal/models/pretrained"
	"github.com/metrixml/metrix/internal/models/weights"
	"github.com/metrixml/metrix/recipe"
)

// StateDict returns the model as an exported safetensors file has it. m is what Exported has returned. The embedding layer
// includes the identity of a residual head, and a model without a head gets the identity as its embedding layer. The notes say
// if that layer is not the whole head.
func (n *Network) StateDict(m weights.Model) (_ weights.Model, notes []string, err error) {
	description := n.Description(m)
	settings := n.Recipe.Model
	dim := m.Network.Dim
	switch {
	case settings.Head == "none":
		linear := *n.Recipe
		linear.Model.Head = "linear"
		linear.Model.LoRA = 0
		m.Network, err = linear.NewNetwork()
		if err != nil {
			return m, nil, err
		}
		m.Params = slices.Concat(m.Params, make([]float32, dim*dim+dim)) // The embedding layer's parameters come last.
		for i := range dim {
			embeddingWeight(m)[i*dim+i] = 1
		}
		description.NoteAddedHead()
	case settings.Head == "residual" && len(embeddingWeight(m)) == dim*dim: // A residual head with fewer outputs is a linear layer already.
		m.Params = slices.Clone(m.Params)
		description.FoldIdentity(embeddingWeight(m), dim)
	}
	text, err := json.Marshal(description)
	if err != nil {
		return m, nil, err
	}
	head, obstacle := headOfStateDict(settings)
	m.Metadata = maps.Clone(m.Metadata)
	maps.Copy(m.Metadata, map[string]string{pretrained.ExportKey: string(text), "arch": settings.Arch, "norm": settings.Norm, "pool": settings.Pool, "head": head})
	if obstacle != "" {
		notes = []string{"The head is not a linear map of the backbone's pooled features: " + obstacle + ". " +
			"metrix reads this file back. For other programs, export the model to ONNX with --format onnx and another --out."}
	}
	return m, notes, nil
}

// embeddingWeight is the matrix of a model that ends in an embedding layer, as a view of its parameters.
func embeddingWeight(m weights.Model) []float32 {
	weight := m.Network.Params[len(m.Network.Params)-2] // The bias is the last parameter.
	return weight.Slice(m.Params)
}

// headOfStateDict names the head in a file's metadata. Unless that is "linear", it also says why the embedding layer is not enough.
func headOfStateDict(m recipe.Model) (head, obstacle string) {
	switch {
	case m.InnerBlocks == "yes":
		return "inner_blocks", "it also takes the means of inner blocks"
	case slices.Contains([]string{"linear", "residual", "none"}, m.Head):
		return "linear", ""
	}
	return m.Head, "model.head " + m.Head + " has a layer norm"
}
