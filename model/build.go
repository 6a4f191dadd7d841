package model

import (
	"cmp"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/message/errprefix"
	"github.com/metrixml/metrix/internal/registry"
)

// This file turns a Spec into a Network. The architecture gives the layers up to the pooling. Spec.headLayers adds the pooling, the
// embedding and the L2 norm. Build then divides all these layers into the backbone and the head, at Spec.Cut.

// Architecture is a kind of network that recipes can name.
type Architecture struct {
	// Name is what a recipe calls it.
	Name string
	// Least is the smallest image side in pixels that the architecture accepts.
	Least int
	// Patch is the side in pixels of the patches that a vision transformer turns into tokens; 0 for other networks. Image sides
	// must be multiples of it. The backbone of a vision transformer ends in tokens, laid out as by a Tokens layer with
	// Spec.Registers.
	Patch int
	// Norm and Width are the defaults of Spec.Norm and Spec.Width; "batch" and 64 if left out.
	Norm  string
	Width int
	// Layers returns the layers from the image to the pooling, and the output channels of the last layer. The result must
	// depend only on s, whose fields are all set and valid.
	Layers func(s Spec) (backbone []Layer, channels int)
	// Pool returns the architecture's published pooling: the layers that make a vector of the last layer's features, which have the
	// given channels. If Pool is nil, a vision transformer takes its class token, and other networks average plus maximum pooling.
	Pool func(s Spec, channels int) []Layer
}

// registered has the architectures that Register has added. knownArchitectures returns them together with the built-in ones.
var registered registry.List[Architecture]

// Register adds an architecture that recipes can name. Call it at the start of main. It panics
// if the name is taken.
func Register(a Architecture) {
	a.Norm, a.Width = cmp.Or(a.Norm, "batch"), cmp.Or(a.Width, 64)
	registered.Add("architecture", a.Name, Architectures(), a) // Architectures gives the names that are taken.
}

// Architectures lists the names that Spec.Arch can have.
func Architectures() []string {
	var names []string
	for _, a := range knownArchitectures() {
		names = append(names, a.Name)
	}
	return names
}

// Find returns the architecture of a name.
func Find(name string) (a Architecture, ok bool) {
	all := knownArchitectures()
	i := slices.IndexFunc(all, func(a Architecture) bool { return a.Name == name })
	if i < 0 {
		return a, false
	}
	return all[i], true
}

// Spec says which network to build. The zero values of Norm and Width mean the architecture's own.
type Spec struct {
	// Arch is one of Architectures.
	Arch string
	// Side is the height and width of an image in pixels, from Architecture.Least to 1024.
	Side int
	// ImageWidth, if not 0, is the width of an image, within the same bounds; Side is then its height.
	ImageWidth int
	// Dim is the length of an embedding, 1 to 8192.
	Dim int
	// Norm is "group" or "batch"; vision transformers have "layer".
	Norm string
	// Width is the number of channels of the first stage, or of a token, a multiple of 8 up to 1024.
	Width int
	// Registers is the number of tokens of a vision transformer that are neither its class token nor patches.
	Registers int
	// LoRA is the rank of the low-rank adapters of each attention layer's weights (Hu et al. 2021); 0 for none.
	LoRA int
	// DropPath is the probability with which a row skips a branch of the last block of a vision transformer or ConvNeXt
	// (stochastic depth), from 0 to below 1. The probability grows linearly from 0 for the first block.
	DropPath float64
	// Pool chooses the pooling. The default, or "class", is the architecture's published pooling: what Architecture.Pool makes, or
	// else the class token of a vision transformer, and average plus maximum of the feature map for other networks.
	// "mean" is the mean of the patches or of the feature map alone, and "both" appends that mean to the class token. "gem" is the
	// generalised mean of a feature map, and "max" its maximum.
	Pool string
	// InnerBlocks appends three vectors to the pooled features of a vision transformer: the mean of the patches after half of its blocks,
	// three quarters, and all, each after a layer norm like the final one. To the pooled features of a ResNet it appends the means of the
	// inputs of the last two stages. The backbone then ends after the pooling.
	InnerBlocks bool
	// Head is what follows the pooling: one of Heads, the first by default.
	Head string
	// Cut is the layer or stage after which features are mixed, one of Cuts. The backbone ends there, but keeps any norm, activation
	// and local pooling that follow directly. All later layers belong to the head.
	// It changes neither parameters nor embeddings. The default cut is just before the pooling; AfterPooling is just after it.
	Cut string
}

// AfterPooling is the Spec.Cut that ends the backbone after the pooling, so that the pooled features are mixed.
const AfterPooling = "pool"

// withDefaults fills the values that depend on the architecture.
func (s Spec) withDefaults() Spec {
	a, _ := Find(s.Arch)
	if s.Norm == "" {
		s.Norm = a.Norm
	}
	if s.Width == 0 {
		s.Width = a.Width
	}
	return s
}

