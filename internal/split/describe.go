package split

import (
	"fmt"
	"strings"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/usertext"
)

// Contents says how many images and classes a set has, and names a few classes from all over it.
func (p *Plan) Contents(set *dataset.Set) string {
	const few = 4
	classes := p.Pool.Classes
	var names []string
	for k := range min(few, len(classes)) {
		names = append(names, classes[k*len(classes)/min(few, len(classes))])
	}
	if len(classes) > few {
		names = append(names, "...")
	}
	return usertext.Line(fmt.Sprintf("%d images of %d classes (%s), layout %s", len(p.Pool.Images), len(classes), strings.Join(names, ", "), set.Layout))
}

// String says what is tested.
func (p *Plan) String() string {
	if p.Unscored() {
		return fmt.Sprintf("nothing, as each class has a single labelled image; %d unlabelled images for training", p.Guessed)
	}
	f := p.Test
	classes := func(images []int) int { return len(p.Pool.Select(images).Classes) }
	var kinds []string
	if known := f.Queries[:f.Known]; len(known) > 0 {
		kinds = append(kinds, fmt.Sprintf("%d new images of %d known classes", len(known), classes(known)))
	}
	if fresh := f.Queries[f.Known:]; len(fresh) > 0 {
		kinds = append(kinds, fmt.Sprintf("%d images of %d new classes", len(fresh), classes(fresh)))
	}
	from := "held out by the seed"
	switch {
	case p.Given:
		from = "of the test split"
	case p.Inherited:
		from = "held out by the earlier run"
	}
	gallery := fmt.Sprint("a gallery of ", len(f.Gallery))
	if len(f.Gallery) > 0 && p.Pool.Dataset(f.Gallery[0]) != "" {
		gallery = fmt.Sprintf("the galleries of their datasets, of %d in all", len(f.Gallery))
	}
	return fmt.Sprintf("%s, %s, in %s; %d images of %d classes for training and validation",
		strings.Join(kinds, " and "), from, gallery, len(f.Train), classes(f.Train))
}
