package pretrained

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/metrixml/metrix/checkpoint"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/weights"
)

// Recipe is that of the untouched network, whose pooled features are the embedding.
func (n *Network) Recipe(ctx context.Context) (*recipe.Recipe, error) {
	r := recipe.Default()
	r.Model.Pretrained = n.Name
	settings, err := n.Settings(ctx, r, func(string) bool { return false })
	if err != nil {
		return nil, err
	}
	settings = append(settings, "model.pretrained="+strconv.Quote(n.Name), "model.parent="+n.SHA256)
	if arch, _ := model.Find(n.spec.Arch); arch.Patch == 0 && arch.Pool == nil { // as timm and transformers pool
		settings = append(settings, "model.pool=mean")
	}
	return recipe.Parse(n.Name, []byte("{name: "+strconv.Quote(n.short())+", model: {head: none}}"), settings)
}

// Settings are what the network knows and a recipe that begins from it does not say: what it is, and the pixels that it was
// trained with.
func (n *Network) Settings(ctx context.Context, r *recipe.Recipe, given func(key string) bool) (settings []string, err error) {
	err = n.look(ctx)
	spec, p := n.spec, n.pixels
	if err != nil && (spec.Arch != "" || !given("model.arch")) {
		return nil, err
	}
	if spec.Arch != "" && (!given("model.arch") || r.Model.Arch == spec.Arch) {
		settings = append(settings, "model.arch="+spec.Arch, "model.registers="+strconv.Itoa(spec.Registers), "model.positions="+n.positions)
		if spec.Width > 0 {
			settings = append(settings, "model.width="+strconv.Itoa(spec.Width))
		}
	}
	if p == nil {
		return settings, nil
	}
	size, resize := p.size, p.resize
	if given("data.size") { // the same part of the image
		size, resize = r.Data.Size, int(math.Round(float64(p.resize*r.Data.Size)/float64(p.size)))
	}
	return append(settings, "data.size="+strconv.Itoa(size), "data.resize="+strconv.Itoa(resize), "data.fit="+p.fit, "data.filter="+p.filter,
		"data.mean="+list(p.mean), "data.std="+list(p.std)), nil
}

func list(x []float64) string { return strings.ReplaceAll(fmt.Sprint(x), " ", ", ") }

// look finds out once what the network is and which pixels it wants.
func (n *Network) look(ctx context.Context) error {
	if !n.looked {
		n.looked = true
		if n.spec, n.pixels, n.err = n.describe(ctx); n.err != nil {
			n.err = fmt.Errorf("%s: %w", n.Name, n.err)
		}
	}
	return n.err
}

// describe says what the network is and which pixels it wants, if its files know.
func (n *Network) describe(ctx context.Context) (s model.Spec, p *pixels, err error) {
	text, err := n.read(ctx, "config.json")
	if err != nil {
		return s, nil, err
	}
	if text == nil {
		s, err = n.recognise()
		return s, nil, err
	}
	var c config
	if err := json.Unmarshal(text, &c); err != nil {
		return s, nil, fmt.Errorf("config.json cannot be read: %w", err)
	}
	if s, err = c.network(); err != nil {
		return model.Spec{}, nil, err
	}
	switch c.ModelType {
	case "dinov2", "vit", "clip", "clip_vision_model", "siglip", "siglip_vision_model":
		n.positions = "plain"
	}
	if c.PretrainedCfg != nil {
		found, err := c.PretrainedCfg.pixels()
		return s, &found, err
	}
	if text, err = n.read(ctx, "preprocessor_config.json"); err != nil {
		return s, nil, err
	}
	found := imageNet
	if text != nil {
		var own processor
		if err := json.Unmarshal(text, &own); err != nil {
			return s, nil, fmt.Errorf("preprocessor_config.json cannot be read: %w", err)
		}
		found, err = own.pixels(&c)
	}
	return s, &found, err
}

// recognise finds out which of our architectures the weights are of, if nothing but the file is there.
func (n *Network) recognise() (model.Spec, error) {
	tensors, err := weights.Load(n.Weights)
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
	return model.Spec{}, errors.New("there is no config.json beside the weights, and they fit none of metrix's architectures as it is; set model.arch")
}

func fits(spec model.Spec, tensors []checkpoint.Tensor) bool {
	network, err := model.Build(spec)
	if err != nil {
		return false
	}
	_, err = weights.Apply(network, make([]float32, network.NumParams()), make([]float32, network.NumBuffers()), tensors)
	return err == nil
}
