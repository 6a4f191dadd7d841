package pretrained

import (
	"cmp"
	"context"
	"math"
	"strings"

	"github.com/metrixml/metrix/dataset"
)

// readProcessor reads the settings of transformers' image processor, if there are any. Version 5 of transformers saves them
// inside processor_config.json, which is therefore tried first.
func (n *Network) readProcessor(ctx context.Context) error {
	text, first := n.read(ctx, n.file, "processor_config.json")
	if first != nil && !unavailable(first) {
		return first
	}
	if text != nil && n.describeProcessor("processor_config.json", text) {
		return nil
	}
	const file = "preprocessor_config.json"
	text, err := n.read(ctx, n.file, file)
	if text == nil && err == nil && n.client != nil { // ask the server again before anything is guessed
		text, err = n.read(ctx, n.client.Recheck, file)
	}
	if text == nil {
		return cmp.Or(err, first)
	}
	n.describeProcessor(file, text)
	return nil
}

// describeProcessor takes the preprocessing from processor_config.json or preprocessor_config.json, and reports whether the
// file says anything about it.
func (d *description) describeProcessor(file string, text []byte) bool {
	f, err := parseFields(file, text)
	if err != nil {
		d.badPixels = err
		return true
	}
	if file == "processor_config.json" {
		if !f.has("image_processor") {
			return false
		}
		f = f.object("image_processor")
	}
	d.pixels = processorPixels(f, d.modelType, d.side)
	d.badPixels = f.err()
	return true
}

// processorClass has the defaults of a class of image processors.
type processorClass struct {
	pixels             // resize is the default of the file's size, and size is the default of its crop_size
	square, crops bool // square: a single number as size means both sides; crops: the centre is cropped
}

// classOf returns the defaults of a processor class by its lower-case name, without a suffix such as ImageProcessor.
func classOf(name string) (c processorClass, ok bool) {
	// Each case changes only what differs from SigLIP's defaults. An unknown class gets those of ViT, and ok is false.
	c = processorClass{pixels: siglipPixels, square: true}
	switch name {
	case "siglip":
	case "deit":
		c.resize, c.crops = 256, true
	case "bit", "clip":
		c = processorClass{pixels: clipPixels, crops: true}
	case "convnext":
		c.resize = 384
	case "dinov3vit":
		c.filter, c.mean, c.std = dataset.FilterExact, imageNet.mean, imageNet.std
	default:
		c.filter = dataset.FilterExact
		return c, name == "vit"
	}
	return c, true
}

// usualClasses maps the first word of a model_type to the processor class that transformers uses if the file names none.
var usualClasses = map[string]string{
	"deit": "deit", "dinov2": "bit", "dinov3": "dinov3vit", "clip": "clip", "siglip": "siglip", "resnet": "convnext", "convnext": "convnext",
}

// processorPixels returns the preprocessing of a transformers image processor, for a model of modelType. input is the side of
// the model's input, or 0 if unknown. A processor that neither crops nor has a size resizes to that side.
func processorPixels(f fields, modelType string, input int) *pixels {
	name := f.text("image_processor_type", f.text("feature_extractor_type", ""))
	for _, end := range []string{"Fast", "Pil", "ImageProcessor", "FeatureExtractor"} {
		name = strings.TrimSuffix(name, end)
	}
	family, _, _ := strings.Cut(modelType, "_")
	name = cmp.Or(strings.ToLower(name), usualClasses[family], "vit")
	class, familiar := classOf(name)
	if !class.crops {
		class.resize = cmp.Or(input, class.resize)
	}

	p := &pixels{fit: dataset.FitCropDown, filter: filterOf(f, "resample", class.filter)}
	side, square := processorSize(f, "size", class.resize, f.flag("default_to_square", class.square) && name != "convnext")
	p.size, p.resize = side, side
	// side is the size that images are resized to, and the network's input unless a crop follows. Without a crop, the resize must
	// give a square.
	switch crops := f.flag("do_center_crop", class.crops); {
	case name == "convnext" && !square: // ConvNeXt crops nothing at 384 pixels or more
		if square = side >= 384; !square {
			p.resize = int(float64(side) / cropShare(f))
		}
	case crops:
		if p.size, _ = processorSize(f, "crop_size", class.size, true); p.size > side {
			f.refuse("crop_size", "that is more than size, and metrix does not pad images")
		}
	case !square:
		f.refuse("size", "without do_center_crop images keep their proportions, and metrix needs one size for all")
	}
	if square {
		p.fit = dataset.FitSqueeze
	}
	p.mean, p.std = []float64{0, 0, 0}, []float64{1, 1, 1}
	if f.flag("do_normalize", true) {
		p.normalise(f, "image_mean", "image_std", class.pixels)
	}
	f.expect("do_resize", true)
	f.expect("do_rescale", true)
	if math.Abs(f.number("rescale_factor", 1.0/255)*255-1) > 1e-6 {
		f.refuse("rescale_factor", "metrix computes with 1/255")
	}
	f.unset("pad_size")
	if !familiar { // neither the class's defaults nor its other fields are known
		f.unset(f.unread("processor_class", "_valid_processor_keys", "do_convert_rgb", "crop_size", "image_mean", "image_std", "data_format", "image_seq_length")...)
		for _, key := range []string{"size", "resample", "image_mean", "image_std"} {
			if !f.has(key) {
				f.refuse(key, "metrix does not know the default of this image processor")
			}
		}
	}
	return p
}

// processorSize reads a size: a number, a pair or an object. square is false if the side is only the shorter one.
func processorSize(f fields, key string, otherwise int, numberIsSquare bool) (side int, square bool) {
	switch f.get(key).(type) {
	case map[string]any:
		size := f.object(key)
		side, square = size.integer("height", 0), !size.has("shortest_edge")
		size.expectOr("width", 0, side)
		if !square {
			side = size.integer("shortest_edge", 0)
		}
		size.unset(size.unread()...)
	case []any:
		side, square = f.side(key, otherwise), true
	default:
		side, square = f.integer(key, otherwise), numberIsSquare
	}
	if side == 0 {
		f.refuse(key, "it must give a number of pixels")
	}
	return side, square
}
