package trained

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/models/pretrained"
	"github.com/metrixml/metrix/internal/models/weights"
	"github.com/metrixml/metrix/internal/numeric/dtype"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/recipe"
)

// Identity returns the two hashes by which an index, a file of embeddings, identifies the model that made it: one of the
// architecture and weights, and one of the preprocessing. Indexes store them, so what is hashed must not change.
//
// An export returns the first hash of the model that it was exported from, so that it can search that model's indexes. That holds
// only while its weights are unchanged, which Encoder checks as it loads them (checkOrigin). So call Identity after Encoder.
func (n *Network) Identity() (network, preprocessing string) {
	data := n.Recipe.Data
	if n.hashesTurbo { // Go's decoder stands in for libjpeg-turbo, but the hash must stay that of the index; see adopt.
		data.Decoder = dataset.DecoderTurbo
	}
	preprocessing = preprocessingHash(&data, n.anyDecoder)
	if n.origin != nil { // The origin is an export's record of the model that it was exported from.
		return n.origin.Network, preprocessing
	}
	model := n.Recipe.Model
	// The manifest has the hash of the file of weights.
	parts := []any{model.Arch, n.Manifest.Files["model.safetensors"].SHA256}
	if model.Head == "none" { // without a head, the same weights give other features under another pooling
		parts = append(parts, model.Pool)
	}
	if strings.HasPrefix(model.Head, "plain_norm") { // such a head has a layer norm without parameters, which the weights do not show
		parts = append(parts, model.Pool, model.Head)
	}
	return hashOf(parts...), preprocessing
}

// HasNoRun reports whether the network is a pretrained model that metrix has neither trained nor exported.
func (n *Network) HasNoRun() bool { return n.Published && !n.FromExport }

// LacksOrigin reports whether the network is an export that cannot tell which model it was exported from.
func (n *Network) LacksOrigin() bool { return n.FromExport && n.origin == nil }

// PrepareAs adopts the preprocessing of an index, given the index's two hashes (see Identity). It does so only if the index
// was made by this model with another JPEG decoder, resize filter or fit (crop or squeeze). That happens because an export has
// Pillow's preprocessing unless it is pretrained.Export.Exact, while its run may have another. Any other index changes nothing, and
// neither does one that contradicts the fit that the user has chosen with SetFit.
func (n *Network) PrepareAs(indexNetwork, indexPreprocessing string) {
	ownNetwork, ownPreprocessing := n.Identity()
	if ownNetwork != indexNetwork { // Another model has made the index.
		return
	}
	if ownPreprocessing == indexPreprocessing { // There is nothing to adopt.
		return
	}
	// A hash cannot be inverted, so each candidate is hashed in turn, both without and with its JPEG decoder.
	for _, candidate := range n.otherPreprocessings() {
		for _, anyDecoder := range []bool{true, false} {
			if preprocessingHash(&candidate, anyDecoder) == indexPreprocessing {
				n.adopt(candidate, anyDecoder)
				return
			}
		}
	}
}

// adopt takes over the preprocessing of an index. If the index names libjpeg-turbo, and a published model lacks it on this machine
// (lacksTurbo), the model keeps Go's decoder, whose pixels differ only slightly. hashesTurbo then makes Identity hash the index's decoder.
// anyDecoder says that the index's hash leaves the decoder out.
func (n *Network) adopt(d recipe.Data, anyDecoder bool) {
	n.hashesTurbo = n.lacksTurbo && d.Decoder == dataset.DecoderTurbo
	if n.hashesTurbo {
		d.Decoder = dataset.DecoderGo
	}
	n.Recipe.Data = d
	n.anyDecoder = anyDecoder
}

