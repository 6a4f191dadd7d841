package recipe

import (
	"maps"
	"slices"

	"github.com/metrixml/metrix/metrix"
)

// This file applies layers to a resolution s, which is a recipe that is being resolved (resolve.go), and records which layer has
// stated each key. The hyperparameters of a loss are the one value that is merged across layers, and not replaced.
//
// A resolution embeds the Recipe with the values so far, and a decoder. The decoder holds the current layer, whose replacedSection is
// the section that an override replaces as a whole, or "". Its statedAt maps each stated key to its place: a file and a line, or an
// override. s.byKey describes every key that exists. A key or a section is named by its path, such as loss.params.

// layerKind is the kind of layer that has set a key. No rule looks at it; notes and the migration do.
type layerKind int

const (
	fromFile     layerKind = iota // a recipe file
	fromOverride                  // --set
	fromPin                       // a call of pin, for a resumed run, for a recipe of an earlier release, or by a Completer
)

// statement is what is known about the layer that has set a key last.
type statement struct {
	source        layerKind
	layer         int // 1 for the first file; a later layer has a higher number
	rows, classes int // the rows and classes of the batch after that layer
}

// builtInPart is the state of a recipe after the last built-in file among its layers.
type builtInPart struct {
	layer  int               // the number of that file's layer; 0 if there is no such file
	recipe Recipe            // the values after that layer, without any rule
	keys   map[string]string // the keys that are stated up to that file, with their places
}

// statedParams are the hyperparameters of the loss in one layer.
type statedParams struct {
	values map[string]float64
	source layerKind
	form   string // the loss that the layer names beside them, or empty
}

// apply decodes a layer into the recipe, and records the keys that it sets.
func (s *resolution) apply(l layer, from layerKind) error {
	// The method section decodes the layer's YAML tree into the whole recipe, whose path is "". It lists the keys in s.layerKeys.
	s.layer = l
	s.layerKeys = nil
	if err := s.section(s.Recipe, "", l.root); err != nil {
		return err
	}
	s.layerCount++ // the number of this layer
	// A layer can take back a statement, by the value auto or by replacing a whole section. The decoder has then removed the key from
	// s.statedAt, and s.statements must follow. A pin of a single key takes back nothing, so it skips this scan, since pins are many.
	if from != fromPin || l.replacedSection != "" {
		maps.DeleteFunc(s.statements, func(key string, _ statement) bool { return !s.stated(key) })
	}
	for _, key := range s.layerKeys {
		s.statements[key] = statement{source: from, layer: s.layerCount, rows: s.batchSize(), classes: s.Batch.Classes}
	}
	// Every stated number of classes is remembered, also one that a later layer replaces.
	if slices.Contains(s.layerKeys, "batch.classes") {
		s.statedClasses = append(s.statedClasses, s.Batch.Classes)
	}
	// The loss may be a sum. Its first term is in the section loss itself, and termPaths are the sections of the further ones.
	s.params = s.appendLayerParams(s.params, "loss", s.Loss.firstTerm(), from)
	for _, path := range termPaths() {
		s.termParams[path] = s.appendLayerParams(s.termParams[path], path, *s.Loss.termAt(path), from)
	}
	return nil
}

// appendLayerParams appends the hyperparameters that the current layer has for the loss in the section at path to those of the earlier
// layers. loss is that section as just decoded. The decoder makes a new map for each layer, so loss.Params has this layer's values only.
func (s *resolution) appendLayerParams(earlier []statedParams, path string, loss Term, from layerKind) []statedParams {
	// If an override replaces the whole section, the earlier hyperparameters go with it.
	if s.replacedSection == "loss" || s.replacedSection == path {
		earlier = nil
	}
	if !slices.Contains(s.layerKeys, path+".params") {
		return earlier
	}
	p := statedParams{values: loss.Params, source: from}
	if slices.Contains(s.layerKeys, path+".form") {
		p.form = loss.Form
	}
	return append(earlier, p)
}

// mergeAllParams gives each loss of the sum the hyperparameters of all layers. Until then, it has only those of the last layer with any.
func (s *resolution) mergeAllParams() {
	s.Loss.Params = s.mergeParams(s.params, "loss", s.Loss.Form)
	for _, path := range termPaths() {
		t := s.Loss.termAt(path)
		t.Params = s.mergeParams(s.termParams[path], path, t.Form)
	}
}

