package facts

import (
	"slices"
	"strings"
)

// Role says what a key of a recipe has to do with the model that the recipe trains.
type Role int

// The roles.
const (
	OfRun     Role = iota // nothing: it is about this run or its dataset
	Training              // it is part of how the model was trained, but does not change its embeddings
	Embedding             // it decides the embedding of an image
)

// RoleOf returns the role of a key. Every key of model and data describes the model unless it is listed here, so a new one is inherited,
// exported and compared without a further list.
func RoleOf(key string) Role {
	section, name, _ := strings.Cut(key, ".")
	name, _, _ = strings.Cut(name, ".")
	ofRun := map[string][]string{
		"data":  {"layout", "path", "pattern", "label", "protocol", "refit", "validation", "near_duplicates", "broken", "synth"},
		"model": {"features", "search", "search_images", "frozen", "head_init", "cut", "pretrained", "parent"},
	}
	training := []string{"augment", "positions", "lora", "drop_path", "batchnorm"}
	switch {
	case ofRun[section] == nil, slices.Contains(ofRun[section], name):
		return OfRun
	case slices.Contains(training, name):
		return Training
	}
	return Embedding
}
