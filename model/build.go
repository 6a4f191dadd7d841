package model

import (
	"cmp"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/message/errprefix"
	"github.com/metrixml/metrix/internal/registry"
)

// Architecture is a kind of network that recipes can name.
type Architecture struct {
	// Name is what a recipe calls it.
	Name string
	// Least is the smallest side of an image in pixels that it takes.
	Least int
	// Patch is the side in pixels of the patches that a vision transformer makes tokens of, and images are
	// multiples of it; 0 for other networks. The backbone of one ends in tokens, as those of a Tokens layer with
	// Spec.Registers.
	Patch int
	// Norm and Width are what Spec.Norm and Spec.Width are by default; "batch" and 64 if left out.
	Norm  string
	Width int
	// Layers returns the layers from the image to the pooling, and the channels that leave the last. It has
	// no other input than s, whose fields are all set and valid.
	Layers func(s Spec) (backbone []Layer, channels int)
	// Pool returns the layers that make a vector of the last layer's features, of so many channels, as the network's
	// makers do. Without it that is the class token of a vision transformer, and average plus maximum elsewhere.
	Pool func(s Spec, channels int) []Layer
}

var added registry.List[Architecture]

// Register adds an architecture to those that recipes can name. A program does it before anything else; a
// name that is taken is a panic.
func Register(a Architecture) {
	a.Norm, a.Width = cmp.Or(a.Norm, "batch"), cmp.Or(a.Width, 64)
	added.Add("architecture", a.Name, Architectures(), a)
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
	// LoRA is the rank of the matrices beside the weights of each attention (Hu et al. 2021); 0 for none.
	LoRA int
	// DropPath is the probability with which a row goes around a branch of the last block of a vision transformer,
	// from 0 to below 1; it grows evenly from 0 for the first block.
	DropPath float64
	// Pool says what the embedding is made of: by default, or with "class", what the network's makers take. That is the
	// class token of a vision transformer, or what Architecture.Pool makes; for other networks average plus maximum of the
	// feature map. "mean" is the mean of patches or feature map alone, "both" puts it behind the class token, "gem" is the
	// generalised mean of a feature map, and "max" its maximum.
	Pool string
	// InnerBlocks appends three vectors to the pooled features of a vision transformer: the mean of the patches after half of its blocks,
	// three quarters, and all, each behind a layer norm like the final one. To those of a ResNet it appends the means of the
	// inputs of the last two stages. The backbone then ends after the pooling.
	InnerBlocks bool
	// Head is what follows the pooling: one of Heads, the first by default.
	Head string
	// Cut is the layer or stage after which features are mixed, one of Cuts: the backbone ends there, with
	// the norm, the activation and the pooling that follow, and what comes after belongs to the head.
	// It changes neither parameters nor embeddings. The default is the end, before the pooling; AfterPooling is behind it.
	Cut string
}

// AfterPooling is the Spec.Cut for which the pooled features are those at the cut.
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

// input is the shape of an image.
func (s Spec) input() Shape { return Shape{3, s.Side, cmp.Or(s.ImageWidth, s.Side)} }

