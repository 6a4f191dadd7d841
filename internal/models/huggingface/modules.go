package huggingface

import (
	"errors"
	"path/filepath"

	"github.com/metrixml/metrix/internal/storage/checkpoint"
)

// The files of sentence-transformers.
const (
	modulesFile      = "modules.json"
	transformerFile  = "sentence_bert_config.json"
	denseFolder      = "1_Dense"
	denseConfigFile  = denseFolder + "/" + configFile
	denseWeightsFile = denseFolder + "/" + weightsFile
)

// writeModules describes the model to sentence-transformers, which loads it with AutoModel and so without its classifier.
// A Dense module therefore has a copy of the classifier.
func writeModules(folder string, t *timmModel) error {
	weight, bias := t.tensors[t.index(t.classifier+".weight")], t.tensors[t.index(t.classifier+".bias")]
	weight.Name, bias.Name = "linear.weight", "linear.bias"
	if _, err := writeTensors(filepath.Join(folder, denseWeightsFile), []checkpoint.Tensor{weight, bias}); err != nil {
		return err
	}
	transformer := map[string]any{
		"transformer_task": "feature-extraction", "module_output_name": "sentence_embedding",
		"modality_config": map[string]any{"image": map[string]string{"method": "forward", "method_output_name": "pooler_output"}},
	}
	const modules = "sentence_transformers.base.modules."
	return errors.Join(
		writeJSON(filepath.Join(folder, transformerFile), transformer),
		writeJSON(filepath.Join(folder, denseConfigFile), map[string]any{
			"in_features": t.features, "out_features": len(bias.Data), "bias": true, "activation_function": "torch.nn.modules.linear.Identity",
		}),
		writeJSON(filepath.Join(folder, modulesFile), []map[string]any{
			{"idx": 0, "name": "0", "path": "", "type": modules + "transformer.Transformer"},
			{"idx": 1, "name": "1", "path": denseFolder, "type": modules + "dense.Dense"},
			{"idx": 2, "name": "2", "path": "2_Normalize", "type": modules + "normalize.Normalize"},
		}))
}
