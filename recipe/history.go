package recipe

// layerKind is the kind of layer that has set a key.
type layerKind int

const (
	fromFile       layerKind = iota
	fromOverride             // --set
	fromCompletion           // a Completer: the pretrained model, the data, or the run that is resumed
)

// statement is what is known about the layer that has set a key last.
type statement struct {
	source        layerKind
	layer         int // counted from the first file; a later layer has a higher number
	rows, classes int // of the batch after that layer
}

// history says how the layers of a recipe have made it. The zero value is that of a recipe that sets nothing.
type history struct {
	statements      map[string]statement // by the path of the key
	layers          int
	filesRows       int  // the batch size after the last file
	overridesResize bool // the overrides have changed that
}

// apply decodes a layer into r, and records the keys that it sets.
func (d *decoder) apply(r *Recipe, l layer, from layerKind) error {
	d.layer, d.touched = l, nil
	if err := d.section(r, "", l.root); err != nil {
		return err
	}
	h := &d.history
	h.layers++
	for key := range h.statements {
		if !d.gives(key) { // an override has replaced its whole section
			delete(h.statements, key)
		}
	}
	for _, key := range d.touched {
		h.statements[key] = statement{source: from, layer: h.layers, rows: r.rows(), classes: r.Batch.Classes}
	}
	switch from {
	case fromFile:
		h.filesRows = r.rows()
	case fromOverride:
		h.overridesResize = r.rows() != h.filesRows
	}
	return nil
}

// overridden reports whether the command line has set a key.
func (h history) overridden(key string) bool {
	s, stated := h.statements[key]
	return stated && s.source == fromOverride
}
