package trained

import (
	"errors"
	"fmt"
	"slices"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/models/pretrained"
	"github.com/metrixml/metrix/internal/models/weights"
	"github.com/metrixml/metrix/internal/numeric/bulk"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/recipe"
)

// This file loads stored weights into a network. A model.Network has only the architecture, so the caller supplies two flat blocks
// that are filled in place: params for the parameters, and buffers for the statistics of batch norm. Begin loads
// the initial model of a run, and adapts it to the network. LoadNetwork needs a checkpoint of exactly that network.

// ErrPretrained says that no worker can use the weights that a recipe names.
var ErrPretrained = errors.New("model.pretrained cannot be used")

// Loaded is the outcome of loading a model's weights into a network.
type Loaded struct {
	// From is the source of the weights. It has no Recipe, since a recipe may use weights whose own configuration metrix refuses.
	From    Network
	Report  weights.Report      // which tensors were loaded, and which were ignored
	Heads   []checkpoint.Tensor // the earlier heads of a head search, such as split.HeadBeforeRefit
	proxies []float32           // the trained proxies of the checkpoint's loss, or nil

	unmerged []checkpoint.Tensor // the tensors that an export with LoRA keeps from before its adapters were merged into the weights
}

// ProxiesName is the tensor of a checkpoint that has the proxies.
const ProxiesName = "proxies"

// Proxies returns the proxies of the earlier run if a run of r on trainSplit can continue with them, and notes that in the
// report. Otherwise it returns nil. size is the number of values that the new run's proxies have.
func (loaded *Loaded) Proxies(r *recipe.Recipe, trainSplit *dataset.Split, size int) []float32 {
	// The checkpoint records a hash of the classes that it was trained on.
	sameClasses := loaded.From.Manifest.Extra[checkpoint.TrainedOn] == trainSplit.ClassDigest()
	newEmbeddingLayer := loaded.Report.Kept // Kept means that the layer was not loaded, and has kept its random initialisation.
	if size == 0 || len(loaded.proxies) != size || newEmbeddingLayer || !sameClasses {
		return nil
	}
	// A head search neither trains proxies nor uses them. Proxies also suit only the loss (its Form) that has trained them.
	earlierRun, err := recipe.ParseStored("recipe of the checkpoint", []byte(loaded.From.Manifest.Recipe))
	if err != nil || r.Searches() || earlierRun.Searches() || earlierRun.Loss.Form != r.Loss.Form {
		return nil
	}
	// Proxies that start as class means are still zero in step 0.
	hasValues := slices.ContainsFunc(loaded.proxies, func(x float32) bool { return x != 0 })
	// A final whitening changes the head, and new class means then fit it better than the old proxies.
	_, whitensLast := earlierRun.Whitening()
	prefersClassMeans := whitensLast && r.Loss.ProxyInit == "class_means"
	if !hasValues || prefersClassMeans {
		return nil
	}
	// weights.Apply has reported the proxies as ignored, since they are no part of the network.
	loaded.Report.Loaded++
	loaded.Report.Ignored = slices.DeleteFunc(loaded.Report.Ignored, func(name string) bool { return name == ProxiesName })
	return loaded.proxies
}

// Begin fills the parameters and statistics of a network from the model that model.pretrained names: a pretrained
// model (package pretrained), or a folder that rundir.FindCheckpoint accepts. It returns that source, its proxies and its earlier heads.
// headName is empty for the final head. If it names an earlier head that the checkpoint has, that head replaces the final one.
//
// The error is an ErrPretrained, unless a server does not deliver the weights: other workers may have them, and this worker may get
// them later.
func Begin(m recipe.Model, n *model.Network, params, buffers []float32, headName string) (Loaded, error) {
	return begin(m, nil, n, params, buffers, headName)
}

// begin is Begin for a model that may have been found already; see loadInitial.
func begin(m recipe.Model, found *pretrained.Network, n *model.Network, params, buffers []float32, headName string) (loaded Loaded, err error) {
	path := m.Pretrained
	from, tensors, err := loadInitial(m, found, headName)
	if IsUndelivered(err) { // That is no ErrPretrained, since another worker or a later attempt may succeed.
		return loaded, fmt.Errorf("model.pretrained: %w", err)
	}
	if err != nil {
		return loaded, fmt.Errorf("%w: %w; 'metrix help docs/guides/models.md' says what it can be", ErrPretrained, err)
	}
	loaded.From = *from
	// These two calls move tensors that are no part of the network into loaded: the unmerged ones of LoRA, and the earlier heads.
	stored := loaded.takeEarlierHeads(loaded.withoutUnmerged(tensors), headName)
	if at := indexOfTensor(stored, ProxiesName); at >= 0 {
		loaded.proxies = stored[at].Data
	}
	nonSquare, err := nonSquarePositions(from.Manifest, stored, n)
	if err != nil {
		return loaded, fmt.Errorf("%w: %s: %w", ErrPretrained, path, err)
	}
	// Apply would resize a transformer's position embeddings as timm does. With "plain", they are first resized as in Hugging Face's
	// Dinov2Model.
	if m.Positions == "plain" {
		stored = weights.PlainPositions(n, stored)
	}
	loaded.Report, err = weights.Apply(n, params, buffers, stored)
	if err != nil {
		return loaded, fmt.Errorf("%w: %s: %w", ErrPretrained, path, err)
	}
	// Position embeddings of a grid that is not square replace what Apply has made of them. If nonSquare is nil, nothing is copied.
	if i := slices.IndexFunc(n.Params, func(p model.Param) bool { return p.Name == positionsName }); i >= 0 {
		copy(n.Params[i].Slice(params), nonSquare)
	}
	return loaded, nil
}

