// Package huggingface writes a network as a model folder of the Hugging Face Hub, in timm's format. timm loads that, and so do transformers,
// through its TimmWrapper, and sentence-transformers. The embedding head is the classifier: the logits, normalised, are the embedding.
package huggingface

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"

	"github.com/metrixml/metrix/internal/message/usererror"
	"github.com/metrixml/metrix/internal/models/pretrained"
	"github.com/metrixml/metrix/internal/models/trained"
	"github.com/metrixml/metrix/internal/models/weights"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/internal/storage/disk"
)

// Format is the value of metrix export --format.
const Format = "huggingface"

// The files of an exported folder, in addition to pretrained.OriginalsFile.
const (
	weightsFile   = "model.safetensors"
	processorFile = "preprocessor_config.json"
	cardFile      = "README.md"
	configFile    = "config.json"
)

// Export writes the model to a folder that is missing or empty. With overwrite it replaces the files of an earlier export,
// and leaves other files alone. It returns notes on loading the model in Python. All files are written before the first is moved
// into the folder, so only a failure to move one can leave a mixture.
// n describes the model, and m, the result of n.Exported, has its weights.
func Export(ctx context.Context, folder string, n *trained.Network, m weights.Model, overwrite bool) (notes []string, err error) {
	timm, err := convert(m, n.Recipe.Model) // the model in timm's form
	var pretrainedCfg map[string]any        // timm's pretrained_cfg, which has the preprocessing
	if err == nil {
		pretrainedCfg, err = pretrainedConfig(&n.Recipe.Data, timm, m.Network.Dim)
	}
	if err != nil {
		return nil, usererror.Mark(fmt.Errorf("timm and transformers cannot compute this model: %w; --format onnx exports any", err))
	}
	for _, tensor := range timm.tensors {
		if slices.ContainsFunc(tensor.Data, func(v float32) bool { return math.IsNaN(float64(v)) || math.IsInf(float64(v), 0) }) {
			return nil, fmt.Errorf("%s has a NaN or Inf value: the training has diverged", tensor.Name)
		}
	}
	// timm.tensors are what timm loads, and timm.originals are metrix's own tensors that the conversion has changed.
	// m.Extra has the tensors from before LoRA was merged, which only metrix loads.
	timm.originals = append(timm.originals, m.Extra...)
	folder = filepath.Clean(folder)
	release, err := disk.Claim(folder) // This keeps other commands from writing the folder meanwhile.
	if err != nil {
		return nil, usererror.Mark(err)
	}
	defer release()
	temp, err := makeTempFolder(folder, overwrite)
	if err != nil {
		return nil, usererror.Mark(err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(temp)) }()
	if err := write(ctx, temp, n, n.Description(m), timm, pretrainedCfg); err != nil {
		return nil, fmt.Errorf("export to %s: %w", folder, err)
	}
	if timm.minVersion != oldestTimm { // minVersion is the first version of timm that loads the model.
		notes = append(notes, fmt.Sprintf("This architecture needs timm %s or later.", timm.minVersion))
	}
	// The head also takes the means of inner blocks, so the folder has model code.
	if timm.innerFeatures > 0 {
		notes = append(notes, notesOnCode(folder)...)
	}
	notes = append(notes, differences(n.Recipe)...) // what it takes for Python to compute the same embeddings as metrix
	return notes, publish(temp, folder)
}

// makeTempFolder checks that folder may take an export, and creates the folder in which the files are written first. That is inside
// folder or beside it, so that the files can then be moved within one file system.
func makeTempFolder(folder string, overwrite bool) (string, error) {
	parent := folder
	entries, err := os.ReadDir(folder)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		parent = filepath.Dir(folder)
	case err != nil:
		return "", fmt.Errorf("%w; give --out a folder", err)
	case len(entries) > 0 && !overwrite:
		return "", fmt.Errorf("%s is not empty; --force replaces the files of the model in it", folder)
	}
	temp, err := os.MkdirTemp(parent, ".exporting-")
	if err != nil {
		return "", fmt.Errorf("%s cannot be written (%w); create its parent, or choose another with --out", folder, errors.Unwrap(err))
	}
	return temp, nil
}

