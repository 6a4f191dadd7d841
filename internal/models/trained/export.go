package trained

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/internal/models/pretrained"
	"github.com/metrixml/metrix/internal/models/weights"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/recipe"
)

// Exported returns the model for other programs: with LoRA merged into the weights, and with the metadata needed to use it.
// An export must not depend on the machine that writes it. So if Go's JPEG decoder stands in for libjpeg-turbo here (lacksTurbo),
// Exported first changes the recipe and the manifest of n itself to name libjpeg-turbo.
func (n *Network) Exported() (m weights.Model, err error) {
	if n.lacksTurbo {
		n.Recipe.Data.Decoder = dataset.DecoderTurbo
		n.Manifest.Recipe = string(n.Recipe.Canonical())
		n.Manifest.RecipeHash = n.Recipe.Hash()
	}
	if n.Record, err = n.ReadRecord(); err != nil { // Description needs the record.
		return m, err
	}
	r := *n.Recipe
	network, err := r.NewNetwork()
	if err != nil {
		return m, err
	}
	m = weights.Model{
		Network: network, Params: make([]float32, network.NumParams()), Buffers: make([]float32, network.NumBuffers()),
		Metadata: exportMetadata(n.Manifest, &r),
	}
	if t := n.Threshold(); t != nil {
		m.Metadata["threshold"] = strconv.FormatFloat(*t, 'f', 4, 64)
	}
	if err := n.Fill(network, m.Params, m.Buffers); err != nil {
		return m, err
	}
	if r.Model.LoRA > 0 {
		m, err = n.merged(m)
		if err != nil {
			return m, err
		}
	}
	description, err := json.Marshal(n.briefDescription(m))
	m.Metadata[pretrained.ExportKey] = string(description)
	return m, err
}

// exportMetadata says where the network comes from and how to prepare images for it.
func exportMetadata(m checkpoint.Manifest, r *recipe.Recipe) map[string]string {
	return map[string]string{
		"run": m.Run, "step": strconv.FormatInt(m.Step, 10), "recipe": m.Recipe, "recipe_hash": m.RecipeHash,
		"mean": joinFloats(r.Data.Mean), "std": joinFloats(r.Data.Std),
		"resize": strconv.Itoa(r.Data.Resize), "size": strconv.Itoa(r.Data.Size), "width": strconv.Itoa(r.Data.Transform().Bounds().X),
		"channels": "RGB", "layout": "NCHW",
		"filter": r.Data.Filter, "fit": r.Data.Fit, "exif_rotation": r.Data.ExifRotation, "preprocessing": Preprocessing(&r.Data),
		"similarity": "dot product of unit embeddings", "prediction": predictionInWords(r.Eval.Prediction),
	}
}

// predictionInWords says which similarity of a class decides the prediction, and is compared with the threshold.
func predictionInWords(rule string) string {
	switch rule {
	case evaluate.LocalMean:
		return "local_mean: the highest cosine similarity among the means of a class's 1 to 8 nearest images"
	case evaluate.Blend:
		return "blend: the mean of the cosine similarities of a class's nearest image and of its centroid"
	}
	return "nearest: the cosine similarity of a class's nearest image"
}

// Preprocessing says in words how images become the network's input, so that a program in another language can do the same.
func Preprocessing(d *recipe.Data) string {
	steps := []string{"decode the picture to RGB of 8 bits, with transparency over white (over black if only that shows its content)"}
	if d.Store > 0 {
		steps = append(steps, fmt.Sprintf("if its shorter side has more than %d pixels, resize that to %[1]d (antialiased bilinear, the longer side rounded down)", d.Store))
	}
	if d.ExifRotation != dataset.RotationOff {
		steps = append(steps, "rotate and mirror it as the orientation in its EXIF data says")
	}
	filter := d.Filter
	if filter == dataset.FilterBilinear || filter == dataset.FilterExact {
		filter = "bilinear"
	}
	size, resized := d.Transform().Bounds(), d.Transform().Resized() // the sizes after and before the crop
	order := ""
	if size.X != size.Y {
		order = " (height x width)"
	}
	switch {
	case d.Fit == dataset.FitSqueeze:
		steps = append(steps, fmt.Sprintf("resize it to %d x %d pixels%s, whatever its proportions", resized.Y, resized.X, order))
	case size.X != size.Y:
		steps = append(steps, fmt.Sprintf("resize it in proportion so that it just covers %d x %d pixels%s, rounded down to whole pixels", resized.Y, resized.X, order))
	default:
		steps = append(steps, fmt.Sprintf("resize its shorter side to %d pixels and its longer side in proportion, rounded down to whole pixels", d.Resize))
	}
	steps[len(steps)-1] += fmt.Sprintf(" (%s, antialiased as in Pillow, rounded to 8 bits)", filter)
	squeezedToSize := d.Fit == dataset.FitSqueeze && d.Resize == d.Size // Nothing is then left to crop.
	if !squeezedToSize {
		round := "half a pixel is rounded to the even number"
		if d.Fit == dataset.FitCropDown {
			round = "half a pixel is rounded down"
		}
		steps = append(steps, fmt.Sprintf("crop the middle %d x %d (%s at the left and the top)", size.Y, size.X, round))
	}
	return strings.Join(append(steps, "divide by 255, subtract mean, divide by std"), "; ")
}

// joinFloats writes numbers as in "0.485,0.456,0.406".
func joinFloats(x []float64) string {
	return strings.Trim(strings.ReplaceAll(fmt.Sprint(x), " ", ","), "[]")
}
