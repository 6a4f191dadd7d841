package kube

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/recipe"
)

// move maps the paths that a run has in its pods to the paths on this machine.
type move struct {
	from, to          string // the run's folder in the pods, and on this machine
	model, localModel string // the run's initial model in the pods, and on this machine
}

// apply rewrites the runs in a folder as if this machine had trained them. The weights stay as they are.
func (m move) apply(folder string) error {
	return filepath.WalkDir(folder, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.IsDir() {
			return err
		}
		if rundir.Holds(path) { // the folder has a run
			err = m.applyToRun(path)
		}
		if _, isCheckpoint := checkpoint.StepOf(d.Name()); isCheckpoint && m.model != m.localModel {
			err = errors.Join(err, m.applyToCheckpoint(path))
		}
		return err
	})
}

// applyToRun rewrites the output folder of one run: the initial model in its stored recipe, and the paths in its result.
func (m move) applyToRun(out string) error {
	// The coordinator's log has the pods' recipe and paths, and a resumed run does not need it.
	if err := os.RemoveAll(rundir.Coordinator(out)); err != nil {
		return err
	}
	r, err := rundir.Begun(out) // the stored recipe, or nil if there is none
	if r != nil && m.model != m.localModel {
		r, err = m.recipe(r.Canonical())
		if err == nil {
			err = rundir.WriteRecipe(out, r)
		}
	}
	if err != nil {
		return err
	}
	return rewrite(rundir.ResultFile(out), func(text []byte) ([]byte, error) {
		return bytes.ReplaceAll(text, jsonPrefix(m.from), jsonPrefix(m.to)), nil
	})
}

// jsonPrefix is how the paths below a folder begin in JSON, such as "/runs/a/ with only the opening quote.
func jsonPrefix(folder string) []byte {
	text, _ := json.Marshal(folder + "/") // a string always marshals
	return text[:len(text)-1]
}

// applyToCheckpoint rewrites the recipe in a manifest, from which a run resumes and a model card is made.
func (m move) applyToCheckpoint(folder string) error {
	return rewrite(filepath.Join(folder, "manifest.json"), func(text []byte) ([]byte, error) {
		var manifest checkpoint.Manifest
		if json.Unmarshal(text, &manifest) != nil { // a damaged checkpoint, which readers skip, must not keep the run from arriving
			return text, nil
		}
		r, err := m.recipe([]byte(manifest.Recipe))
		if err != nil {
			return nil, err
		}
		manifest.Recipe, manifest.RecipeHash = string(r.Canonical()), r.Hash()
		text, err = json.MarshalIndent(manifest, "", "  ")
		return append(text, '\n'), err
	})
}

// recipe parses a recipe of the run, and replaces its initial model by the local one.
func (m move) recipe(text []byte) (*recipe.Recipe, error) {
	return recipe.Parse("the recipe of "+m.from, text, []string{"model.pretrained=" + strconv.Quote(m.localModel)})
}

// rewrite changes a file, if there is one.
func rewrite(file string, change func([]byte) ([]byte, error)) error {
	text, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		text, err = change(text)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	return disk.WriteFile(file, text)
}
