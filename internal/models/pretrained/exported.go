package pretrained

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/models/weights"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/recipe"
)

// metrix export writes either a folder for timm, with a config.json, or a single file of weights. This file reads both back.

// These constants name what metrix export adds to a folder for timm. timm has one linear classifier where metrix may have a
// projection and a residual head, so those tensors are converted. The unconverted tensors, the "originals", are stored too, so
// that metrix loads the same weights as before the export.
const (
	ExportKey    = "metrix" // the key of the Export in config.json
	ExportFormat = 2        // the Export.Format that this release writes, and the highest that it reads

	// OriginalsFile is in a subfolder, since timm before 1.0.29 fails on a folder with two safetensors files.
	OriginalsFile = "metrix/originals.safetensors"
	// FlatOriginalsFile replaces OriginalsFile in the folders of format 1.
	FlatOriginalsFile = "metrix.safetensors"

	// UnmergedPrefix begins the names of LoRA's adapters, and of the weights from before the adapters were merged into them. An
	// exported file has these tensors beside the others, and a folder has them in OriginalsFile.
	UnmergedPrefix = "metrix.unmerged."
)

// OriginalsFiles lists the names that the file of originals can have, relative to the folder of an export.
func OriginalsFiles() []string { return []string{OriginalsFile, FlatOriginalsFile} }

// Export is the description of a model that every export of metrix carries: in config.json of a folder, or in the metadata of a file.
type Export struct {
	Format    int      `json:"format"`
	Recipe    string   `json:"recipe"`              // the run's recipe as text, with the architecture, the head and the preprocessing
	Threshold *float64 `json:"threshold,omitempty"` // the similarity below which a search answers "unknown"; nil for none
	// Classes has the classes that the model was trained on, encoded as in a checkpoint's manifest; nil if they are unknown.
	Classes *string `json:"class_hashes,omitempty"`
	// Images has the content hashes of the files that the model was fitted on, as package trained encodes them; nil if they are unknown.
	Images *string `json:"image_hashes,omitempty"`
	// BackboneImages is like Images, for the backbone alone. It is nil unless a head search has fitted the model.
	BackboneImages *string `json:"backbone_image_hashes,omitempty"`
	// Origin is nil in the exports of earlier releases.
	Origin *Origin `json:"origin,omitempty"`

	// Exact says that metrix computes the model with the preprocessing, the precision and the kernels of its recipe. Its embeddings
	// then equal those of its run, bit for bit. Otherwise metrix computes in f32, and for a folder it preprocesses as Pillow does.
	Exact bool `json:"exact,omitempty"`
	// Unmerged says that the export has the tensors with UnmergedPrefix.
	Unmerged bool `json:"unmerged,omitempty"`
	// Converted names the tensors that only other programs use. In a folder, the tensors of OriginalsFile replace them.
	Converted []string `json:"converted"`

	// Weights and Originals are the hashes of the two tensor files of an exported folder.
	Weights   string `json:"weights_sha256"`
	Originals string `json:"originals_sha256"`

	// Diagonal is set only in an exported file, where FoldIdentity has added the identity to the matrix of a residual head. It has
	// the matrix's former diagonal, as the bits of float32 values, so that the addition can be undone exactly.
	Diagonal []uint32 `json:"residual_diagonal,omitempty"`

	recipe   *recipe.Recipe // Recipe after parsing, with model.lora set to 0
	loraRank int            // rank of the LoRA adapters that the export has unmerged
	inFile   bool           // the Export comes from the metadata of the weights file
}

// Origin identifies the model that was exported, so that the export can search that model's indexes.
type Origin struct {
	Network string `json:"network"` // the model hash that those indexes record
	Seal    string `json:"seal"`    // a hash of the exported tensors; the origin holds only while they match it
}

// parseExport returns the Export in the text of a config.json, or nil if metrix has not written that file.
func parseExport(config []byte) (*Export, error) {
	var keys map[string]json.RawMessage
	if json.Unmarshal(config, &keys) != nil || keys[ExportKey] == nil {
		return nil, nil
	}
	return decodeExport(keys[ExportKey], "config.json")
}

// decodeExport decodes the value of ExportKey. place says where the value was found, for error messages.
func decodeExport(text []byte, place string) (*Export, error) {
	e := new(Export)
	err := json.Unmarshal(text, e)
	// The format is checked before the error, since a newer format may be the reason why the text cannot be decoded.
	if e.Format > ExportFormat {
		return nil, fmt.Errorf("a newer metrix has exported it: it has format %d, and this version reads up to %d", e.Format, ExportFormat)
	}
	if err == nil {
		e.recipe, err = recipe.ParseStored("its recipe", []byte(e.Recipe))
	}
	if err != nil {
		return nil, fmt.Errorf("the key %s of %s cannot be read: %w; export the run again", ExportKey, place, err)
	}
	if e.Unmerged {
		e.loraRank = e.recipe.Model.LoRA
	}
	e.recipe.Model.LoRA = 0 // A run that starts from the export takes the merged weights.
	if err := e.recipe.ValidateModel(); err != nil {
		return nil, err
	}
	return e, nil
}

