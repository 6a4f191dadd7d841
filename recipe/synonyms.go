package recipe

import (
	"path"
	"regexp"
	"slices"
	"strings"
)

// elsewhere maps the option names of other tools to the equivalent settings of a recipe, with example values.
var elsewhere = map[string]string{
	"epochs": "train.epochs=40", "max_epochs": "train.epochs=40", "num_epochs": "train.epochs=40", "num_train_epochs": "train.epochs=40",
	"steps": "train.steps=1000", "max_steps": "train.steps=1000", "iterations": "train.steps=1000",
	"patience": "train.patience=5", "early_stopping": "train.patience=5",
	"lr": "optimizer.lr=1e-4", "learning_rate": "optimizer.lr=1e-4", "base_lr": "optimizer.lr=1e-4",
	"weight_decay": "optimizer.weight_decay=1e-4", "wd": "optimizer.weight_decay=1e-4",
	"optimizer": "optimizer.name=adamw", "optim": "optimizer.name=adamw", "opt": "optimizer.name=adamw",
	"batch_size": "batch.classes=16 batch.images=4", "bs": "batch.classes=16 batch.images=4", "train_batch_size": "batch.classes=16 batch.images=4",
	"device": "engine.name=auto", "gpu": "engine.name=xla", "gpus": "batch.gpus=4", "cuda": "engine.name=xla", "cpu": "engine.name=onednn",
	"precision": "engine.precision=bf16", "amp": "engine.precision=bf16", "bf16": "engine.precision=bf16", "fp16": "engine.precision=bf16",
	"image_size": "data.size=224", "img_size": "data.size=224", "input_size": "data.size=224", "imgsz": "data.size=224",
	"model": "model.pretrained=facebook/dinov2-small", "backbone": "model.pretrained=facebook/dinov2-small", "arch": "model.arch=resnet50",
	"pretrained": "model.pretrained=facebook/dinov2-small", "weights": "model.pretrained=facebook/dinov2-small",
	"dim": "model.dim=128", "embedding_size": "model.dim=128", "embedding_dim": "model.dim=128", "embed_dim": "model.dim=128",
	"loss": "loss.form=triplet", "margin": "loss.params.margin=0.2", "seed": "seed=1", "random_seed": "seed=1",
}

// Elsewhere returns the settings, key=value, that correspond to another tool's option name. It returns none for an unknown name.
func Elsewhere(name string) []string {
	return strings.Fields(elsewhere[strings.ReplaceAll(strings.ToLower(name), "-", "_")])
}

// suggestSynonym suggests the keys that correspond to another tool's option name, which was written in a section or at the top
// level.
func suggestSynonym(section, key string) string {
	settings := Elsewhere(key)
	if len(settings) == 0 {
		settings = Elsewhere(path.Base(section) + "_" + key)
	}
	if len(settings) == 0 {
		return ""
	}
	for i, s := range settings {
		settings[i], _, _ = strings.Cut(s, "=")
		ofLoss, found := strings.CutPrefix(settings[i], "loss.")
		if found && slices.Contains(termPaths(), section) { // A further term has its own keys.
			settings[i] = join(section, ofLoss)
		}
	}
	return " (did you mean " + strings.Join(settings, " and ") + "?)"
}

// publishedViT is how others write the size and the patch of a vision transformer: vit_small_patch14_dinov2, ViT-B/16.
var publishedViT = regexp.MustCompile(`vit[-_/]?([sbl])(?:mall|ase|arge)?[-_/]?(?:patch|p)?(14|16)`)

// architecture suggests the value of model.arch that corresponds to another library's name of a model.
func architecture(word string, known []string) string {
	word = strings.ToLower(word)
	if m := publishedViT.FindStringSubmatch(word); m != nil {
		word = "vit_" + m[1] + m[2]
	}
	best := ""
	for _, name := range known {
		if strings.HasPrefix(word, name) && len(name) > len(best) {
			best = name
		}
	}
	if best == "" {
		return ""
	}
	return " (did you mean " + best + "? A pretrained model is chosen with model.pretrained, such as facebook/dinov2-small)"
}