// input is the shape of an image: 3 channels, its height and its width.
func (s Spec) input() Shape { return Shape{3, s.Side, cmp.Or(s.ImageWidth, s.Side)} }

// Validate reports the first setting of s that is unknown, out of range, or not supported by the architecture.
func (s Spec) Validate() error {
	s = s.withDefaults()
	a, ok := Find(s.Arch)
	if !ok {
		return errprefix.Model.Errorf("the architecture %q is unknown: use one of %s", s.Arch, strings.Join(Architectures(), ", "))
	}
	if err := s.checkRanges(a); err != nil { // It comes first, since later checks make layers from these numbers.
		return err
	}
	for _, side := range []int{s.Side, s.input().W} {
		if side < a.Least || side > 1024 {
			return errprefix.Model.Errorf("%s takes images of %d to 1024 pixels a side, not %d", s.Arch, a.Least, side)
		}
		if a.Patch > 0 && side%a.Patch != 0 {
			return errprefix.Model.Errorf("%s takes images whose side is a multiple of %d pixels, not %d", s.Arch, a.Patch, side)
		}
	}
	return s.checkSupported(a)
}

// checkSupported refuses settings that the architecture does not support, or that do not go together.
func (s Spec) checkSupported(a Architecture) error {
	isTransformer := a.Patch > 0
	hasLayerNorm := a.Norm == "layer" // Vision transformers and ConvNeXt have it.
	switch {
	case hasLayerNorm != (s.Norm == "layer"):
		return errprefix.Model.Errorf("%s has no %s norm: use %s", s.Arch, s.Norm, a.Norm)
	case !isTransformer && (s.Registers > 0 || s.LoRA > 0 || s.Pool == "both"):
		return errprefix.Model.Errorf("%s has no tokens: registers, LoRA and the pooling \"both\" are for vision transformers", s.Arch)
	case !hasLayerNorm && s.DropPath > 0:
		return errprefix.Model.Errorf("%s has no drop path: it is for vision transformers and ConvNeXt", s.Arch)
	case s.Pool == "both" && s.prefixTokens() == 0:
		return errprefix.Model.Errorf("%s has no class token: use the pooling \"class\", which is its own, or \"mean\"", s.Arch)
	case isTransformer && (s.Pool == "gem" || s.Pool == "max"):
		return errprefix.Model.Errorf("%s has tokens, and the pooling %q is for feature maps: use class, mean or both", s.Arch, s.Pool)
	case s.InnerBlocks && s.innerMeans() == nil: // innerMeans lists the vectors that InnerBlocks would append.
		return errprefix.Model.Errorf("%s has no inner blocks to pool: they are for vision transformers and ResNets", s.Arch)
	case s.InnerBlocks && s.Cut != "" && s.Cut != AfterPooling:
		return errprefix.Model.Errorf("a trunk whose inner blocks are pooled can be cut only after the pooling, not after %q", s.Cut)
	case s.Head != "" && !slices.Contains(Heads(), s.Head):
		return errprefix.Model.Errorf("the head %q is unknown: use one of %s", s.Head, strings.Join(Heads(), ", "))
	case s.keepsPooledLength() && s.Dim != s.Pooled():
		return errprefix.Model.Errorf("with the head %q the embedding of %s has %d values, not %d", s.Head, s.Arch, s.Pooled(), s.Dim)
	case s.Cut != "" && s.Cut != AfterPooling && !slices.Contains(s.Cuts(), s.Cut):
		return errprefix.Model.Errorf("%s has no layer %q to cut after: use one of %s", s.Arch, s.Cut, strings.Join(s.Cuts(), ", "))
	}
	return nil
}

// Cuts lists what the backbone of an architecture can be cut after: its convolutions, its blocks, and the
// stages they belong to ("layer3" is after the last of "layer3.0", "layer3.1" and so on).
func (s Spec) Cuts() []string {
	s = s.withDefaults()
	backbone, _ := s.architectureLayers()
	var cuts []string
	for _, l := range backbone {
		name := label(l) // the layer's Name
		if !startsBlock(l) || name == "" {
			continue
		}
		// A block's stages are the parts of its name before a separator: "layer3" of "layer3.0", or both "stages.1" and "stages" of
		// "stages.1.blocks.0".
		var stages []string
		for _, separator := range []string{".blocks.", "."} {
			if stage, _, ok := strings.Cut(name, separator); ok {
				stages = append(stages, stage)
			}
		}
		// A stage is listed after its last block, so each of its blocks moves it to the end.
		cuts = slices.DeleteFunc(cuts, func(c string) bool { return slices.Contains(stages, c) })
		cuts = append(append(cuts, name), stages...)
	}
	return cuts
}

