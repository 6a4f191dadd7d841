package weights

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/model"
)

// Report says what Apply has loaded and what it has left out.
type Report struct {
	// Loaded is the number of tensors that were put into the network.
	Loaded int
	// Ignored are the tensors that the network has no use for, such as another classifier.
	Ignored []string
	// Kept says that the embedding layer keeps its random initialisation, because the file has no such layer, or has one with
	// another number of dimensions.
	Kept bool
}

// String summarises the report in one line.
func (r Report) String() string {
	text := fmt.Sprintf("%d tensors", r.Loaded)
	if r.Kept {
		text += "; the embedding layer is new"
	}
	if len(r.Ignored) > 0 {
		text += "; ignored " + abridged(r.Ignored)
	}
	return text
}

// Apply copies tensors into the flat blocks of a network by name: params for its parameters, and buffers for its running
// statistics. Every parameter and statistic must be present with its shape, except those of isOptional.
// The embedding layer may be missing as a whole, or have another number of dimensions; it then keeps its initial
// values. Tensors that the network lacks are ignored if they belong to none of its layers (torchvision's classifier "fc",
// metrix's "proxies") or only count batches; otherwise they mean that the file is of another architecture. A prefix that
// wrapper modules have put before the names ("module.backbone.") is detected and removed. On an error, which names some of
// the tensors that do not fit, nothing has been changed.
//
// With nil blocks it only compares names and shapes. Otherwise it returns an error if a block is shorter than the network needs.
func Apply(network *model.Network, params, buffers []float32, tensors []checkpoint.Tensor) (Report, error) {
	if network == nil {
		return Report{}, fmt.Errorf("weights: %w", errNoNetwork)
	}
	// The tensors first get metrix's names, by the kind of network. A network with tokens is a vision transformer, whose tensors may
	// also be joined or resized.
	switch {
	case network.Tokens:
		var err error
		tensors, err = adaptTransformer(network, tensors)
		if err != nil {
			return Report{}, err
		}
	case strings.HasPrefix(network.Name, "convnext"):
		tensors = renamed(tensors, convnextNames.Replace)
	default:
		tensors = renamed(tensors, resnetName)
	}
	prefix, err := wrapperPrefix(network, tensors)
	if err != nil {
		return Report{}, err
	}
	a := applier{byName: map[string]checkpoint.Tensor{}}
	for _, t := range tensors {
		if name, ok := strings.CutPrefix(t.Name, prefix); ok {
			a.byName[name] = t
		} else {
			a.ignore(t.Name)
		}
	}
	// This may drop the stored embedding layer, so it precedes the question whether the network keeps its own.
	a.matchInnerBlocks(network)
	a.report.Kept = a.keepsEmbedding(network)
	for _, p := range network.Params {
		// A stored embedding layer of another size is dropped, so that it does not count as extra.
		if a.report.Kept && layerOfName(p.Name) == embedding {
			delete(a.byName, p.Name)
			continue
		}
		a.takeTensor(p, params)
	}
	for _, b := range network.Buffers {
		a.takeTensor(b, buffers)
	}
	a.classifyLeftOvers(network)
	if err := a.mismatchError(network); err != nil {
		return Report{}, err
	}
	// Everything fits, so the blocks may now be written.
	if params != nil || buffers != nil {
		if err := checkBlocks(network, params, buffers); err != nil {
			return Report{}, fmt.Errorf("weights: %w", err)
		}
		for _, c := range a.copies {
			copy(c.param.Slice(c.block), c.data) // Slice is the parameter's range of the block.
		}
	}
	a.report.Loaded = len(a.copies)
	return a.report, nil
}

// renamed returns a copy of the list, with each name passed through rename. The data is shared.
func renamed(tensors []checkpoint.Tensor, rename func(string) string) []checkpoint.Tensor {
	out := slices.Clone(tensors)
	for i := range out {
		out[i].Name = rename(out[i].Name)
	}
	return out
}

