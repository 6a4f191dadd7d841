package pretrained

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/metrixml/metrix/checkpoint"
	"github.com/metrixml/metrix/internal/compat"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/weights"
)

// Recipe is that of the pretrained model, whose pooled features are the embedding.
func (n *Network) Recipe(ctx context.Context) (*recipe.Recipe, error) {
	r := recipe.Default()
	r.Model.Pretrained = n.Name
	settings, err := n.Settings(ctx, r, func(string) bool { return false })
	if err != nil {
		return nil, err
	}
	if n.export != nil {
		return n.exportedRecipe()
	}
	if arch, _ := model.Find(n.spec.Arch); arch.Patch == 0 && arch.Pool == nil { // as timm and transformers pool
		settings = append(settings, "model.pool=mean")
	}
	return n.recipeOf(settings)
}

// recipeOf is a recipe of the network with some settings.
func (n *Network) recipeOf(settings []string) (*recipe.Recipe, error) {
	settings = append(settings, "model.pretrained="+strconv.Quote(n.Name), "model.parent="+n.SHA256)
	return recipe.ParseWith(func(*recipe.Recipe, func(string) bool) (recipe.Completion, error) {
		return recipe.Completion{From: "the model in " + n.Name, Always: settings}, nil
	}, n.Name, []byte("{name: "+strconv.Quote(n.short())+", model: {head: none}}"), nil)
}

// Settings are what the network knows and a recipe that begins from it does not say: what it is, and the pixels that it was
// trained with. A recipe that says either by itself overrides what would be refused.
func (n *Network) Settings(ctx context.Context, r *recipe.Recipe, given func(key string) bool) (settings []string, err error) {
	if err := n.look(ctx); err != nil {
		return nil, err
	}
	if n.export != nil {
		return OwnSettings(r, n.export.recipe, given), nil
	}
	if err := n.accept(given); err != nil {
		return nil, err
	}
	if err := n.fetch(ctx); err != nil {
		return nil, err
	}
	if n.spec.Arch == "" && n.badModel == nil {
		if n.spec, err = n.recognise(ctx); err != nil && !given("model.arch") {
			return nil, err
		}
		if isCLIP(n.spec.Arch) && !given("model.arch") {
			n.note("no file says which activation this CLIP has; guessing QuickGELU, as OpenAI's has (%s, not open%[1]s)", n.spec.Arch)
		}
	}
	arch := r.Model.Arch
	if spec := n.spec; spec.Arch != "" && (!given("model.arch") || arch == spec.Arch) {
		arch = spec.Arch
		settings = append(settings, "model.arch="+arch, "model.registers="+strconv.Itoa(spec.Registers), "model.positions="+n.interpolation(r, given))
		if spec.Width > 0 {
			settings = append(settings, "model.width="+strconv.Itoa(spec.Width))
		}
		if spec.Pool != "" {
			settings = append(settings, "model.pool="+spec.Pool)
		}
	}
	switch {
	case n.badPixels != nil:
		return settings, nil
	case n.pixels != nil:
		return append(settings, n.pixels.settings(r, given)...), nil
	}
	return append(settings, n.guessPixels(arch, r, given)...), nil
}

// interpolation is the default of model.pos_embed_interpolation: that of the model's library, unless the recipe asks for smaller images.
// Without antialiasing, a small grid skips most of the position embeddings, which costs several points of Recall@1.
func (n *Network) interpolation(r *recipe.Recipe, given func(key string) bool) string {
	own := cmp.Or(n.pixels, &imageNet).size
	if given("data.size") && r.Data.Size < own && !compat.Of(r).AliasedPositions {
		return "antialiased"
	}
	return cmp.Or(n.positions, "antialiased")
}

// accept returns what is refused of the configuration, unless the recipe has taken charge of it.
func (n *Network) accept(given func(key string) bool) error {
	switch {
	case n.badModel != nil && !given("model.arch"):
		return fmt.Errorf("%s: %w (docs/weights.md lists the models that work)", n.Name, n.badModel)
	case n.badPixels != nil && !(given("data.size") && given("data.mean") && given("data.std")):
		return fmt.Errorf("%s: %w (docs/weights.md says how to set the preprocessing yourself)", n.Name, n.badPixels)
	}
	for _, err := range []error{n.badModel, n.badPixels} {
		if err != nil {
			n.note("%v. The recipe's own settings are used", err)
		}
	}
	for _, text := range n.notes {
		n.note("%s", text)
	}
	return nil
}

// guessPixels returns the usual preprocessing of an architecture, and notes what the recipe takes of it.
func (n *Network) guessPixels(arch string, r *recipe.Recipe, given func(key string) bool) (settings []string) {
	p, whose := guess(arch, n.side)
	all := p.settings(r, given)
	if whose == "ImageNet" && n.modelType == "" { // the defaults of recipes are ImageNet's
		all = slices.DeleteFunc(all, func(s string) bool { return !strings.HasPrefix(s, "data.mean") && !strings.HasPrefix(s, "data.std") })
	}
	settings = slices.DeleteFunc(all, func(s string) bool {
		key, _, _ := strings.Cut(s, "=")
		return given(key)
	})
	if len(settings) > 0 {
		n.note("no file such as preprocessor_config.json says how to prepare its images; guessing as for %s: %s", whose, strings.Join(settings, " "))
	}
	return settings
}

func (n *Network) note(format string, args ...any) {
	if n.progress != nil {
		n.progress.Note(n.Name + ": " + fmt.Sprintf(format, args...) + ".")
	}
}

// settings writes the preprocessing as overrides of a recipe.
func (p *pixels) settings(r *recipe.Recipe, given func(key string) bool) []string {
	size, resize := p.size, p.resize
	if given("data.size") { // the same part of the image
		size, resize = r.Data.Size, int(math.Round(float64(p.resize*r.Data.Size)/float64(p.size)))
	}
	return []string{"data.size=" + strconv.Itoa(size), "data.resize=" + strconv.Itoa(resize), "data.fit=" + p.fit, "data.filter=" + p.filter,
		"data.mean=" + list(p.mean), "data.std=" + list(p.std)}
}

func list(x []float64) string { return strings.ReplaceAll(fmt.Sprint(x), " ", ", ") }

// recognise finds out which of our architectures the weights are of, if nothing but the file is there.
func (n *Network) recognise(ctx context.Context) (model.Spec, error) {
	tensors, err := n.Tensors(ctx, "")
	if err != nil {
		return model.Spec{}, err
	}
	for _, arch := range model.Architectures() {
		for _, registers := range []int{0, 4} {
			spec := model.Spec{Arch: arch, Side: 224, Dim: 2, Registers: registers}
			if fits(spec, tensors) {
				return model.Spec{Arch: arch, Registers: registers}, nil
			}
		}
	}
	return model.Spec{}, fmt.Errorf("%s: no config.json describes the weights, and they fit none of metrix's architectures as it is; set model.arch", n.Name)
}

func fits(spec model.Spec, tensors []checkpoint.Tensor) bool {
	network, err := model.Build(spec)
	if err != nil {
		return false
	}
	_, err = weights.Apply(network, make([]float32, network.NumParams()), make([]float32, network.NumBuffers()), tensors)
	return err == nil
}
