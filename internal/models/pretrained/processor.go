package pretrained

import (
	"cmp"
	"context"
	"math"
	"strings"

	"github.com/metrixml/metrix/dataset"
)

// An image processor is the class that prepares images in Hugging Face's transformers. This file turns its settings into the type
// pixels, metrix's description of the preprocessing: an image is resized to the side resize, and the network's input has the side size.
//
// The type fields is a JSON object of such a file. Its getters, such as flag and integer, take a key and the default for a missing key.
// expect refuses a value other than those given, and expectUnset any value but false, 0 or an empty one. unread lists the keys that
// nothing has asked for. A refusal does not stop the reading: the first one is kept, and fields.err returns it.

// readProcessor reads the settings of transformers' image processor, if there are any. Version 5 of transformers saves them
// inside processor_config.json, which is therefore tried first. If that file cannot be fetched, preprocessor_config.json may replace it.
// The result goes into the description that n embeds.
func (n *Network) readProcessor(ctx context.Context) error {
	// n.openFile opens the model's files. The text of a file that does not exist is nil, without an error. An unavailable file may exist,
	// but cannot be fetched.
	text, newerErr := n.read(ctx, n.openFile, "processor_config.json")
	if newerErr != nil && !unavailable(newerErr) {
		return newerErr
	}
	if text != nil && n.describeProcessor("processor_config.json", text) {
		return nil
	}
	const file = "preprocessor_config.json"
	text, err := n.read(ctx, n.openFile, file)
	// For a model on the Hub, the cache may wrongly say that there is no such file. The server is asked before anything is guessed.
	if text == nil && err == nil && n.client != nil {
		text, err = n.read(ctx, n.client.Recheck, file)
	}
	if text == nil {
		return cmp.Or(err, newerErr)
	}
	n.describeProcessor(file, text)
	return nil
}

// describeProcessor takes the preprocessing from processor_config.json or preprocessor_config.json, and reports whether the
// file says anything about it. It sets d.pixels, and d.pixelsRefusal if the file is invalid or metrix cannot honour it.
func (d *description) describeProcessor(file string, text []byte) bool {
	f, err := parseFields(file, text)
	if err != nil {
		d.pixelsRefusal = err
		return true
	}
	if file == "processor_config.json" {
		if !f.has("image_processor") {
			return false
		}
		f = f.object("image_processor")
	}
	d.pixels = processorPixels(f, d.modelType, d.side)
	d.pixelsRefusal = f.err()
	return true
}

// processorClass has the defaults of a class of image processors.
type processorClass struct {
	// The names differ from the file's: pixels.resize is the default of the key size, and pixels.size that of the key crop_size.
	pixels
	square bool // a single number as size means both sides
	crops  bool // the centre is cropped
}