// wrapperPrefix returns the prefix under which most of the network's parameters are found among the tensors. A training script
// that wraps the network in its own modules leaves a prefix such as "module.backbone.".
func wrapperPrefix(network *model.Network, tensors []checkpoint.Tensor) (string, error) {
	matchesByPrefix := map[string]int{}
	for _, t := range tensors {
		for _, p := range network.Params {
			if candidate, ok := strings.CutSuffix(t.Name, p.Name); ok && (candidate == "" || strings.HasSuffix(candidate, ".")) {
				matchesByPrefix[candidate]++
			}
		}
	}
	best, rival := "", ""
	// A prefix must match more parameters than no prefix does, and more than half of all: one stage of another network has some
	// matching names too. rival is a second prefix that matches as many as the best.
	bestMatches := max(matchesByPrefix[""], len(network.Params)/2)
	for _, prefix := range slices.Sorted(maps.Keys(matchesByPrefix)) {
		switch n := matchesByPrefix[prefix]; {
		case n > bestMatches:
			best, rival, bestMatches = prefix, "", n
		case n == bestMatches && best != "":
			rival = prefix
		}
	}
	if rival != "" {
		return "", fmt.Errorf("weights: they hold the model twice, as %s* and %s*: save the one that is meant by itself", best, rival)
	}
	return best, nil
}

// applier collects the tensors that fit the network, and the names of those that do not.
type applier struct {
	byName                    map[string]checkpoint.Tensor // the tensors that no parameter has taken yet
	copies                    []pendingCopy
	missing, misshapen, extra []string // names for the error; extra tensors belong to a layer of the network that has no place for them
	report                    Report
}

// pendingCopy is a tensor that will be copied into a block once all tensors are known to fit.
type pendingCopy struct {
	param       model.Param
	block, data []float32 // the destination, which is the whole block of parameters or buffers, and the tensor's values
}

// embedding is the name of the layer that gives a network its number of dimensions.
const embedding = "embedding"

// innerNorm begins the names of the norms that a transformer applies to its pooled inner blocks (model.Spec.InnerBlocks).
const innerNorm = "inner_norm"

// matchInnerBlocks adapts tensors that differ from the network in whether inner blocks are pooled, that is, whether the means
// of some inner blocks are appended to the features. The stored embedding layer then has the wrong inputs, and is ignored. The norms of
// the inner blocks are initialised from the final norm.
func (a *applier) matchInnerBlocks(network *model.Network) {
	if !a.differsInInnerBlocks(network) {
		return
	}
	for name := range a.byName {
		if layerOfName(name) == embedding || layerOfName(name) == "embedding_norm" {
			a.ignore(name)
			delete(a.byName, name)
		}
	}
	for _, p := range network.Params {
		if layerOfName(p.Name) != innerNorm {
			continue
		}
		// The weight or bias of an inner norm is that of the final norm, norm.weight or norm.bias.
		if final, found := a.byName["norm"+path.Ext(p.Name)]; found {
			a.byName[p.Name] = final
		}
	}
}

// differsInInnerBlocks reports whether the tensors pool inner blocks and the network does not, or the reverse. In a transformer,
// inner blocks show by their norms. In a ResNet they have no parameters, and show in the input size of the embedding layer.
func (a *applier) differsInInnerBlocks(network *model.Network) bool {
	if network.Tokens {
		_, inTensors := a.byName[innerNorm+".0.weight"]
		inNetwork := slices.ContainsFunc(network.Params, func(p model.Param) bool { return layerOfName(p.Name) == innerNorm })
		return inTensors != inNetwork
	}
	storedShape := a.byName[embedding+".weight"].Shape
	at := slices.IndexFunc(network.Params, func(p model.Param) bool { return p.Name == embedding+".weight" })
	if len(storedShape) != 2 || at < 0 {
		return false
	}
	storedInputs, networkInputs := storedShape[1], network.Params[at].Shape[1] // The weights are outputs x inputs.
	// The two inner stages have a half and a quarter of the last stage's channels, so with them there are 7/4 as many features.
	return 7*min(networkInputs, storedInputs) == 4*max(networkInputs, storedInputs)
}

