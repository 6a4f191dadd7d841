package recipe

import (
	"slices"
	"strings"
)

// KeyRole says what a key of a recipe has to do with the model that the recipe trains.
type KeyRole int

// The roles.
const (
	RoleRun       KeyRole = iota // nothing: it is about this run or its dataset
	RoleTraining                 // it is part of how the model was trained, but does not change its embeddings
	RoleEmbedding                // it decides the embedding of an image
)

// RoleOf returns the role of a key. Every key of the sections model and data describes the model unless it is listed here,
// so a new key is inherited, exported and compared without a further list.
func RoleOf(key string) KeyRole {
	section, name, _ := strings.Cut(key, ".")
	name, _, _ = strings.Cut(name, ".")
	ofRun := map[string][]string{
		"data":  {"layout", "path", "pattern", "label", "protocol", "refit", "validation", "near_duplicates", "broken", "synth"},
		"model": {"features", "search", "search_images", "frozen", "head_init", "cut", "pretrained", "parent"},
	}
	training := []string{"augment", "positions", "lora", "drop_path", "batchnorm"}
	switch {
	case ofRun[section] == nil, slices.Contains(ofRun[section], name):
		return RoleRun
	case slices.Contains(training, name):
		return RoleTraining
	}
	return RoleEmbedding
}
