package schema

import (
	"slices"

	"github.com/metrixml/metrix/dataset/internal/columns"
)

// probes are what earlier.Rules.SchemaByFile needs to know of the JSON files of samples.
type probes struct {
	Label, Details probe
	OtherSplit     bool // A split is none of the parts.
}

// probe counts the files before the first that says something.
type probe struct {
	Before int
	Found  bool
}

func (p *probe) add(next probe) {
	if !p.Found {
		p.Before += next.Before
		p.Found = next.Found
	}
}

func (p *probe) look(found bool) {
	p.add(probe{Found: found})
	p.add(probe{Before: 1})
}

// barAsEarlier bars the keys of JSON files that earlier releases have not read.
func (s Schema) barAsEarlier(files []*Outline) {
	const probed = 100
	var all probes
	hasFields, hasFaults := false, false
	for _, o := range files {
		all.Label.add(o.Probes.Label)
		all.Details.add(o.Probes.Details)
		all.OtherSplit = all.OtherSplit || o.Probes.OtherSplit
		hasFields = hasFields || slices.ContainsFunc(o.Uses, func(use keyUse) bool { return IsField(use.Key) })
		hasFaults = hasFaults || o.Fault != ""
	}
	noDetails := hasFields && (hasFaults || all.Details.Before >= probed)
	s.barred[keyUse{Column: columns.Label}] = hasFields || all.Label.Before >= probed
	s.barred[keyUse{Column: columns.Split}] = noDetails || all.OtherSplit
	s.barred[keyUse{Column: columns.Camera}] = noDetails
	s.barred[keyUse{Column: columns.Group}] = noDetails
}