// keepsEmbedding reports whether the embedding layer keeps its initial values: the tensors have no part of that layer, or have
// all of it with the same inputs but another number of dimensions.
func (a *applier) keepsEmbedding(network *model.Network) bool {
	hasLayer := false
	var storedDims []int // number of outputs of the stored weight and bias, as far as they exist
	for _, p := range network.Params {
		if layerOfName(p.Name) != embedding {
			continue
		}
		hasLayer = true
		t, ok := a.byName[p.Name]
		if !ok {
			continue
		}
		// Other inputs mean another architecture. The layer is then not kept, so the mismatch becomes an error.
		if len(t.Shape) != len(p.Shape) || !slices.Equal(t.Shape[1:], p.Shape[1:]) {
			return false
		}
		storedDims = append(storedDims, t.Shape[0])
	}
	if len(storedDims) == 0 {
		return hasLayer
	}
	hasWeightAndBias := len(storedDims) == 2 && storedDims[0] == storedDims[1]
	return hasWeightAndBias && storedDims[0] != network.Dim
}

// isOptional reports whether a parameter may be missing from the tensors. It then keeps its initial values. These parameters are those
// of LoRA adapters, the exponent of GeM pooling, and those of the embedding's norm.
func isOptional(name string) bool {
	return strings.Contains(name, ".lora_") || name == "pool.p" || layerOfName(name) == "embedding_norm"
}

// takeTensor queues the copy of the tensor for p into block, or records that the tensor is missing or has another shape.
// It removes the tensor from byName in any case.
func (a *applier) takeTensor(p model.Param, block []float32) {
	t, ok := a.byName[p.Name]
	delete(a.byName, p.Name)
	if !ok && isOptional(p.Name) {
		return
	}
	switch {
	case !ok:
		a.missing = append(a.missing, p.Name)
	case !slices.Equal(t.Shape, p.Shape) || len(t.Data) != p.Size:
		a.misshapen = append(a.misshapen, fmt.Sprintf("%s is %v instead of %v", p.Name, t.Shape, p.Shape))
	default:
		a.copies = append(a.copies, pendingCopy{p, block, t.Data})
	}
}

// classifyLeftOvers classifies the tensors that the network did not ask for: extra if they belong to one of its layers, otherwise ignored.
func (a *applier) classifyLeftOvers(network *model.Network) {
	layers := map[string]bool{}
	for _, p := range network.Params {
		layers[layerOfName(p.Name)] = true
	}
	for name := range a.byName {
		if layers[layerOfName(name)] && !isBatchCounter(name) {
			a.extra = append(a.extra, name)
		} else {
			a.ignore(name)
		}
	}
	slices.Sort(a.extra)
	slices.Sort(a.report.Ignored)
}

// ignore notes a tensor that the network has no use for.
func (a *applier) ignore(name string) {
	if !isBatchCounter(name) {
		a.report.Ignored = append(a.report.Ignored, name)
	}
}

// isBatchCounter reports whether a tensor is a batch norm's count of batches.
func isBatchCounter(name string) bool { return strings.HasSuffix(name, ".num_batches_tracked") }

// layerOfName returns the first part of a name: "layer3" of "layer3.0.conv1.weight".
func layerOfName(name string) string {
	first, _, _ := strings.Cut(name, ".")
	return first
}

// mismatchError returns an error with the first names of the tensors that do not fit, or nil if all fit.
func (a *applier) mismatchError(network *model.Network) error {
	var faults []string
	if len(a.missing) > 0 {
		faults = append(faults, "missing: "+abridged(a.missing))
	}
	if len(a.misshapen) > 0 {
		faults = append(faults, "of another shape: "+abridged(a.misshapen))
	}
	if len(a.extra) > 0 {
		faults = append(faults, "not in the model: "+abridged(a.extra))
	}
	if len(faults) == 0 {
		return nil
	}
	hint := "check model.arch, model.width and model.dim"
	if slices.ContainsFunc(a.extra, func(n string) bool { return strings.HasSuffix(n, ".running_mean") }) && network.NumBuffers() == 0 {
		hint = "the weights are of a model with batch norm: set model.norm to batch"
	}
	return fmt.Errorf("weights: they do not fit the model %s (%s): %s", network.Name, hint, strings.Join(faults, "; "))
}

// abridged lists the first few names.
func abridged(names []string) string {
	const most = 4
	if len(names) <= most {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
}
