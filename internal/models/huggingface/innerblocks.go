package huggingface

import (
	_ "embed"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/metrixml/metrix/internal/storage/disk"
)

// timm has no head on inner blocks, so the folder of such a model includes the code of its own architecture. A loader that
// ignores the code does not know the architecture's name, and fails instead of computing wrong embeddings.

const (
	innerArchitecture = "metrix_inner_blocks"
	timmCodeFile      = "inner_blocks.py"
	wrapperCodeFile   = "modeling_inner_blocks.py"
)

var (
	//go:embed code/inner_blocks.py
	timmCode []byte
	//go:embed code/modeling_inner_blocks.py
	wrapperCode []byte
)

// takeInnerBlocks makes the model's architecture the backbone of innerArchitecture, whose head takes the means of some inner blocks
// besides the pooled features. The blocks are those of model.Spec.InnerBlocks, in the numbering of timm's forward_intermediates.
// width is the number of features that their means add.
func (t *timmModel) takeInnerBlocks(width int) {
	indices := []int{2, 3}
	if depth, isTransformer := t.args["depth"].(int); isTransformer {
		indices = []int{depth/2 - 1, 3*depth/4 - 1, depth - 1}
	}
	t.args["backbone"] = t.architecture
	t.args["indices"] = indices
	t.architecture = innerArchitecture
	t.classifier = "embedding_head"
	t.innerFeatures = width
}

// writeCode writes the code of a model with inner blocks, and names it in the configuration.
func writeCode(folder string, t *timmModel, config map[string]any) error {
	t.args["in_features"] = t.features
	t.args["out_features"] = config["num_classes"]
	config["auto_map"] = map[string]string{
		"AutoModel":                       "modeling_inner_blocks.InnerBlocksModel",
		"AutoModelForImageClassification": "modeling_inner_blocks.InnerBlocksForImageClassification",
	}
	return errors.Join(disk.WriteFile(filepath.Join(folder, timmCodeFile), timmCode), disk.WriteFile(filepath.Join(folder, wrapperCodeFile), wrapperCode))
}

// notesOnCode returns notes on how to load a folder that has code, and how to get a model without code.
func notesOnCode(folder string) []string {
	return []string{
		fmt.Sprintf("The head takes inner blocks, so the folder has model code. Pass trust_remote_code=True to transformers and sentence-transformers; "+
			"for timm, first call runpy.run_path(%q). The model card shows all three.", filepath.Join(folder, timmCodeFile)),
		"For a model without code, repeat the training command with --set model.inner_blocks=no and another --out. A head search on the CPU reuses the cached features.",
	}
}
