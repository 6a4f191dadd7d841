package split

import (
	"fmt"
	"slices"
	"strings"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/message/usertext"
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

// String says what is tested, as in "200 images of 20 new classes, held out by the seed, in a gallery of 200; 800 images of 80
// classes for training".
func (p *Plan) String() string {
	if p.Unscored() {
		return fmt.Sprintf("nothing, as most classes have a single labelled image; %d unlabelled images for training", p.Guessed)
	}
	f := p.Test
	classes := func(images []int) int { return len(p.Pool.Select(images).Classes) }
	training := fmt.Sprintf("%d images of %d classes for %s", len(f.Train), classes(f.Train), p.UseOfTrain())
	if p.IsTestSeen() {
		return "nothing, as the initial model was fitted on the test images; " + training
	}
	var kinds []string
	if known := f.Queries[:f.Known]; len(known) > 0 {
		kinds = append(kinds, fmt.Sprintf("%s of %d known classes", usertext.Count(len(known), "new image", "new images"), classes(known)))
	}
	if novel := f.Queries[f.Known:]; len(novel) > 0 {
		kinds = append(kinds, fmt.Sprintf("%s of %d new classes", usertext.Count(len(novel), "image", "images"), classes(novel)))
	}
	from := "held out by the seed"
	switch {
	case p.Given:
		from = "of the test split"
	case p.Inherited:
		from = "held out by the earlier run"
	}
	gallery := fmt.Sprint("a gallery of ", len(f.Gallery))
	if len(f.Gallery) > 0 && p.Pool.Dataset(f.Gallery[0]) != "" { // The pool combines several datasets.
		gallery = fmt.Sprintf("the galleries of their datasets, of %d in all", len(f.Gallery))
	}
	if f.wholeGallery > len(f.Gallery) {
		gallery += fmt.Sprint(", sampled from ", f.wholeGallery)
	}
	return fmt.Sprintf("%s, %s, in %s; %s", strings.Join(kinds, " and "), from, gallery, training)
}

// UseOfTrain says what the images of Test.Train are for.
func (p *Plan) UseOfTrain() string {
	if len(p.Validation) == 0 {
		return "training"
	}
	return "training and validation"
}

// Sampled returns a clause for each bound of the recipe that has taken effect, with the bound's key. It is empty for a small dataset.
func (p *Plan) Sampled() (clauses []string) {
	var held, galleries []string // the folds whose queries are limited, and those whose gallery is a sample
	// The first validation fold, if there is one, stands for all.
	folds := slices.Concat([]Fold{p.Test}, p.Validation[:min(1, len(p.Validation))])
	names := []string{"the test", "validation"}
	for k, f := range folds {
		name := names[k]
		if f.limited {
			held = append(held, fmt.Sprintf("%d queries for %s", len(f.Queries), name))
		}
		if f.wholeGallery > len(f.Gallery) {
			galleries = append(galleries, fmt.Sprintf("%d of %d images for %s", len(f.Gallery), f.wholeGallery, name))
		}
	}
	if held != nil {
		clauses = append(clauses, strings.Join(held, " and ")+" (eval.held_out)")
	}
	if galleries != nil {
		clauses = append(clauses, "a gallery of "+strings.Join(galleries, " and ")+" (eval.gallery); an index of all images scores lower")
	}
	// Featured is set if a head search computes features only for a sample of the images.
	if p.Featured != nil {
		fitted := p.Pool.Select(p.Fitted(p.Test.Train))
		clauses = append(clauses, fmt.Sprintf("%d images of %d classes for fitting the head (model.search_images)", len(fitted.Images), len(fitted.Classes)))
	}
	if p.skipsRefit(p.recipe) && (!p.Given || p.Inherited) {
		clauses = append(clauses, "no refit, as little is held out (data.refit)")
	}
	return clauses
}