// takeEarlierHeads moves the earlier heads from stored to loaded.Heads, and returns the other tensors. Among these, it replaces the
// final head, which is the layer "embedding", by the earlier head called name, if there is one.
//
// split.HeadBeforeRefit has not seen the test images, and split.HeadBeforeValidation has not seen the validation images either.
// A checkpoint without the second supplies the first in its place.
func (loaded *Loaded) takeEarlierHeads(stored []checkpoint.Tensor, name string) []checkpoint.Tensor {
	if name == split.ModelBeforeRefit {
		name = split.HeadBeforeRefit
	}
	var chosenHead []float32
	// The order matters. If name is HeadBeforeValidation, it first gets HeadBeforeRefit, and then its own head if that is stored.
	for _, earlier := range []string{split.HeadBeforeRefit, split.HeadBeforeValidation} {
		at := indexOfTensor(stored, earlier)
		if at < 0 {
			continue
		}
		if name == earlier || name == split.HeadBeforeValidation {
			chosenHead = stored[at].Data
		}
		loaded.Heads = append(loaded.Heads, stored[at])
		stored = slices.Concat(stored[:at], stored[at+1:])
	}
	// An earlier head is one tensor: the weights, and then the bias. If none was chosen, chosenHead is empty, so the test of the
	// lengths skips every tensor.
	for i, t := range stored {
		if len(t.Data) > len(chosenHead) {
			continue
		}
		switch t.Name {
		case "embedding.weight":
			stored[i].Data = chosenHead[:len(t.Data)]
		case "embedding.bias":
			stored[i].Data = chosenHead[len(chosenHead)-len(t.Data):]
		}
	}
	return stored
}

// indexOfTensor returns the index of the tensor with a name, or -1.
func indexOfTensor(tensors []checkpoint.Tensor, name string) int {
	return slices.IndexFunc(tensors, func(t checkpoint.Tensor) bool { return t.Name == name })
}

// positionsName is the tensor of a vision transformer that has the position embeddings.
const positionsName = "pos_embed"

// nonSquarePositions returns the position embeddings of a checkpoint whose images were not square, and otherwise nil. Package
// weights knows only the number of positions, and would assume a square grid. Such embeddings cannot be resized, so it is an error
// if the input of n has another size. A model without a recipe, such as a pretrained one, counts as square.
func nonSquarePositions(m checkpoint.Manifest, stored []checkpoint.Tensor, n *model.Network) ([]float32, error) {
	at := indexOfTensor(stored, positionsName)
	if at < 0 || m.Recipe == "" {
		return nil, nil
	}
	r, err := recipe.ParseStored("recipe of the checkpoint", []byte(m.Recipe))
	if err != nil {
		return nil, err
	}
	switch size := r.Data.Transform().Bounds(); {
	case size.X == size.Y:
		return nil, nil
	case size.X != n.Input.W || size.Y != n.Input.H:
		return nil, fmt.Errorf("its position embeddings are not square and cannot be resized: set data.size to %d and data.width to %d", size.Y, size.X)
	}
	return stored[at].Data, nil
}

// FillTensors copies stored tensors into the views of the same name. A view is a tensor whose Data is a slice of the caller's memory.
// Each view needs a stored tensor with as many values; further stored tensors are ignored.
func FillTensors(views, stored []checkpoint.Tensor) error {
	byName := map[string]checkpoint.Tensor{}
	for _, s := range stored {
		byName[s.Name] = s
	}
	for _, v := range views {
		s, ok := byName[v.Name]
		if !ok {
			return fmt.Errorf("tensor %q is missing", v.Name)
		}
		if len(s.Data) != len(v.Data) {
			return fmt.Errorf("tensor %q has shape %v, the recipe's model needs %v", v.Name, s.Shape, v.Shape)
		}
		bulk.Copy(v.Data, s.Data)
	}
	return nil
}

// LoadNetwork fills the parameters and statistics of a network from a checkpoint folder.
func LoadNetwork(path string, n *model.Network, params, buffers []float32) error {
	return loadWithHead(path, "", n, params, buffers)
}

// loadWithHead is like LoadNetwork. If headName names an earlier head, that head replaces the final one.
func loadWithHead(path, headName string, n *model.Network, params, buffers []float32) error {
	_, files, err := checkpoint.Load(path)
	if err != nil {
		return err
	}
	stored := new(Loaded).takeEarlierHeads(tensorsFor(files, headName), headName) // The earlier heads that the Loaded collects are not needed.
	if err := FillTensors(weights.Tensors(n, params, buffers), stored); err != nil {
		return fmt.Errorf("checkpoint %s: %w", path, err)
	}
	return nil
}
