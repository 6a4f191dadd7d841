package pretrained

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/metrixml/metrix/internal/models/weights"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/recipe"
)

// A Network is a pretrained model, or an export of metrix. Its method loadConfig reads the configuration files into n.spec, the
// architecture, and n.pixels, the preprocessing. fetch downloads the weights. This file turns both into the keys of a recipe.

// Recipe returns a recipe for the pretrained model. Its pooled features are the embedding, unless it is an export with a head.
func (n *Network) Recipe(ctx context.Context) (*recipe.Recipe, error) {
	m, err := n.Describe(ctx)
	if err != nil {
		return nil, err
	}
	// A gap is a refused part of the configuration. A user's recipe could set those keys itself, but there is none here.
	if len(m.Gaps) > 0 {
		return nil, m.Gaps[0].Err
	}
	// Hash fetches the weights and sets n.SHA256, which the recipe records.
	if _, err := m.Hash(); err != nil {
		return nil, err
	}
	if n.export != nil {
		return n.exportedRecipe()
	}
	settings := overrides(m.Settings)
	if m.Guess != nil {
		guessed, convention := m.Guess(n.spec.Arch)
		settings = append(settings, overrides(guessed)...)
		n.note("no file such as preprocessor_config.json says how to prepare its images; guessing as for %s: %s", convention, strings.Join(overrides(guessed), " "))
	}
	if m.OwnPool != "" {
		settings = append(settings, "model.pool="+m.OwnPool)
	}
	if n.hasHead {
		n.note("it has a trained head (embedding.weight), but does not say how that pools; the head is not used, so these are not the embeddings of its run. " +
			"Export the run again, or give its folder")
	}
	return n.recipeOf(settings)
}

// overrides writes settings as key=value, in the order of their keys.
func overrides(settings map[string]string) (all []string) {
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		all = append(all, key+"="+settings[key])
	}
	return all
}

// recipeOf returns a recipe of the network with the given key=value settings.
func (n *Network) recipeOf(settings []string) (*recipe.Recipe, error) {
	settings = append(settings, "model.pretrained="+strconv.Quote(n.Name), "model.parent="+n.SHA256)
	rule := "nearest" // the thresholds that users have found for pretrained models hold for this rule
	if n.export != nil {
		rule = n.export.recipe.Eval.Prediction
	}
	// The settings replace what the text says, and errors name the model as their source.
	addSettings := func(*recipe.Recipe, func(string) bool) (recipe.Completion, error) {
		return recipe.Completion{From: "the model in " + n.Name, Always: settings}, nil
	}
	text := "{name: " + strconv.Quote(n.short()) + ", model: {head: none}, eval: {prediction: " + rule + "}}"
	return recipe.ParseWith(addSettings, n.Name, []byte(text), nil)
}

// Describe returns what the network's files say: its architecture, and the preprocessing that it was trained with. The
// weights of a model with gaps (see gap) are fetched only when their hash is asked for.
func (n *Network) Describe(ctx context.Context) (*recipe.ModelFacts, error) {
	if err := n.loadConfig(ctx); err != nil {
		return nil, err
	}
	m := &recipe.ModelFacts{Name: n.Name, Recipe: n.Exported(), Settings: map[string]string{}}
	m.Hash = func() (string, error) {
		err := n.fetch(ctx)
		return n.SHA256, err
	}
	// An export carries its own recipe, which says everything.
	if m.Recipe != nil {
		return m, nil
	}
	for _, text := range n.notes {
		n.note("%s", text)
	}
	// modelRefusal and pixelsRefusal say why the architecture or the preprocessing in the configuration is refused.
	if n.modelRefusal != nil {
		m.Gaps = append(m.Gaps, n.gap(n.modelRefusal, "'metrix help docs/guides/models.md' lists the models that work", "model.arch"))
	}
	if n.pixelsRefusal != nil {
		m.Gaps = append(m.Gaps, n.gap(n.pixelsRefusal, "'metrix help docs/guides/models.md' says how to set the preprocessing yourself", "data.size", "data.mean", "data.std"))
	}
	// No configuration names an architecture, so it is recognised by the names and shapes of the weights.
	if n.spec.Arch == "" && n.modelRefusal == nil {
		if err := n.fetch(ctx); err != nil {
			return nil, err
		}
		spec, err := n.recognise(ctx)
		if err != nil {
			m.Gaps = append(m.Gaps, recipe.ModelGap{Keys: []string{"model.arch"}, Err: err})
		}
		n.spec = spec
		if isCLIP(spec.Arch) {
			n.note("no file says which activation this CLIP has; unless model.arch is set, guessing QuickGELU, as OpenAI's has (%s, not open%[1]s)", spec.Arch)
		}
	}
	maps.Copy(m.Settings, n.backboneSettings())
	// A convolutional network without a pooling of its own is pooled by the mean, as timm and transformers do.
	if arch, found := model.Find(n.spec.Arch); found && arch.Patch == 0 && arch.Pool == nil {
		m.OwnPool = "mean"
	}
	// A refused preprocessing is neither used nor guessed.
	if n.pixelsRefusal != nil {
		return m, nil
	}
	if n.pixels != nil {
		maps.Copy(m.Settings, n.pixels.settings())
	} else {
		m.Guess = n.guessPixels
	}
	return m, nil
}