// otherPreprocessings returns the preprocessings with which this model, its run or an export of it may have made an index.
func (n *Network) otherPreprocessings() []recipe.Data {
	asTrained := n.Recipe.Data
	if n.export != nil { // export is the recipe of the run that was exported.
		run := n.export.Data
		// Store is the size to which images are first shrunk, or 0, and Filter is the filter for resizing.
		asTrained.Store, asTrained.Decoder, asTrained.Filter = run.Store, run.Decoder, run.Filter
	}
	// Pillow's preprocessing has no first resize to data.store, and uses the exact bilinear filter.
	asPillow := asTrained
	asPillow.Store, asPillow.Decoder = 0, bestDecoder()
	if asPillow.Filter == dataset.FilterBilinear {
		asPillow.Filter = dataset.FilterExact
	}
	candidates := []recipe.Data{asPillow, asTrained}
	// The fit says whether images are cropped or squeezed. Both are possible unless the user has chosen one.
	if n.chosenFit == "" {
		for _, d := range []recipe.Data{n.Recipe.Data, asPillow, asTrained} {
			candidates = append(candidates, n.withFit(d, dataset.FitCrop), n.withFit(d, dataset.FitSqueeze))
		}
	}
	// An export takes Go's decoder on a machine without libjpeg-turbo, so the index may name the other decoder.
	for _, d := range slices.Clone(candidates) {
		for _, decoder := range []string{dataset.DecoderGo, dataset.DecoderTurbo} {
			d.Decoder = decoder
			candidates = append(candidates, d)
		}
	}
	return candidates
}

// bestDecoder returns libjpeg-turbo, which gives Pillow's pixels, if this machine has it, and otherwise Go's JPEG decoder.
func bestDecoder() string {
	if dataset.HasTurbo() {
		return dataset.DecoderTurbo
	}
	return dataset.DecoderGo
}

// preprocessingHash returns the hash of a preprocessing. anyDecoder leaves the JPEG decoder out, for models that take the best
// decoder that a machine has.
func preprocessingHash(d *recipe.Data, anyDecoder bool) string {
	decoder := d.Decoder
	if anyDecoder {
		decoder = ""
	}
	parts := []any{decoder, d.Store, d.ExifRotation, d.Resize, d.Size, d.Mean, d.Std}
	if d.Fit != dataset.FitCrop || d.Filter != dataset.FilterBilinear { // the defaults are left out, so that older indexes still match
		parts = append(parts, d.Fit, d.Filter)
	}
	if d.Width > 0 { // Width is 0 for a square input.
		parts = append(parts, d.Width)
	}
	return hashOf(parts...)
}

// hashOf returns the SHA-256 of the printed values, in hexadecimal.
func hashOf(parts ...any) string {
	sum := sha256.Sum256([]byte(fmt.Sprintln(parts...)))
	return hex.EncodeToString(sum[:])
}

// seal is the hash that binds the origin of an export to its architecture and its tensors. buffers are the running statistics of
// batch norms. unmerged has the tensors that an export with LoRA adapters stores besides these (weights.Model.Extra).
func seal(model recipe.Model, params, buffers []float32, unmerged []checkpoint.Tensor) string {
	sum := sha256.New()
	fmt.Fprintln(sum, model.Arch, model.Pool, model.Head)
	sum.Write(dtype.Bytes(params))
	sum.Write(dtype.Bytes(buffers))
	byName := func(a, b checkpoint.Tensor) int { return strings.Compare(a.Name, b.Name) }
	for _, t := range slices.SortedFunc(slices.Values(unmerged), byName) { // Another program may have saved them in another order.
		sum.Write(dtype.Bytes(t.Data))
	}
	return hex.EncodeToString(sum.Sum(nil))
}

// checkOrigin drops an export's origin if its tensors were changed after the export, as by training in another program.
// The export then counts as a model of its own.
func (n *Network) checkOrigin(params, buffers []float32, unmerged []checkpoint.Tensor) {
	if n.origin != nil && n.origin.Seal != seal(n.Recipe.Model, params, buffers, unmerged) {
		n.origin = nil
	}
}

// originOf returns the origin that a new export of the network records. m has the tensors that the export writes.
func (n *Network) originOf(m weights.Model) *pretrained.Origin {
	network, _ := n.Identity()
	return &pretrained.Origin{Network: network, Seal: seal(n.Recipe.Model, m.Params, m.Buffers, m.Extra)}
}
