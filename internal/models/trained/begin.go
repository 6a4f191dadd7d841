package trained

import (
	"errors"
	"fmt"
	"slices"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/models/hub"
	"github.com/metrixml/metrix/internal/models/weights"
	"github.com/metrixml/metrix/internal/numeric/bulk"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/recipe"
)

// ErrPretrained says that no worker can use the weights that a recipe names.
var ErrPretrained = errors.New("model.pretrained cannot be used")

// LoadPretrained fills the parameters and statistics of a network from the model that model.pretrained names: a pretrained
// model (package pretrained), or a folder that rundir.FindCheckpoint accepts. Its error is an ErrPretrained, unless a server
// does not deliver the weights: other workers may have them, and this worker may get them later.
func LoadPretrained(m recipe.Model, n *model.Network, params, buffers []float32) (weights.Report, error) {
	start, err := Begin(m, n, params, buffers, "")
	return start.Report, err
}

// Loaded is the outcome of loading a model's weights into a network.
type Loaded struct {
	// From is the source of the weights. It has no Recipe, since a recipe may use weights whose own configuration metrix refuses.
	From    Network
	Report  weights.Report
	Heads   []checkpoint.Tensor // the earlier heads of a head search, such as split.HeadBeforeRefit
	proxies []float32           // the trained proxies of the checkpoint's loss, or nil

	unmerged []checkpoint.Tensor // the unmerged tensors of an export with LoRA
}

// ProxiesName is the tensor of a checkpoint that has the proxies.
const ProxiesName = "proxies"

// Proxies returns the proxies of the earlier run if a run of r on these classes can continue with them, and notes that in the
// report. Otherwise it returns nil. size is the number of values that the new run's proxies have.
func (s *Loaded) Proxies(r *recipe.Recipe, classes *dataset.Split, size int) []float32 {
	sameClasses := s.From.Manifest.Extra[checkpoint.TrainedOn] == classes.ClassDigest()
	newEmbeddingLayer := s.Report.Kept
	if size == 0 || len(s.proxies) != size || newEmbeddingLayer || !sameClasses {
		return nil
	}
	// A head search neither trains proxies nor uses them.
	earlierRun, err := recipe.ParseStored("recipe of the checkpoint", []byte(s.From.Manifest.Recipe))
	if err != nil || r.Searches() || earlierRun.Searches() || earlierRun.Loss.Form != r.Loss.Form {
		return nil
	}
	// Proxies that start as class means are still zero in step 0.
	hasValues := slices.ContainsFunc(s.proxies, func(x float32) bool { return x != 0 })
	// A final whitening changes the head, and new class means then fit it better than the old proxies.
	_, whitensLast := earlierRun.Whitening()
	prefersClassMeans := whitensLast && r.Loss.ProxyInit == "class_means"
	if !hasValues || prefersClassMeans {
		return nil
	}
	// weights.Apply has reported the proxies as ignored, since they are no part of the network.
	s.Report.Loaded++
	s.Report.Ignored = slices.DeleteFunc(s.Report.Ignored, func(name string) bool { return name == ProxiesName })
	return s.proxies
}

// Begin is like LoadPretrained, and returns more of what was loaded. If head names an earlier head that the checkpoint has,
// that head replaces the final one.
func Begin(m recipe.Model, n *model.Network, params, buffers []float32, head string) (s Loaded, err error) {
	path := m.Pretrained
	from, tensors, err := loadInitial(m)
	// A server that does not deliver is no ErrPretrained, since another worker or a later attempt may succeed.
	if errors.Is(err, hub.ErrAway) || errors.Is(err, bucket.ErrAway) || errors.Is(err, bucket.ErrRefused) {
		return s, fmt.Errorf("model.pretrained: %w", err)
	}
	if err != nil {
		return s, fmt.Errorf("%w: %w; 'metrix help docs/guides/models.md' says what it can be", ErrPretrained, err)
	}
	s.From = *from
	// These two calls move tensors that are no part of the network into s: the unmerged ones of LoRA, and the earlier heads.
	stored := s.withHead(s.withoutUnmerged(tensors), head)
	if at := indexOfTensor(stored, ProxiesName); at >= 0 {
		s.proxies = stored[at].Data
	}
	positions, err := nonSquarePositions(from.Manifest, stored, n)
	if err != nil {
		return s, fmt.Errorf("%w: %s: %w", ErrPretrained, path, err)
	}
	if m.Positions == "plain" {
		stored = weights.PlainPositions(n, stored)
	}
	s.Report, err = weights.Apply(n, params, buffers, stored)
	if err != nil {
		return s, fmt.Errorf("%w: %s: %w", ErrPretrained, path, err)
	}
	// Position embeddings of a grid that is not square replace what Apply has made of them. If positions is nil, nothing is copied.
	if i := slices.IndexFunc(n.Params, func(p model.Param) bool { return p.Name == positionsName }); i >= 0 {
		copy(n.Params[i].Slice(params), positions)
	}
	return s, nil
}

// withHead moves the earlier heads from stored to s.Heads, and replaces the final head by the earlier head called name. A
// checkpoint without split.HeadBeforeValidation supplies split.HeadBeforeRefit in its place.
func (s *Loaded) withHead(stored []checkpoint.Tensor, name string) []checkpoint.Tensor {
	var head []float32
	// The order matters. If name is HeadBeforeValidation, it first gets HeadBeforeRefit, and then its own head if that is stored.
	for _, earlier := range []string{split.HeadBeforeRefit, split.HeadBeforeValidation} {
		at := indexOfTensor(stored, earlier)
		if at < 0 {
			continue
		}
		if name == earlier || name == split.HeadBeforeValidation {
			head = stored[at].Data
		}
		s.Heads = append(s.Heads, stored[at])
		stored = slices.Concat(stored[:at], stored[at+1:])
	}
	// An earlier head is one tensor: the weights, and then the bias. If none was chosen, head is empty and nothing is replaced.
	for i, t := range stored {
		if len(t.Data) > len(head) {
			continue
		}
		switch t.Name {
		case "embedding.weight":
			stored[i].Data = head[:len(t.Data)]
		case "embedding.bias":
			stored[i].Data = head[len(head)-len(t.Data):]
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
// weights knows only the number of positions, and would assume a square grid.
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

// FillTensors copies stored tensors into the views of the same name. Every view must be there with its shape.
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

// loadWithHead is like LoadNetwork. If head names an earlier head, that head replaces the final one.
func loadWithHead(path, head string, n *model.Network, params, buffers []float32) error {
	_, files, err := checkpoint.Load(path)
	if err != nil {
		return err
	}
	stored := new(Loaded).withHead(files[rundir.ModelFile], head) // The earlier heads that the Loaded collects are not needed.
	if err := FillTensors(weights.Tensors(n, params, buffers), stored); err != nil {
		return fmt.Errorf("checkpoint %s: %w", path, err)
	}
	return nil
}
