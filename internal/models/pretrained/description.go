package pretrained

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/metrixml/metrix/model"
)

// description is what the configuration files of a pretrained model say.
type description struct {
	spec      model.Spec // Arch is empty if metrix does not have the architecture
	modelType string     // model_type of transformers
	side      int        // side of the input that a transformer was trained with, or 0
	positions string     // the value of model.positions, see recipe.Model
	notes     []string   // notes on the architecture
	badModel  error      // why metrix cannot compute the model as it is described

	pixels    *pixels // the preprocessing; nil if the files do not give it
	badPixels error
}

// loadConfig reads the configuration files once. It returns only errors in getting the files. Settings that metrix refuses are
// recorded in the description, as badModel and badPixels.
func (n *Network) loadConfig(ctx context.Context) error {
	if !n.configLoaded {
		n.configLoaded = true
		n.description, n.err = n.describe(ctx)
		// An exported file has all that is needed. An exported folder also has a file of originals: metrix's tensors as they were before
		// their conversion for timm. Any other model may have its preprocessing in the file of an image processor.
		switch {
		case n.err != nil, n.export != nil && n.export.inFile:
		case n.export != nil:
			n.originals, n.err = n.findOriginals(ctx)
		case n.pixels == nil && n.badPixels == nil:
			n.err = n.readProcessor(ctx)
		}
	}
	return n.err
}

// describe reads config.json, or open_clip_config.json where that is more useful.
func (n *Network) describe(ctx context.Context) (d description, err error) {
	config, err := n.read(ctx, n.file, "config.json")
	if err != nil && !unavailable(err) {
		return d, err
	}
	// n.single is the name of the weights file if the user gave a file. An export's config.json describes only the first of weightFiles.
	if n.single == "" || n.single == weightFiles[0] {
		export, err := parseExport(config)
		n.export = export
		if err != nil {
			return d, fmt.Errorf("%s: %w", n.Name, err)
		} else if export != nil {
			return d, nil
		}
	}
	described := false
	if config != nil {
		d, described = describeConfig(config)
	}
	// A file of weights may describe itself in its metadata, if metrix has exported it. That counts if the user has named the file, or
	// if a folder has no config.json. Otherwise the folder's config.json has the last word.
	if n.single != "" || config == nil && n.client == nil {
		export, err := n.fileExport(ctx)
		if err != nil || export != nil {
			n.export = export
			return description{}, err
		}
	}
	// OpenCLIP's own file is tried if config.json describes no usable model, or if the given file is OpenCLIP's.
	if !described || d.badModel != nil || strings.HasPrefix(n.single, "open_clip") {
		switch text, other := n.read(ctx, n.file, "open_clip_config.json"); {
		case text != nil:
			return describeOpenCLIP(text), nil
		case other != nil && (config == nil || !unavailable(other)):
			return d, cmp.Or(err, other)
		}
	}
	// An error in fetching config.json was put off above, in case another file would do. A model on the Hub needs that file. One
	// beside a named file of weights may have nothing to do with them.
	switch {
	case err != nil:
		return d, err
	case config == nil && n.client != nil:
		return d, fmt.Errorf("%s does not exist, or has no config.json that says what it is; check the name, or give a folder with its weights", n.Name)
	case config != nil && !described && n.single != "":
		return description{notes: []string{"config.json beside the weights describes no model and is ignored"}}, nil
	}
	return d, nil
}

// describeConfig reads config.json. timm's file has the field architecture, and that of transformers has model_type. ok is
// false for a file that has neither.
func describeConfig(text []byte) (d description, ok bool) {
	f, err := parseFields("config.json", text)
	switch {
	case err != nil:
		return description{badModel: err}, false
	case f.has("architecture"):
		return describeTimm(f), true
	case f.has("model_type"):
		return describeTransformers(f), true
	}
	return description{badModel: errors.New("config.json has neither a model_type nor an architecture; give the file of weights itself")}, false
}

// sizes maps the channels of a token to the size letter in an architecture's name. A tiny model is a small one with another
// model.width.
var sizes = map[int]string{192: "s", 384: "s", 768: "b", 1024: "l"}

// projections maps the channels of a token to the dimension of CLIP's embedding space.
var projections = map[int]int{768: 512, 1024: 768}

// depth is the number of blocks of a vision transformer.
func depth(width int) int {
	if width == 1024 {
		return 24
	}
	return 12
}

// ofFamily returns the spec of a family's vision transformer, whether metrix has that architecture or not.
func ofFamily(name string, patch, width int) model.Spec {
	return model.Spec{Arch: fmt.Sprintf("%s_%s%d", name, sizes[width], patch), Width: width}
}

// known returns spec if metrix has its architecture, and otherwise refuses the field that has led to it.
func known(spec model.Spec, f fields, key string) model.Spec {
	if _, ok := model.Find(spec.Arch); !ok {
		f.refuse(key, "metrix does not compute a model of this form")
		return model.Spec{}
	}
	return spec
}
