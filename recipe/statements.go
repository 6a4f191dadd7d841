package recipe

import (
	"maps"
	"slices"

	"github.com/metrixml/metrix/metrix"
)

// layerKind is the kind of layer that has set a key. No rule looks at it; notes and the migration do.
type layerKind int

const (
	fromFile     layerKind = iota
	fromOverride           // --set
	fromPin                // the run that is resumed, a recipe that was written out by an earlier release, or a Completer
)

// statement is what is known about the layer that has set a key last.
type statement struct {
	source        layerKind
	layer         int // 1 for the first file; a later layer has a higher number
	rows, classes int // the rows and classes of the batch after that layer
}

// builtInPart is the state of a recipe after the last built-in file among its layers.
type builtInPart struct {
	layer  int // the number of that file's layer; 0 if there is no such file
	recipe Recipe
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
	// The decoder sets the values, and lists the keys of this layer in s.layerKeys.
	s.layer = l
	s.layerKeys = nil
	if err := s.section(s.Recipe, "", l.root); err != nil {
		return err
	}
	s.layers++
	// A layer can take back a statement, by the value auto or by replacing a whole section (l.replacedSection). Other pins skip this pass,
	// since they are many and remove no statement.
	if from != fromPin || l.replacedSection != "" {
		maps.DeleteFunc(s.statements, func(key string, _ statement) bool { return !s.stated(key) })
	}
	for _, key := range s.layerKeys {
		s.statements[key] = statement{source: from, layer: s.layers, rows: s.rows(), classes: s.Batch.Classes}
	}
	if slices.Contains(s.layerKeys, "batch.classes") {
		s.statedClasses = append(s.statedClasses, s.Batch.Classes)
	}
	s.params = s.withLayer(s.params, "loss", s.Loss.first(), from)
	for _, path := range termPaths() {
		s.termParams[path] = s.withLayer(s.termParams[path], path, *s.Loss.termAt(path), from)
	}
	return nil
}

// withLayer adds the hyperparameters that the current layer has for the loss in a section to those of the earlier layers.
func (s *resolution) withLayer(earlier []statedParams, path string, loss Term, from layerKind) []statedParams {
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

// mergeAllParams gives each loss of the sum the hyperparameters of all layers.
func (s *resolution) mergeAllParams() {
	s.Loss.Params = s.mergeParams(s.params, "loss", s.Loss.Form)
	for _, path := range termPaths() {
		t := s.Loss.termAt(path)
		t.Params = s.mergeParams(s.termParams[path], path, t.Form)
	}
}

// mergeParams merges the hyperparameters that all layers have for a section's loss, name by name. An empty mapping clears them.
// A layer that names a loss with its parameters drops the earlier parameters that are not for that loss. For this, all overrides
// count as one layer.
func (s *resolution) mergeParams(layers []statedParams, path, loss string) map[string]float64 {
	var kept []statedParams
	for _, p := range layers {
		kept = slices.DeleteFunc(kept, func(earlier statedParams) bool {
			form := p.form
			// If an override names the loss, the overrides' parameters count as stated beside that name, against those of the files.
			if p.source == fromOverride && earlier.source == fromFile && s.statedBy(fromOverride, path+".form") {
				form = loss
			}
			return len(p.values) == 0 || form != "" && !earlier.areFor(form)
		})
		kept = append(kept, p)
	}
	merged := map[string]float64{}
	// Parameters that stand beside the name of another loss than the final one are left out.
	for _, p := range kept {
		if p.form == "" || p.form == loss {
			maps.Copy(merged, p.values)
		}
	}
	return merged
}

// areFor reports whether the hyperparameters stand beside the name of a loss, or beside no name and fit that loss.
func (p statedParams) areFor(form string) bool {
	if p.form != "" {
		return p.form == form
	}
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

// tellChosen calls Facts.Chosen. A run's recipe.yaml states every key, which is no choice of the user.
func (in input) tellChosen() {
	if in.facts.Chosen == nil {
		return
	}
	s, err := in.stack(in.files)
	if err != nil { // resolve reports it
		return
	}
	for key := range s.byKey {
		ofRun := s.baseHasAllKeys && s.inBase(key) || s.statedBy(fromPin, key)
		if s.stated(key) && !s.isOfBuiltIn(key) && !ofRun {
			in.facts.Chosen(key, s.value(key))
		}
	}
}

// pin sets a key as if a layer had done so, and keeps the rules from changing it. Errors name where as its origin.
func (s *resolution) pin(setting, where string) error {
	l, err := override(setting)
	if err != nil {
		return err
	}
	l.file = where
	params := s.Loss.Params
	if err := s.apply(l, fromPin); err != nil {
		return err
	}
	for _, key := range s.layerKeys {
		s.pinned[key] = true
	}
	if slices.Contains(s.layerKeys, "loss.params") && l.replacedSection == "" { // The pin sets one hyperparameter, and the others stay.
		maps.Copy(params, s.Loss.Params)
		s.Loss.Params = params
		s.pinned["loss.params"] = false
	}
	return nil
}

// isComplete reports whether the layers so far set all keys that recipes have always had, as Canonical does, with some exceptions.
func (s *resolution) isComplete(except ...string) bool {
	complete := true
	for key, f := range s.byKey {
		// A field with an olderValue was added in a later release, so a recipe may lack it.
		complete = complete && (f.olderValue != "" || s.stated(key) || slices.Contains(except, key))
	}
	return complete
}