// gap describes a part of the configuration that is refused, unless a recipe sets the given keys in its place.
func (n *Network) gap(refusal error, help string, keys ...string) recipe.ModelGap {
	return recipe.ModelGap{
		Keys: keys,
		Err:  fmt.Errorf("%s: %w (%s)", n.Name, refusal, help),
		Note: fmt.Sprintf("%s: %v. The recipe's own settings are used", n.Name, refusal),
	}
}

// backboneSettings returns the recipe's model.* settings that follow from the configuration.
func (n *Network) backboneSettings() map[string]string {
	spec := n.spec
	if spec.Arch == "" {
		return nil
	}
	settings := map[string]string{
		"model.arch":      spec.Arch,
		"model.registers": strconv.Itoa(spec.Registers),
		"model.positions": cmp.Or(n.positions, "antialiased"),
	}
	if spec.Width > 0 {
		settings["model.width"] = strconv.Itoa(spec.Width)
	}
	if spec.Pool != "" {
		settings["model.pool"] = spec.Pool
	}
	return settings
}

// guessPixels returns the usual preprocessing of an architecture, and the name of that convention. It is recipe.ModelFacts.Guess.
func (n *Network) guessPixels(arch string) (settings map[string]string, convention string) {
	p, convention := guess(arch, n.side)
	settings = p.settings()
	if convention == "ImageNet" && n.modelType == "" { // the defaults of recipes are ImageNet's
		delete(settings, "data.mean")
		delete(settings, "data.std")
	}
	return settings, convention
}

// note tells the user something about the model.
func (n *Network) note(format string, args ...any) {
	if n.progress != nil {
		n.progress.Note(n.Name + ": " + fmt.Sprintf(format, args...) + ".")
	}
}

// settings returns the preprocessing as a recipe's data.* settings.
func (p *pixels) settings() map[string]string {
	return map[string]string{
		"data.size": strconv.Itoa(p.size), "data.resize": strconv.Itoa(p.resize), "data.fit": p.fit, "data.filter": p.filter,
		"data.mean": list(p.mean), "data.std": list(p.std),
	}
}

// list writes numbers as a list of YAML, such as [0.485, 0.456, 0.406].
func list(x []float64) string { return strings.ReplaceAll(fmt.Sprint(x), " ", ", ") }

// recognise finds the architecture that the weights fit, for a model that has no configuration file. It also sets n.hasHead.
func (n *Network) recognise(ctx context.Context) (model.Spec, error) {
	tensors, err := n.Tensors(ctx, "")
	if err != nil {
		return model.Spec{}, err
	}
	n.hasHead = slices.ContainsFunc(tensors, func(t checkpoint.Tensor) bool { return t.Name == "embedding.weight" })
	for _, arch := range model.Architectures() {
		// Vision transformers are tried without registers and with four. The embedding size is only a placeholder.
		for _, registers := range []int{0, 4} {
			spec := model.Spec{Arch: arch, Side: 224, Dim: 2, Registers: registers}
			if fits(spec, tensors) {
				return model.Spec{Arch: arch, Registers: registers}, nil
			}
		}
	}
	return model.Spec{}, fmt.Errorf("%s: no config.json describes the weights, and they fit none of metrix's architectures as it is; set model.arch", n.Name)
}

// fits compares the names and shapes of tensors with those of an architecture. It allocates no parameters.
func fits(spec model.Spec, tensors []checkpoint.Tensor) bool {
	network, err := model.Build(spec)
	if err != nil {
		return false
	}
	_, err = weights.Apply(network, nil, nil, tensors)
	return err == nil
}