// End returns the offset in the flat block at which the parameters before a cut end. cut is one of Cuts, AfterPooling or "",
// which is the default cut before the pooling. End builds the network to find out, and fails if Build does.
func (s Spec) End(cut string) (int, error) {
	// With inner blocks, a backbone always ends after the pooling. Up to any other cut, its parameters are those of the plain backbone,
	// which is built in its place.
	if s.InnerBlocks && cut != AfterPooling {
		s.InnerBlocks = false
		// Dim may no longer suit the head once the pooled features are shorter. A linear head is valid with any Dim.
		s.Head = "linear"
	}
	s.Cut = cut
	n, err := Build(s)
	if err != nil {
		return 0, err
	}
	_, end := n.StageRange(Backbone)
	return end, nil
}

// Made returns the offset in the flat block at which the pretrained parameters end. These are the parameters of the architecture's
// layers, and those of the pooling if Architecture.Pool makes it or if there are inner blocks.
func (s Spec) Made() (int, error) {
	if s.usesPublishedPool() || s.InnerBlocks {
		return s.End(AfterPooling)
	}
	return s.End("")
}

// startsBlock reports whether a network can be cut before a layer.
func startsBlock(l Layer) bool {
	switch l.(type) {
	case *Conv, *Residual:
		return true
	}
	return false
}

// splitAtCut splits the layers after the last one that has the given name, or belongs to the stage of that name. Layers up to the start of
// the next block stay in the backbone.
func splitAtCut(layers []Layer, name string) (backbone, rest []Layer) {
	end := len(layers)
	for i, l := range layers {
		if layerName := label(l); layerName != name && !strings.HasPrefix(layerName, name+".") {
			continue
		}
		// Move end on to the next layer that starts a block. A later layer of the same stage moves it again.
		end = i + 1
		for end < len(layers) && !startsBlock(layers[end]) {
			end++
		}
	}
	return layers[:end:end], layers[end:] // The capacity keeps an append to backbone from overwriting rest.
}

// Build makes the network of a spec. It fails if Validate does.
func Build(spec Spec) (*Network, error) {
	if err := spec.Validate(); err != nil {
		return nil, err
	}
	spec = spec.withDefaults()
	layers, _ := spec.architectureLayers()
	backbone, head := layers, spec.headLayers()
	poolLayers := len(spec.poolingLayers()) // The head begins with these.
	switch {
	case spec.InnerBlocks: // The backbone includes the pooling.
		backbone = spec.innerBackbone()
		head = head[poolLayers:]
	case spec.Cut == AfterPooling:
		backbone = append(backbone, head[:poolLayers]...)
		head = head[poolLayers:]
	case spec.Cut != "":
		var afterCut []Layer
		backbone, afterCut = splitAtCut(layers, spec.Cut)
		head = append(afterCut, head...)
	}
	// Assemble checks the shapes, and lays the parameters out.
	n, err := Assemble(spec.Arch, spec.input(), backbone, head)
	if err == nil {
		// The embedding layer starts with orthonormal weights in vision transformers (Tokens), and in other networks with layer norm.
		n.Orthonormal = n.Tokens || spec.Norm == "layer"
	}
	return n, err
}

// BuildHead makes a network of the head of a spec. Its inputs are the features at the cut, and its
// parameters get the same initial values as in the whole network.
func BuildHead(spec Spec) (*Network, error) {
	whole, err := Build(spec)
	if err != nil {
		return nil, err
	}
	n, err := Assemble(whole.Name, whole.Features, nil, whole.Head) // It has no backbone.
	if err != nil {
		return nil, err
	}
	n.Tokens = whole.Tokens
	n.Orthonormal = whole.Orthonormal
	// Initial values are drawn by a parameter's number, so the numbers continue from those of the omitted backbone.
	n.First = len(whole.Params) - len(n.Params)
	return n, nil
}

// Heads lists the values of Spec.Head:
//
//   - "linear": a linear layer with random weights from the pooled features to the embedding;
//   - "none": the pooled features are the embedding;
//   - "residual": the features plus a linear layer that starts at 0, so that training begins at the embeddings of "none";
//   - "norm_linear": a layer norm of the features, then the linear layer;
//   - "plain_norm": only a layer norm without parameters;
//   - "plain_norm_linear": a layer norm without parameters, then the linear layer.
func Heads() []string {
	return []string{"linear", "none", "residual", "norm_linear", "plain_norm", "plain_norm_linear"}
}

// keepsPooledLength reports whether the head gives an embedding as long as the pooled features.
func (s Spec) keepsPooledLength() bool {
	return s.Head == "none" || s.Head == "residual" || s.Head == "plain_norm"
}

