package pretrained

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/metrixml/metrix/model"
)

// description is what the configuration files of a pretrained model say. A Network (find.go) embeds it, so n.pixels and the like are
// these fields. "transformers" is here the library of Hugging Face, and the Hub is huggingface.co.
type description struct {
	spec         model.Spec // Arch is empty if metrix does not have the architecture
	modelType    string     // model_type of transformers
	side         int        // side of the input that a transformer was trained with, or 0
	positions    string     // the value of model.positions: how position embeddings are interpolated to another size
	notes        []string   // notes for the user on the architecture
	modelRefusal error      // why metrix cannot compute the model as it is described

	pixels        *pixels // the preprocessing; nil if the files do not give it
	pixelsRefusal error   // why metrix cannot prepare images as they are described
}

// loadConfig reads the configuration files once. It returns only errors in getting the files. Settings that metrix refuses are
// recorded in the description, as modelRefusal and pixelsRefusal. Later calls return the first one's error, which n.err keeps.
func (n *Network) loadConfig(ctx context.Context) error {
	if n.configLoaded {
		return n.err
	}
	n.configLoaded = true
	n.description, n.err = n.describe(ctx)
	if n.err != nil {
		return n.err
	}
	if n.export != nil {
		// metrix export writes a single file (inFile) or a folder. The file has all that is needed. The folder's weights are converted
		// for timm, and a further file has the originals, metrix's tensors from before the conversion.
		if !n.export.inFile {
			n.originals, n.err = n.findOriginals(ctx)
		}
	} else if n.pixels == nil && n.pixelsRefusal == nil { // The preprocessing may be in the file of an image processor.
		n.err = n.readProcessor(ctx)
	}
	return n.err
}

// describe reads config.json, or open_clip_config.json where config.json does not do. For a model that metrix has exported, it sets
// n.export instead, and the description is empty.
func (n *Network) describe(ctx context.Context) (d description, err error) {
	// config is nil if the file does not exist. If it may exist but cannot be fetched now (unavailable), another file may do. So that
	// error is returned only at the end. n.file opens a file of the model, wherever that is.
	config, configErr := n.read(ctx, n.openFile, "config.json")
	if configErr != nil && !unavailable(configErr) {
		return d, configErr
	}
	n.export, err = n.findExport(ctx, config)
	if err != nil || n.export != nil {
		return d, err
	}
	describesModel := false
	if config != nil {
		d, describesModel = describeConfig(config)
	}
	// OpenCLIP's own file is tried if config.json describes no usable model, or if the user has named a file of weights (namedFile),
	// and it is OpenCLIP's.
	if !describesModel || d.modelRefusal != nil || strings.HasPrefix(n.namedFile, "open_clip") {
		openCLIPConfig, err := n.read(ctx, n.openFile, "open_clip_config.json")
		if openCLIPConfig != nil {
			return describeOpenCLIP(openCLIPConfig), nil
		}
		// If OpenCLIP's file is merely unavailable, config.json will do, provided that there is one.
		canDoWithout := config != nil && unavailable(err)
		if err != nil && !canDoWithout {
			return d, cmp.Or(configErr, err)
		}
	}
	switch {
	case configErr != nil:
		return d, configErr
	case config == nil && n.client != nil: // A model on the Hub needs the file.
		return d, fmt.Errorf("%s does not exist, or has no config.json that says what it is; check the name, or give a folder with its weights", n.Name)
	case config != nil && !describesModel && n.namedFile != "": // The file may have nothing to do with the weights beside it.
		return description{notes: []string{"config.json beside the weights describes no model and is ignored"}}, nil
	}
	// d is empty if a model that is not on the Hub has no configuration, which is no error.
	return d, nil
}

// findExport returns what metrix export has recorded about the model, or nil if metrix has not exported it. config is the text
// of config.json, or nil.
func (n *Network) findExport(ctx context.Context, config []byte) (*Export, error) {
	// The config.json of an exported folder describes only the file that is taken by default, the first of weightFiles.
	if n.namedFile == "" || n.namedFile == weightFiles[0] {
		export, err := parseExport(config)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", n.Name, err)
		}
		if export != nil {
			return export, nil
		}
	}
	// An exported file describes itself in its metadata. That counts if the user has named the file, or if a folder that is not on
	// the Hub has no config.json.
	isOnHub := n.client != nil
	if n.namedFile != "" || config == nil && !isOnHub {
		return n.fileExport(ctx)
	}
	return nil, nil
}

// describeConfig reads config.json. timm's file has the field architecture, and that of transformers has model_type. ok is
// false for a file that has neither, or cannot be parsed. d.modelRefusal then says so.
func describeConfig(text []byte) (d description, ok bool) {
	f, err := parseFields("config.json", text)
	switch {
	case err != nil:
		return description{modelRefusal: err}, false
	case f.has("architecture"):
		return describeTimm(f), true
	case f.has("model_type"):
		return describeTransformers(f), true
	}
	return description{modelRefusal: errors.New("config.json has neither a model_type nor an architecture; give the file of weights itself")}, false
}

// sizeLetters maps the channels of a token to the size letter in an architecture's name. A tiny model, with 192 channels, is a
// small one with another model.width.
var sizeLetters = map[int]string{192: "s", 384: "s", 768: "b", 1024: "l"}

// clipDimensions maps the channels of a token to the dimension of CLIP's embedding space.
var clipDimensions = map[int]int{768: 512, 1024: 768}

// depth is the number of blocks of a vision transformer whose tokens have width channels: 24 in a large one, and otherwise 12.
func depth(width int) int {
	if width == 1024 {
		return 24
	}
	return 12
}

// transformerSpec returns the spec of a family's vision transformer, whether metrix has that architecture or not. For the
// family vit, patches of 16 pixels and a width of 768, the architecture is vit_b16.
func transformerSpec(family string, patch, width int) model.Spec {
	return model.Spec{Arch: fmt.Sprintf("%s_%s%d", family, sizeLetters[width], patch), Width: width}
}

// checkKnown returns spec if metrix has its architecture. Otherwise it returns an empty spec, and records a refusal in f, the
// fields of the configuration file. key is the field that the refusal blames.
func checkKnown(spec model.Spec, f fields, key string) model.Spec {
	if _, ok := model.Find(spec.Arch); !ok {
		f.refuse(key, "metrix does not compute a model of this form")
		return model.Spec{}
	}
	return spec
}