// Export returns the description that metrix export has given the network, or nil. It is known once Describe, Recipe or Tensors
// has succeeded.
func (n *Network) Export() *Export { return n.export }

// Exported returns the recipe of the run that metrix has exported as this network, or nil. It is known as soon as Export is.
func (n *Network) Exported() *recipe.Recipe {
	if n.export == nil {
		return nil
	}
	return n.export.recipe
}

// findOriginals returns the path of the file of originals, and checks that it was exported together with the weights.
func (n *Network) findOriginals(ctx context.Context) (path string, err error) {
	name := OriginalsFile
	if n.export.Format < 2 {
		name = FlatOriginalsFile
	}
	// n.openFile returns the local path of one of the model's files, which it downloads if necessary.
	path, err = n.openFile(ctx, name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	// fetch brings the weights to this machine, and sets n.SHA256 to their hash.
	if err := n.fetch(ctx); err != nil {
		return "", err
	}
	// hash returns "" for a missing file. That matches an export without originals, whose recorded hash is empty too.
	if sum, _ := n.hash(path); n.SHA256 != n.export.Weights || sum != n.export.Originals {
		return "", fmt.Errorf("the weights in %s have changed since metrix exported them, or %s is missing; export the run again, "+
			"or remove the key %s from config.json to load the backbone without its head", n.Name, name, ExportKey)
	}
	return path, nil
}

// restore undoes what an export has converted for other programs. It restores the diagonal of a residual head, drops the converted
// tensors, and adds the originals from n.originals, the path that findOriginals has returned. It overwrites the slice tensors.
func (n *Network) restore(e *Export, tensors []checkpoint.Tensor) ([]checkpoint.Tensor, error) {
	if err := e.unfoldIdentity(tensors); err != nil {
		return nil, fmt.Errorf("%s: %w", n.Name, err)
	}
	var originals []checkpoint.Tensor
	var err error
	if e.Originals != "" {
		originals, err = weights.Load(n.originals)
	}
	unconverted := slices.DeleteFunc(tensors, func(t checkpoint.Tensor) bool { return slices.Contains(e.Converted, t.Name) })
	return append(unconverted, originals...), err
}

// exportedRecipe returns the recipe of an exported model, with its head.
func (n *Network) exportedRecipe() (*recipe.Recipe, error) {
	runRecipe := n.export.recipe
	// Settings returns the run's values of some keys as overrides, "key=value". recipeOf makes a recipe of the network from these.
	settings := runRecipe.Settings(embeddingKeys()...)
	// These keys change the last bits of an embedding. model.features counts since cached features take other kernels, and model.cut
	// since the features may be rounded between the backbone and the head.
	if n.export.Exact {
		settings = append(settings, runRecipe.Settings("model.features", "model.cut", "engine.precision", "engine.layout", "engine.kernels", "engine.attention")...)
	}
	if n.export.loraRank > 0 {
		settings = append(settings, fmt.Sprint("model.lora=", n.export.loraRank))
	}
	// Without the run's own preprocessing, Pillow's is imitated. It has no first resize to data.store, and its bilinear filter is the
	// one that metrix calls exact. Package trained may replace the decoder, whose choice depends on the machine.
	if !n.HasRunPixels() {
		settings = append(settings, "data.store=0", "data.decoder="+dataset.DecoderGo)
		if runRecipe.Data.Filter == dataset.FilterBilinear {
			settings = append(settings, "data.filter="+dataset.FilterExact)
		}
	}
	if n.export.Threshold != nil {
		settings = append(settings, fmt.Sprint("eval.threshold=", *n.export.Threshold))
	}
	return n.recipeOf(settings)
}

// embeddingKeys returns the recipe keys that decide a model's embeddings: its architecture, its head and its preprocessing.
func embeddingKeys() (keys []string) {
	for _, section := range recipe.Reference() {
		for _, key := range section.Keys {
			if recipe.RoleOf(key.Path) == recipe.RoleEmbedding {
				keys = append(keys, key.Path)
			}
		}
	}
	return keys
}

// HasRunPixels reports whether the network is an export that decodes and resizes images as its run does. All exports do, except
// the folders that are not Exact.
func (n *Network) HasRunPixels() bool { return n.export != nil && (n.export.Exact || n.export.inFile) }
