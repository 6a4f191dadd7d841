package huggingface

import (
	"fmt"
	"math"
	"strings"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/recipe"
)

// filters are the names and numbers of Pillow's filters.
var filters = map[string]struct {
	name   string
	number int
}{
	dataset.FilterBilinear: {"bilinear", 2}, dataset.FilterExact: {"bilinear", 2}, dataset.FilterBicubic: {"bicubic", 3}, dataset.FilterLanczos: {"lanczos", 1},
}

// pretrainedConfig returns timm's pretrained_cfg, from which timm and transformers build the image transform.
func pretrainedConfig(d *recipe.Data, t *timmModel, dim int) (map[string]any, error) {
	size, resized := d.Transform().Bounds(), d.Transform().Resized()
	mode := "center"
	if d.Fit == dataset.FitSqueeze {
		mode = "squash"
	} else if size.X != size.Y {
		return nil, fmt.Errorf("timm resizes images for an input that is not square otherwise than data.fit %s; only squeeze is the same", d.Fit)
	}
	// timm resizes to floor(size / crop_pct), so the quotient may have to be a little smaller.
	crop := min(float64(size.Y)/float64(resized.Y), float64(size.X)/float64(resized.X))
	for int(float64(size.Y)/crop) < resized.Y || int(float64(size.X)/crop) < resized.X {
		crop = math.Nextafter(crop, 0)
	}
	if int(float64(size.Y)/crop) != resized.Y || int(float64(size.X)/crop) != resized.X {
		return nil, fmt.Errorf("no crop_pct of timm resizes images to %d x %d for an input of %d x %d", resized.Y, resized.X, size.Y, size.X)
	}
	return map[string]any{
		"input_size": []int{3, size.Y, size.X}, "fixed_input_size": t.fixedSize, "interpolation": filters[d.Filter].name, "crop_pct": crop, "crop_mode": mode,
		"mean": d.Mean, "std": d.Std, "num_classes": dim, "first_conv": t.firstConv, "classifier": t.classifier, "custom_load": false,
	}, nil
}

// processorConfig returns the configuration of a transformers image processor, for a crop that timm's transform cannot
// reproduce. It returns nil if timm's transform suffices.
func processorConfig(d *recipe.Data) map[string]any {
	// FitCropDown rounds the offset of the centre crop down, as transformers does. timm rounds a half to the even number.
	if d.Fit != dataset.FitCropDown {
		return nil
	}
	return map[string]any{
		"processor_class":      "BitImageProcessorPil", // for AutoProcessor, which sentence-transformers calls
		"image_processor_type": "BitImageProcessor", "do_convert_rgb": true,
		"do_resize": true, "size": map[string]int{"shortest_edge": d.Transform().Resized().Y}, "resample": filters[d.Filter].number,
		"do_center_crop": true, "crop_size": map[string]int{"height": d.Size, "width": d.Size},
		"do_rescale": true, "rescale_factor": 1.0 / 255, "do_normalize": true, "image_mean": d.Mean, "image_std": d.Std,
	}
}

// differences returns notes on what it takes for Python and metrix to compute the same embeddings.
func differences(r *recipe.Recipe) (notes []string) {
	d := &r.Data
	if d.Fit == dataset.FitCropDown {
		notes = append(notes, "Prepare images with BitImageProcessorPil of transformers, as the model card does: timm's transform and AutoImageProcessor can crop one pixel further right or down.")
	}
	// runSettings are the run's settings that Pillow cannot reproduce, and pillowSettings are those that replace them.
	var runSettings, pillowSettings []string
	if d.Decoder != dataset.DecoderTurbo {
		runSettings = append(runSettings, "data.decoder go, for JPEG files")
		pillowSettings = append(pillowSettings, "--set data.decoder="+dataset.DecoderTurbo)
	}
	if d.Filter == dataset.FilterBilinear {
		runSettings = append(runSettings, "data.filter bilinear")
		pillowSettings = append(pillowSettings, "--set data.filter="+dataset.FilterExact)
	}
	if d.Store > 0 {
		runSettings = append(runSettings, fmt.Sprint("data.store ", d.Store))
		pillowSettings = append(pillowSettings, "--set data.store=0")
	}
	if len(runSettings) > 0 {
		notes = append(notes, fmt.Sprintf("The pixels of this model differ slightly from Pillow's (%s), and so metrix's embeddings differ slightly from Python's. "+
			"For embeddings that match to the last digits, train with %s.", strings.Join(runSettings, "; "), strings.Join(pillowSettings, " ")))
	}
	if precision := r.Engine.Precision; precision != "f32" {
		notes = append(notes, fmt.Sprintf("metrix computes this model in %s, and Python in f32. For embeddings that match Python's to the last digits, give metrix --precision f32.", precision))
	}
	return notes
}