// Pooled is the number of features that the pooling gives, or 0 for an unknown architecture. With the heads "none",
// "residual" and "plain_norm" it is the only valid Dim.
func (s Spec) Pooled() int {
	s = s.withDefaults()
	if _, ok := Find(s.Arch); !ok {
		return 0
	}
	if s.InnerBlocks {
		return s.pooledWithoutInnerBlocks() + s.innerWidth()
	}
	return s.pooledWithoutInnerBlocks()
}

// pooledWithoutInnerBlocks is the number of features that the pooling layers alone give. It passes a map of one pixel through them.
func (s Spec) pooledWithoutInnerBlocks() int {
	_, channels := s.architectureLayers()
	out := Shape{channels, 1, 1}
	for _, l := range s.poolingLayers() {
		out = l.Output(out)
	}
	return out.C
}

// poolingLayers returns the layers that make a vector of the last layer's features.
func (s Spec) poolingLayers() []Layer {
	a, _ := Find(s.Arch)
	switch {
	case s.usesPublishedPool():
		_, channels := s.architectureLayers()
		return a.Pool(s, channels)
	case a.Patch > 0: // A vision transformer takes its class token, the mean of its patches, or both. The other cases pool a feature map.
		return []Layer{&PoolTokens{Skip: s.prefixTokens(), Class: s.Pool != "mean", Mean: s.Pool == "mean" || s.Pool == "both"}}
	case s.Pool == "mean":
		return []Layer{&PoolTokens{Mean: true}} // Each pixel counts as a token, so this is global average pooling.
	case s.Pool == "gem":
		return []Layer{&GeM{}}
	case s.Pool == "max":
		return []Layer{&GlobalMaxPool{}}
	}
	return []Layer{&AvgMaxPool{}}
}

// usesPublishedPool reports whether the pooling is the one that Architecture.Pool makes.
func (s Spec) usesPublishedPool() bool {
	a, _ := Find(s.Arch)
	return a.Pool != nil && (s.Pool == "" || s.Pool == "class")
}

// prefixTokens is the number of tokens before the patches: the class token, if there is one, and the registers. A backbone without a
// Tokens layer is assumed to have a class token.
func (s Spec) prefixTokens() int {
	backbone, _ := s.architectureLayers()
	for _, l := range backbone {
		if t, ok := l.(*Tokens); ok {
			return t.Before()
		}
	}
	return 1 + s.Registers
}

// headLayers returns the layers that follow the architecture's last: the pooling, those that Spec.Head names, and the L2 norm.
func (s Spec) headLayers() []Layer {
	pooled := s.Pooled()
	plainNorm := &LayerNorm{Name: "embedding_norm", Channels: pooled, Eps: NormEps, Plain: true} // with PyTorch's epsilon
	linear := embeddingLayer(pooled, s.Dim)
	var middle []Layer
	switch s.Head {
	case "none":
		middle = nil
	case "plain_norm":
		middle = []Layer{plainNorm}
	case "plain_norm_linear":
		middle = []Layer{plainNorm, linear}
	case "norm_linear":
		middle = []Layer{&LayerNorm{Name: "embedding_norm", Channels: pooled}, linear}
	case "residual":
		// Zero starts the weights at 0. Each applies the layer to every pixel separately, of which pooled features have one. A Residual
		// without a Shortcut adds its input.
		correction := &Linear{Name: "embedding", In: pooled, Out: pooled, Bias: true, Each: true, Zero: true}
		middle = []Layer{&Residual{Main: []Layer{correction}}}
	default: // "linear" or ""
		middle = []Layer{linear}
	}
	return slices.Concat(s.poolingLayers(), middle, []Layer{&L2Norm{}})
}

// embeddingLayer is the linear layer from the pooled features to an embedding of dim values.
func embeddingLayer(features, dim int) Layer {
	return &Linear{Name: "embedding", In: features, Out: dim, Bias: true}
}

// architectureLayers returns the layers from the image to the pooling, and the output channels of the last layer. Each call makes new
// layers. An unknown architecture has none.
func (s Spec) architectureLayers() (backbone []Layer, channels int) {
	a, ok := Find(s.Arch)
	if !ok {
		return nil, 0
	}
	return a.Layers(s)
}

// EmbeddingHead is the default head of conv4 and the ResNets: global average plus global maximum pooling,
// a linear layer "embedding" from channels to dim values, and the L2 norm.
func EmbeddingHead(channels, dim int) []Layer {
	return []Layer{&AvgMaxPool{}, embeddingLayer(channels, dim), &L2Norm{}}
}

// normLayer makes the norm a spec asks for. groups is the number of groups of a group norm; a batch norm ignores it.
func (s Spec) normLayer(name string, channels, groups int) Layer {
	if s.Norm == "batch" {
		return &BatchNorm{Name: name, Channels: channels}
	}
	return &GroupNorm{Name: name, Channels: channels, Groups: groups}
}