// classOf returns the defaults of a processor class by its lower-case name, without a suffix such as ImageProcessor.
// siglipPixels and clipPixels are the preprocessing of those models, and FilterExact is Pillow's bilinear filter.
func classOf(name string) (c processorClass, isKnown bool) {
	// Each case changes only what differs from SigLIP's defaults. An unknown class gets those of ViT, and isKnown is false.
	c = processorClass{pixels: siglipPixels, square: true}
	switch name {
	case "siglip":
		return c, true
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

// processorPixels returns the preprocessing of a transformers image processor, for a model of modelType. inputSide is the side of
// the model's input, or 0 if unknown. A processor that neither crops nor has a size resizes to that side.
func processorPixels(f fields, modelType string, inputSide int) *pixels {
	name := processorName(f, modelType)
	class, isKnownClass := classOf(name)
	if !class.crops {
		class.resize = cmp.Or(inputSide, class.resize)
	}
	// FitCropDown is a centre crop whose margin is rounded down, as in transformers.
	p := &pixels{fit: dataset.FitCropDown, filter: filterOf(f, "resample", class.filter)}
	p.readResizeAndCrop(f, class, name == "convnext")
	p.mean, p.std = []float64{0, 0, 0}, []float64{1, 1, 1} // These values leave the image as it is.
	if f.flag("do_normalize", true) {
		p.normalise(f, "image_mean", "image_std", class.pixels)
	}
	f.expect("do_resize", true)
	f.expect("do_rescale", true)
	if math.Abs(f.number("rescale_factor", 1.0/255)*255-1) > 1e-6 {
		f.refuse("rescale_factor", "metrix computes with 1/255")
	}
	f.expectUnset("pad_size")
	// Of an unknown class, neither the defaults nor the other keys are known. So any key that was not read above must be unset or
	// harmless, and the keys whose defaults matter must be given. This must come last, since it depends on what has been read.
	if !isKnownClass {
		harmless := []string{
			"processor_class", "_valid_processor_keys", "do_convert_rgb", "crop_size", "image_mean", "image_std",
			"data_format", "image_seq_length",
		}
		f.expectUnset(f.unread(harmless...)...)
		for _, key := range []string{"size", "resample", "image_mean", "image_std"} {
			if !f.has(key) {
				f.refuse(key, "metrix does not know the default of this image processor")
			}
		}
	}
	return p
}

// processorName returns the name of the processor's class, in the form that classOf takes.
func processorName(f fields, modelType string) string {
	name := f.text("image_processor_type", f.text("feature_extractor_type", ""))
	for _, suffix := range []string{"Fast", "Pil", "ImageProcessor", "FeatureExtractor"} {
		name = strings.TrimSuffix(name, suffix)
	}
	family, _, _ := strings.Cut(modelType, "_")
	return cmp.Or(strings.ToLower(name), usualClasses[family], "vit")
}

// readResizeAndCrop sets p.resize, p.size and p.fit. Images are first resized as the key size says. That gives the network's input,
// unless a crop follows. A square size squeezes the image, whatever its proportions.
func (p *pixels) readResizeAndCrop(f fields, class processorClass, isConvNeXt bool) {
	const convNeXtUncroppedSide = 384 // From this side on, ConvNeXt's processor squeezes images instead of cropping them.
	numberIsSquare := f.flag("default_to_square", class.square) && !isConvNeXt
	side, square := processorSize(f, "size", class.resize, numberIsSquare)
	p.size, p.resize = side, side
	crops := f.flag("do_center_crop", class.crops)
	// If ConvNeXt's processor is given the shorter side, it follows its own rule, whatever do_center_crop says.
	followsConvNeXt := isConvNeXt && !square
	switch {
	case followsConvNeXt && side >= convNeXtUncroppedSide:
		square = true
	case followsConvNeXt: // Here the key size gives the crop, and crop_pct the share of the resized side that it keeps.
		p.resize = int(float64(side) / cropShare(f))
	case crops:
		p.size, _ = processorSize(f, "crop_size", class.size, true)
		if p.size > side {
			f.refuse("crop_size", "that is more than size, and metrix does not pad images")
		}
	case !square:
		f.refuse("size", "without do_center_crop images keep their proportions, and metrix needs one size for all")
	}
	if square {
		p.fit = dataset.FitSqueeze
	}
}

// processorSize reads a size, such as 224, [224, 224], {"height": 224, "width": 224} or {"shortest_edge": 224}. square is false if
// the side is only the shorter one. numberIsSquare says what a single number means, and fallback stands for a missing key.
func processorSize(f fields, key string, fallback int, numberIsSquare bool) (side int, square bool) {
	switch f.get(key).(type) {
	case map[string]any:
		size := f.object(key)
		side, square = size.integer("height", 0), !size.has("shortest_edge")
		size.expectOr("width", 0, side) // The width must equal the height. A missing one counts as 0.
		if !square {
			side = size.integer("shortest_edge", 0)
		}
		size.expectUnset(size.unread()...) // Other keys, such as longest_edge, are refused.
	case []any:
		side, square = f.side(key, fallback), true
	default:
		side, square = f.integer(key, fallback), numberIsSquare
	}
	if side == 0 {
		f.refuse(key, "it must give a number of pixels")
	}
	return side, square
}