// Validate says in a sentence what an architecture has not: its name, images of the side, the cut.
func (s Spec) Validate() error {
	s = s.withDefaults()
	a, ok := Find(s.Arch)
	if !ok {
		return errprefix.Model.Errorf("the architecture %q is unknown: use one of %s", s.Arch, strings.Join(Architectures(), ", "))
	}
	if err := s.checkRanges(a); err != nil {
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
	switch {
	case (a.Norm == "layer") != (s.Norm == "layer"):
		return errprefix.Model.Errorf("%s has no %s norm: use %s", s.Arch, s.Norm, a.Norm)
	case a.Patch == 0 && (s.Registers > 0 || s.LoRA > 0 || s.Pool == "both"):
		return errprefix.Model.Errorf("%s has no tokens: registers, LoRA and the pooling \"both\" are for vision transformers", s.Arch)
	case a.Norm != "layer" && s.DropPath > 0:
		return errprefix.Model.Errorf("%s has no drop path: it is for vision transformers and ConvNeXt", s.Arch)
	case s.Pool == "both" && s.before() == 0:
		return errprefix.Model.Errorf("%s has no class token: use the pooling \"class\", which is its own, or \"mean\"", s.Arch)
	case a.Patch > 0 && (s.Pool == "gem" || s.Pool == "max"):
		return errprefix.Model.Errorf("%s has tokens, and the pooling %q is for feature maps: use class, mean or both", s.Arch, s.Pool)
	case s.InnerBlocks && s.innerMeans() == nil:
		return errprefix.Model.Errorf("%s has no inner blocks to pool: they are for vision transformers and ResNets", s.Arch)
	case s.InnerBlocks && s.Cut != "" && s.Cut != AfterPooling:
		return errprefix.Model.Errorf("a trunk whose inner blocks are pooled can be cut only after the pooling, not after %q", s.Cut)
	case s.Head != "" && !slices.Contains(Heads(), s.Head):
		return errprefix.Model.Errorf("the head %q is unknown: use one of %s", s.Head, strings.Join(Heads(), ", "))
	case s.keepsFeatures() && s.Dim != s.Pooled():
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
	backbone, _ := s.layers()
	var cuts []string
	for _, l := range backbone {
		name := label(l)
		if !startsBlock(l) || name == "" {
			continue
		}
		var stages []string // they come after their blocks
		for _, separator := range []string{".blocks.", "."} {
			if stage, _, ok := strings.Cut(name, separator); ok {
				stages = append(stages, stage)
			}
		}
		cuts = slices.DeleteFunc(cuts, func(c string) bool { return slices.Contains(stages, c) })
		cuts = append(append(cuts, name), stages...)
	}
	return cuts
}

// End returns where in the flat block the parameters up to one of Cuts end.
func (s Spec) End(cut string) (int, error) {
	if s.InnerBlocks && cut != AfterPooling { // the parameters up to any other cut are those of the plain backbone
		s.InnerBlocks = false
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

// Made returns where in the flat block the parameters end that the makers of a network trained: those of the backbone, and of
// the pooling if it is their own.
func (s Spec) Made() (int, error) {
	if s.poolsItself() || s.InnerBlocks {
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

// cut divides the layers after the last one that is named so or belongs to the stage named so.
func cut(layers []Layer, name string) (backbone, rest []Layer) {
	end := len(layers)
	for i, l := range layers {
		if is := label(l); is == name || strings.HasPrefix(is, name+".") {
			for end = i + 1; end < len(layers) && !startsBlock(layers[end]); end++ {
			}
		}
	}
	return layers[:end:end], layers[end:]
}

// Build makes the network of a spec. Its errors are those of Validate.
func Build(spec Spec) (*Network, error) {
	if err := spec.Validate(); err != nil {
		return nil, err
	}
	spec = spec.withDefaults()
	layers, _ := spec.layers()
	backbone, rest, head := layers, []Layer(nil), spec.head()
	switch {
	case spec.InnerBlocks:
		backbone, head = spec.innerBackbone(), head[len(spec.pool()):]
	case spec.Cut == "":
	case spec.Cut == AfterPooling:
		pool := len(spec.pool())
		backbone, head = append(backbone, head[:pool]...), head[pool:]
	default:
		backbone, rest = cut(layers, spec.Cut)
	}
	n, err := Assemble(spec.Arch, spec.input(), backbone, append(rest, head...))
	if err == nil {
		n.Orthonormal = n.Tokens || spec.Norm == "layer"
	}
	return n, err
}

// BuildHead makes a network of what follows the backbone of a spec. Its images are the features at the cut, and its
// parameters start as those of the whole network do.
func BuildHead(spec Spec) (*Network, error) {
	whole, err := Build(spec)
	if err != nil {
		return nil, err
	}
	n, err := Assemble(whole.Name, whole.Features, nil, whole.Head)
	if err != nil {
		return nil, err
	}
	n.Tokens, n.Orthonormal, n.First = whole.Tokens, whole.Orthonormal, len(whole.Params)-len(n.Params)
	return n, nil
}

// Heads lists what Spec.Head can be: a "linear" layer with random weights from the pooled features to the embedding;
// "none", so that the features are the embedding; "residual", features + a linear layer that is 0 at first, so that
// training begins at the embeddings of "none"; "norm_linear", a layer norm of the features before the linear layer;
// "plain_norm", a layer norm without parameters alone; or "plain_norm_linear", that before the linear layer.
func Heads() []string {
	return []string{"linear", "none", "residual", "norm_linear", "plain_norm", "plain_norm_linear"}
}

func (s Spec) keepsFeatures() bool {
	return s.Head == "none" || s.Head == "residual" || s.Head == "plain_norm"
}

// Pooled is the number of features that the pooling gives, 0 for an architecture that there is not. With the heads "none",
// "residual" and "plain_norm" it is the only valid Dim.
func (s Spec) Pooled() int {
	s = s.withDefaults()
	if _, ok := Find(s.Arch); !ok {
		return 0
	}
	if s.InnerBlocks {
		return s.ownPooled() + s.innerWidth()
	}
	return s.ownPooled()
}

// ownPooled is Pooled without inner blocks.
func (s Spec) ownPooled() int {
	_, channels := s.layers()
	out := Shape{channels, 1, 1}
	for _, l := range s.pool() {
		out = l.Output(out)
	}
	return out.C
}

// pool are the layers that make a vector of the last layer's features.
func (s Spec) pool() []Layer {
	a, _ := Find(s.Arch)
	switch {
	case s.poolsItself():
		_, channels := s.layers()
		return a.Pool(s, channels)
	case a.Patch > 0:
		return []Layer{&PoolTokens{Skip: s.before(), Class: s.Pool != "mean", Mean: s.Pool == "mean" || s.Pool == "both"}}
	case s.Pool == "mean":
		return []Layer{&PoolTokens{Mean: true}}
	case s.Pool == "gem":
		return []Layer{&GeM{}}
	case s.Pool == "max":
		return []Layer{&GlobalMaxPool{}}
	}
	return []Layer{&AvgMaxPool{}}
}

// poolsItself says that the pooling is the architecture's own.
func (s Spec) poolsItself() bool {
	a, _ := Find(s.Arch)
	return a.Pool != nil && (s.Pool == "" || s.Pool == "class")
}

// before is the number of tokens before the patches.
func (s Spec) before() int {
	backbone, _ := s.layers()
	for _, l := range backbone {
		if t, ok := l.(*Tokens); ok {
			return t.Before()
		}
	}
	return 1 + s.Registers
}

// head is what follows the last layer of the architecture.
func (s Spec) head() []Layer {
	pooled := s.Pooled()
	plainNorm := &LayerNorm{Name: "embedding_norm", Channels: pooled, Eps: NormEps, Plain: true} // with PyTorch's epsilon
	switch s.Head {
	case "none":
		return append(s.pool(), &L2Norm{})
	case "plain_norm":
		return append(s.pool(), plainNorm, &L2Norm{})
	case "plain_norm_linear":
		return slices.Concat(s.pool(), []Layer{plainNorm}, EmbeddingHead(pooled, s.Dim)[1:])
	case "residual":
		correction := &Linear{Name: "embedding", In: pooled, Out: pooled, Bias: true, Each: true, Zero: true}
		return append(s.pool(), &Residual{Main: []Layer{correction}}, &L2Norm{})
	}
	head := append(s.pool(), EmbeddingHead(pooled, s.Dim)[1:]...)
	if s.Head == "norm_linear" {
		head = slices.Insert(head, len(head)-2, Layer(&LayerNorm{Name: "embedding_norm", Channels: pooled}))
	}
	return head
}

// layers are those from the image to the pooling, and the channels that leave the last.
func (s Spec) layers() (backbone []Layer, channels int) {
	a, ok := Find(s.Arch)
	if !ok {
		return nil, 0
	}
	return a.Layers(s)
}

// EmbeddingHead is the head of every convolutional network built here: global average plus global maximum pooling,
// a linear layer "embedding" from channels to dim values, and the L2 norm.
func EmbeddingHead(channels, dim int) []Layer {
	return []Layer{
		&AvgMaxPool{},
		&Linear{Name: "embedding", In: channels, Out: dim, Bias: true},
		&L2Norm{},
	}
}

// normLayer makes the norm a spec asks for.
func (s Spec) normLayer(name string, channels, groups int) Layer {
	if s.Norm == "batch" {
		return &BatchNorm{Name: name, Channels: channels}
	}
	return &GroupNorm{Name: name, Channels: channels, Groups: groups}
}
