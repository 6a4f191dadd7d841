package pretrained

import (
	"encoding/json"
	"fmt"
	"math"
	"strings"

	"github.com/metrixml/metrix/dataset"
)

// pixels say how images become the input of a network, in the terms of recipe.Data.
type pixels struct {
	size, resize int
	fit, filter  string
	mean, std    []float64
}

// imageNet is what most networks want, and those of whom nothing else is known.
var imageNet = pixels{224, 256, dataset.FitCrop, dataset.FilterBilinear, []float64{0.485, 0.456, 0.406}, []float64{0.229, 0.224, 0.225}}

// timmPixels is the part of timm's config.json that its create_transform reads.
type timmPixels struct {
	InputSize     []int     `json:"input_size"`
	Interpolation string    `json:"interpolation"`
	CropPct       float64   `json:"crop_pct"`
	CropMode      string    `json:"crop_mode"`
	Mean          []float64 `json:"mean"`
	Std           []float64 `json:"std"`
}

func (t *timmPixels) pixels() (p pixels, err error) {
	if len(t.InputSize) != 3 || t.InputSize[0] != 3 || t.InputSize[1] != t.InputSize[2] {
		return p, fmt.Errorf("it takes images of %v values; metrix makes squares of three colours", t.InputSize)
	}
	p = pixels{size: t.InputSize[1], fit: dataset.FitCrop, filter: filterOf(t.Interpolation), mean: t.Mean, std: t.Std}
	if t.CropPct == 0 {
		t.CropPct = 0.875
	}
	p.resize = int(math.Floor(float64(p.size) / t.CropPct))
	switch t.CropMode {
	case "squash":
		p.fit = dataset.FitSqueeze
	case "border":
		return p, fmt.Errorf("its images have borders (crop_mode border), which metrix does not make")
	}
	return p, nil
}

// filterOf returns the filter of a name or of Pillow's number.
func filterOf(name any) string {
	switch name {
	case "bicubic", 3.0:
		return dataset.FilterBicubic
	case "lanczos", 1.0:
		return dataset.FilterLanczos
	}
	return dataset.FilterExact
}

// processor is preprocessor_config.json of transformers.
type processor struct {
	Type       string    `json:"image_processor_type"`
	OldType    string    `json:"feature_extractor_type"`
	DoResize   *bool     `json:"do_resize"`
	Size       sides     `json:"size"`
	Resample   any       `json:"resample"`
	DoCrop     *bool     `json:"do_center_crop"`
	CropSize   sides     `json:"crop_size"`
	CropPct    float64   `json:"crop_pct"`
	DoScale    *bool     `json:"do_normalize"`
	Mean       []float64 `json:"image_mean"`
	Std        []float64 `json:"image_std"`
	DoRescale  *bool     `json:"do_rescale"`
	RescaledBy float64   `json:"rescale_factor"`
}

// sides is a size as transformers write it: a number, or an object.
type sides struct {
	Number   int `json:"-"`
	Height   int `json:"height"`
	Width    int `json:"width"`
	Shortest int `json:"shortest_edge"`
}

func (s *sides) UnmarshalJSON(text []byte) error {
	if json.Unmarshal(text, &s.Number) == nil {
		return nil
	}
	type plain sides
	return json.Unmarshal(text, (*plain)(s))
}

// side is the side of a square, or the shorter side.
func (s sides) side() int { return max(s.Number, s.Height, s.Shortest) }

func (p *processor) pixels(model *config) (out pixels, err error) {
	kind := p.Type
	if kind == "" {
		kind = p.OldType
	}
	for _, end := range []string{"Fast", "Pil", "ImageProcessor", "FeatureExtractor"} {
		kind = strings.TrimSuffix(kind, end)
	}
	out = pixels{fit: dataset.FitCropDown, filter: filterOf(p.Resample), mean: p.Mean, std: p.Std}
	if p.Size.Height != p.Size.Width || !yes(p.DoResize, true) || !yes(p.DoRescale, true) || p.RescaledBy != 0 && math.Abs(p.RescaledBy*255-1) > 1e-6 {
		return out, fmt.Errorf("preprocessor_config.json prepares images in a way that metrix does not")
	}
	side := p.Size.side()
	if side == 0 {
		side = model.ImageSize
	}
	switch crops := kind == "Bit" || kind == "CLIP" || kind == "DeiT"; {
	case kind == "ConvNext" || kind == "ConvNeXT": // from 384 pixels on nothing is cut off
		if out.size, out.resize = side, side; side >= 384 {
			out.fit = dataset.FitSqueeze
		} else if p.CropPct > 0 {
			out.resize = int(float64(side) / p.CropPct)
		} else {
			out.resize = side * 256 / 224
		}
	case yes(p.DoCrop, crops):
		if out.size, out.resize = p.CropSize.side(), side; out.size == 0 {
			out.size = 224
		}
		if p.Size.Height > 0 {
			out.fit = dataset.FitSqueeze
		}
		if p.Resample == nil && crops {
			out.filter = dataset.FilterBicubic
		}
	case p.Size.Shortest > 0:
		return out, fmt.Errorf("preprocessor_config.json makes no squares of images, and metrix needs them")
	default:
		out.size, out.resize, out.fit = side, side, dataset.FitSqueeze
	}
	if !yes(p.DoScale, true) {
		out.mean, out.std = []float64{0, 0, 0}, []float64{1, 1, 1}
	}
	return out, nil
}

func yes(b *bool, otherwise bool) bool {
	if b == nil {
		return otherwise
	}
	return *b
}