// mergeParams merges the hyperparameters that all layers have for the section at path, name by name. finalForm is the section's loss
// after the last layer. An empty mapping clears the earlier hyperparameters. A layer that names a loss with its parameters drops the
// earlier parameters that are not for that loss. For this, all overrides count as one layer.
func (s *resolution) mergeParams(layers []statedParams, path, finalForm string) map[string]float64 {
	var kept []statedParams
	for _, current := range layers {
		kept = slices.DeleteFunc(kept, func(earlier statedParams) bool {
			if len(current.values) == 0 {
				return true
			}
			namedForm := current.form
			// Each override is a layer of its own, so the loss and its parameters come in different ones. If any override names the
			// loss, an override's parameters drop a file's as if they stood beside that name.
			if current.source == fromOverride && earlier.source == fromFile && s.statedBy(fromOverride, path+".form") {
				namedForm = finalForm
			}
			return namedForm != "" && !earlier.areFor(namedForm)
		})
		kept = append(kept, current)
	}
	merged := map[string]float64{}
	// Parameters that stand beside the name of another loss than the final one are left out.
	for _, current := range kept {
		if current.form == "" || current.form == finalForm {
			maps.Copy(merged, current.values)
		}
	}
	return merged
}

// areFor reports whether the hyperparameters stand beside the name of a loss, or beside no name and fit that loss.
func (p statedParams) areFor(form string) bool {
	if p.form != "" {
		return p.form == form
	}
	// NewForm fails if the loss has no such hyperparameters, or cannot have these values.
	_, err := metrix.NewForm(form, p.values)
	return err == nil
}

// stated reports whether a layer has set a key.
func (s *resolution) stated(key string) bool { return s.statedAt[key] != "" }

// statedBy reports whether a layer of some kind has set a key last.
func (s *resolution) statedBy(kind layerKind, key string) bool {
	statement, stated := s.statements[key]
	return stated && statement.source == kind
}

// inBase reports whether the value of a key comes from the first file.
func (s *resolution) inBase(key string) bool { return s.statements[key].layer == 1 }

// isOfBuiltIn reports whether the value of a key comes from a built-in recipe.
func (s *resolution) isOfBuiltIn(key string) bool {
	return s.stated(key) && s.statements[key].layer <= s.builtIn.layer
}

// tellChosen passes each key that the user's own files and overrides state, with its value, to the callback Facts.Chosen. The keys of
// a built-in recipe are no choice of the user, and neither are those of a run's recipe.yaml, which states every key.
func (in input) tellChosen() {
	if in.facts.Chosen == nil {
		return
	}
	s, err := in.stackLayers(in.files) // applies the files and the overrides, without any rule
	if err != nil {                    // input.resolve meets the same error, and reports it.
		return
	}
	for key := range s.byKey {
		// A first file with all keys is taken for a run's recipe.yaml. A pinned key is no choice of the user either.
		isFromStoredRecipe := s.baseHasAllKeys && s.inBase(key) || s.statedBy(fromPin, key)
		if s.stated(key) && !s.isOfBuiltIn(key) && !isFromStoredRecipe {
			in.facts.Chosen(key, s.value(key))
		}
	}
}

// pin sets a key as if a layer had done so, and keeps the rules from changing it. setting has the form of an override, such as
// "optimizer.lr=1e-4". origin is what errors give as the source of the value.
func (s *resolution) pin(setting, origin string) error {
	l, err := override(setting) // a layer with this one key
	if err != nil {
		return err
	}
	l.file = origin
	earlierParams := s.Loss.Params
	if err := s.apply(l, fromPin); err != nil {
		return err
	}
	for _, key := range s.layerKeys {
		s.pinned[key] = true
	}
	// A pin of one hyperparameter keeps the others, and leaves loss.params open to the rules. apply has replaced the whole map.
	if slices.Contains(s.layerKeys, "loss.params") && l.replacedSection == "" {
		maps.Copy(earlierParams, s.Loss.Params)
		s.Loss.Params = earlierParams
		s.pinned["loss.params"] = false
	}
	return nil
}

// isComplete reports whether the layers so far set every key, as a stored recipe does. They may lack the keys in except.
func (s *resolution) isComplete(except ...string) bool {
	for key, f := range s.byKey {
		// A field with an olderValue was added in a later release, so a stored recipe may lack it.
		mayLack := f.olderValue != "" || slices.Contains(except, key)
		if !mayLack && !s.stated(key) {
			return false
		}
	}
	return true
}