// write writes all files to an empty folder. description is metrix's own part of config.json, and cfg is timm's pretrained_cfg.
// The originals are metrix's tensors from before their conversion for timm; with them metrix loads the same weights.
func write(ctx context.Context, folder string, n *trained.Network, description pretrained.Export, t *timmModel, cfg map[string]any) (err error) {
	// The description names the tensors that exist only in timm's form, and has the hashes of the two files of tensors.
	description.Converted = t.converted
	description.Weights, err = writeTensors(filepath.Join(folder, weightsFile), t.tensors)
	if err != nil {
		return err
	}
	if len(t.originals) > 0 {
		description.Originals, err = writeTensors(filepath.Join(folder, pretrained.OriginalsFile), t.originals)
		if err != nil {
			return err
		}
	}
	// An image processor of transformers is needed only for a crop that timm's transform cannot reproduce.
	if processor := processorConfig(&n.Recipe.Data); processor != nil {
		if err := writeJSON(filepath.Join(folder, processorFile), processor); err != nil {
			return err
		}
	}
	if err := writeModules(folder, t); err != nil { // the files that describe the model to sentence-transformers
		return err
	}
	cardText, err := card(ctx, n, t) // the model card
	if err != nil {
		return err
	}
	// These are the keys of timm's config.json. Its num_classes is the dimension of the embedding, since the head is the classifier.
	config := map[string]any{
		"architecture": t.architecture, "num_classes": cfg["num_classes"], "num_features": t.features, "global_pool": t.pool,
		"model_args": t.args, "pretrained_cfg": cfg, pretrained.ExportKey: description,
	}
	// A head on inner blocks needs model code. writeCode names that code in config, so config is written after it.
	if t.innerFeatures > 0 {
		err = writeCode(folder, t, config)
	}
	return errors.Join(err, disk.WriteFile(filepath.Join(folder, cardFile), cardText), writeJSON(filepath.Join(folder, configFile), config))
}

// writeTensors writes a safetensors file, and returns its SHA-256.
func writeTensors(path string, tensors []checkpoint.Tensor) (hash string, err error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o777); err != nil {
		return "", err
	}
	sum := sha256.New()
	// Rewrite gives the function a file to fill, which then replaces path.
	err = disk.Rewrite(path, func(f *os.File) error {
		sum.Reset() // Rewrite calls this function again if the disk was full.
		return errors.Join(checkpoint.WriteTensors(io.MultiWriter(f, sum), tensors), f.Sync())
	})
	return hex.EncodeToString(sum.Sum(nil)), err
}

// writeJSON writes v to a file as indented JSON.
func writeJSON(path string, v any) error {
	text, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return err
	}
	return disk.WriteFile(path, append(text, '\n'))
}

// publish moves the files from temp to folder, the configuration last, and removes files that only an earlier export had.
func publish(temp, folder string) error {
	// names has every file that any export can have: also those for sentence-transformers, and the model code for inner blocks.
	names := slices.Concat([]string{weightsFile}, pretrained.OriginalsFiles(),
		[]string{processorFile, denseWeightsFile, denseConfigFile, transformerFile, modulesFile, timmCodeFile, wrapperCodeFile, cardFile, configFile})
	for _, name := range names {
		if err := moveOrRemove(filepath.Join(temp, name), filepath.Join(folder, name)); err != nil {
			return err
		}
	}
	return nil
}

// moveOrRemove moves the file from to the path to. If from does not exist, it removes to.
func moveOrRemove(from, to string) error {
	if _, err := os.Stat(from); errors.Is(err, fs.ErrNotExist) {
		if err := os.Remove(to); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(to), 0o777); err != nil {
		return err
	}
	return disk.Replace(from, to)
}
