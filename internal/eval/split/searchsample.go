package split

import "slices"

// A head search keeps the features of its images in every worker's memory. Beyond model.search_images, it therefore fits on a sample of
// classes. Its split still covers the whole dataset, so a run that fine-tunes its model inherits that split and trains on all classes.

// sampleForSearch sets Featured and fitted if the recipe's head search takes a sample. The sample takes the images of the
// galleries first, so that the classes of known queries are fitted. Only the first validation fold stays.
func (p *Plan) sampleForSearch() {
	bound := p.recipe.Model.SearchImages
	if p.Guessed > 0 || !exceeds(len(p.Test.Train), bound) { // guessing labels takes the whole catalogue
		return
	}
	p.Validation = p.Validation[:min(1, len(p.Validation))]
	// scored has all queries and galleries, whose features are needed in any case. fittable has the images that no fold holds out.
	scored := union(p.Test.Queries, p.Test.Gallery)
	for _, f := range p.Validation {
		scored = union(scored, f.Queries, f.Gallery)
	}
	unscored := without(p.Test.Train, scored)
	fittable := p.Test.Train
	if len(p.Validation) > 0 {
		fittable = p.Validation[0].Train
	}
	// The sample has up to bound images: first the fittable ones that are scored, as gallery images, and then other fittable ones.
	inGalleries := p.sample(without(fittable, unscored), bound, classDepth)
	others := p.sample(without(fittable, scored), bound-len(inGalleries), classDepth)
	p.Featured = union(scored, others)
	// The scored images that a fold holds out count as fitted too. Fitted lets them through only if its list has them, as that of the refit does.
	heldOut := without(scored, fittable)
	p.fitted = union(inGalleries, others, heldOut)
}

// Fitted filters a list of training images, and keeps those on which a head search fits.
func (p *Plan) Fitted(images []int) []int {
	if p.Featured == nil {
		return images
	}
	return slices.DeleteFunc(slices.Clone(images), func(i int) bool {
		_, found := slices.BinarySearch(p.fitted, i)
		return !found
	})
}

// FeatureRow returns the index of an image among the images whose features a head search computes.
func (p *Plan) FeatureRow(image int) int {
	if p.Featured == nil {
		return image
	}
	row, _ := slices.BinarySearch(p.Featured, image)
	return row
}
