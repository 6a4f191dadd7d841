package job

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"path/filepath"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/message/usererror"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/vfs"
	"github.com/metrixml/metrix/recipe"
)

// findImages returns the location of a recipe's dataset: path if it is given, or else data.path. Without either, it returns a folder
// in the user's cache, and generates the synthetic images there if they are missing.
func findImages(ctx context.Context, path string, r *recipe.Recipe, events event.Sink) (string, error) {
	path = cmp.Or(path, r.Data.Path)
	switch {
	case path != "":
		return vfs.Abs(path), nil
	case r.Data.Synth.Classes == 0:
		return "", usererror.Mark(fmt.Errorf("recipe %s names no dataset; give its folder with --data", r.Name))
	}
	dir, cfg, err := SynthFolder(r.Data.Synth)
	if err != nil {
		return "", err
	}
	events.Detailf("Images: %d classes for training and %d for testing, generated in %s", cfg.Classes, cmp.Or(cfg.TestClasses, cfg.Classes), dir)
	return dir, dataset.Synth(ctx, dir, cfg)
}

// SynthFolder returns the cache folder of a synthetic dataset, and the configuration that generates it.
func SynthFolder(s recipe.Synth) (string, dataset.SynthConfig, error) {
	cfg := dataset.SynthConfig{Classes: s.Classes, TestClasses: s.TestClasses, Images: s.Images, Side: s.Side, Seed: s.Seed}
	if s.Kind != dataset.SynthProducts { // omitted from the hash, so that existing folders of this kind keep their names
		cfg.Kind = s.Kind
	}
	key, err := json.Marshal(cfg)
	if err != nil {
		return "", cfg, err
	}
	sum := sha256.Sum256(key)
	return filepath.Join(bucket.Cache(), "synth-"+hex.EncodeToString(sum[:6])), cfg, nil
}
