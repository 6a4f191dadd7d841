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

// This file turns a model's architecture (n.spec) and preprocessing (n.pixels), which loadConfig reads, into the keys of a recipe.
// A gap is a part of the configuration that metrix refuses. A recipe can still use the model if it sets the gap's keys itself.

// Recipe returns a recipe for the pretrained model. Its pooled features are the embedding, unless it is an export with a head.
func (n *Network) Recipe(ctx context.Context) (*recipe.Recipe, error) {
	facts, err := n.Describe(ctx)
	if err != nil {
		return nil, err
	}
	// There is no user's recipe here that could fill a gap, so the first one is the error.
	if len(facts.Gaps) > 0 {
		return nil, facts.Gaps[0].Err
	}
	// Hash fetches the weights and sets n.SHA256, which the recipe records.
	if _, err := facts.Hash(); err != nil {
		return nil, err
	}
	if n.export != nil { // metrix has exported the model, with its recipe.
		return n.exportedRecipe()
	}
	settings := overrides(facts.Settings)
	// Guess is set only if no file describes the preprocessing.
	if facts.Guess != nil {
		guessed, convention := facts.Guess(n.spec.Arch)
		settings = append(settings, overrides(guessed)...)
		n.note("no file such as preprocessor_config.json says how to prepare its images; guessing as for %s: %s", convention, strings.Join(overrides(guessed), " "))
	}
	// OwnPool is the pooling that the model's own library would use.
	if facts.OwnPool != "" {
		settings = append(settings, "model.pool="+facts.OwnPool)
	}
	// recognise has found an embedding layer among weights that no configuration describes.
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
	// model.parent records the hash of the initial weights.
	settings = append(settings, "model.pretrained="+strconv.Quote(n.Name), "model.parent="+n.SHA256)
	// A pretrained model predicts the class of the nearest image, because the thresholds that its users know assume that rule.
	rule := "nearest"
	if n.export != nil {
		rule = n.export.recipe.Eval.Prediction
	}
	// ParseWith reads the minimal recipe below, and calls addSettings to complete it. The settings in the field Always override
	// the text, and errors name the field From as their source.
	addSettings := func(*recipe.Recipe, func(string) bool) (recipe.Completion, error) {
		return recipe.Completion{From: "the model in " + n.Name, Always: settings}, nil
	}
	text := "{name: " + strconv.Quote(n.shortName()) + ", model: {head: none}, eval: {prediction: " + rule + "}}"
	return recipe.ParseWith(addSettings, n.Name, []byte(text), nil) // n.Name stands for the file name, and there are no overrides.
}

// Describe returns what the network's files say: its architecture, and the preprocessing that it was trained with. It needs the
// weights only if no configuration names the architecture. The result's Hash fetches them if Find has not.
func (n *Network) Describe(ctx context.Context) (*recipe.ModelFacts, error) {
	if err := n.loadConfig(ctx); err != nil {
		return nil, err
	}
	facts := &recipe.ModelFacts{Name: n.Name, Recipe: n.Exported(), Settings: map[string]string{}}
	facts.Hash = func() (string, error) {
		err := n.fetch(ctx)
		return n.SHA256, err
	}
	// An export carries its own recipe, which says everything.
	if facts.Recipe != nil {
		return facts, nil
	}
	// loadConfig has collected these notes on the architecture.
	for _, text := range n.notes {
		n.note("%s", text)
	}
	// modelRefusal and pixelsRefusal say why the architecture or the preprocessing in the configuration is refused.
	if n.modelRefusal != nil {
		facts.Gaps = append(facts.Gaps, n.gap(n.modelRefusal, "'metrix help docs/guides/models.md' lists the models that work", "model.arch"))
	}
	if n.pixelsRefusal != nil {
		facts.Gaps = append(facts.Gaps, n.gap(n.pixelsRefusal, "'metrix help docs/guides/models.md' says how to set the preprocessing yourself", "data.size", "data.mean", "data.std"))
	}
	// No configuration names an architecture, so it is recognised by the names and shapes of the weights.
	if n.spec.Arch == "" && n.modelRefusal == nil {
		if err := n.fetch(ctx); err != nil {
			return nil, err
		}
		spec, err := n.recognise(ctx)
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		if err != nil {
			facts.Gaps = append(facts.Gaps, recipe.ModelGap{Keys: []string{"model.arch"}, Err: err})
		}
		n.spec = spec
		if isCLIP(spec.Arch) {
			n.note("no file says which activation this CLIP has; unless model.arch is set, guessing QuickGELU, as OpenAI's has (%s, not open%[1]s)", spec.Arch)
		}
	}
	maps.Copy(facts.Settings, n.backboneSettings())
	// A convolutional network without a pooling of its own is pooled by the mean, as timm and transformers do. Only a
	// vision transformer has a Patch.
	if arch, found := model.Find(n.spec.Arch); found && arch.Patch == 0 && arch.Pool == nil {
		facts.OwnPool = "mean"
	}
	// A refused preprocessing is neither used nor guessed.
	if n.pixelsRefusal != nil {
		return facts, nil
	}
	if n.pixels != nil {
		maps.Copy(facts.Settings, n.pixels.settings())
	} else {
		facts.Guess = n.guessPixels
	}
	return facts, nil
}

// gap describes a part of the configuration that is refused, unless a recipe sets the given keys in its place. A recipe that
// does so gets the Note, and any other the Err, which ends with help.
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
	// registers are the extra tokens of a vision transformer, and positions says how its position embeddings are resized.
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
	p, convention := guess(arch, n.side) // n.side is the input size that a transformer was trained with, or 0.
	settings = p.settings()
	// The defaults of recipes are ImageNet's, so the two keys are left to them, unless transformers' config.json names a model_type.
	if convention == "ImageNet" && n.modelType == "" {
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
		"data.mean": yamlList(p.mean), "data.std": yamlList(p.std),
	}
}

// yamlList writes numbers as a list of YAML, such as [0.485, 0.456, 0.406].
func yamlList(x []float64) string { return strings.ReplaceAll(fmt.Sprint(x), " ", ", ") }

// recognise finds the architecture that the weights fit, for a model that has no configuration file. It also sets n.hasHead.
func (n *Network) recognise(ctx context.Context) (model.Spec, error) {
	tensors, err := n.Tensors(ctx, "") // No particular hash is required.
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
	_, err = weights.Apply(network, nil, nil, tensors) // Without arrays to fill, Apply only compares.
	return err == nil
}
