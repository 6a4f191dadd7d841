package split

import "slices"

// A head search keeps the features of its images in every worker's memory. Beyond model.search_images, it therefore fits on a sample of
// classes. Its split still covers the whole dataset, so a run that fine-tunes its model inherits that split and trains on all classes.

// sampleForSearch sets Featured and searchSample if the recipe's head search takes a sample. The sample takes the images of the
// galleries first, so that the classes of known queries are fitted. Only the first validation fold stays.
func (p *Plan) sampleForSearch() {
	bound := p.recipe.Model.SearchImages
	if p.Guessed > 0 || !exceeds(len(p.Test.Train), bound) { // guessing labels takes the whole catalogue
		return
	}
	p.Validation = p.Validation[:min(1, len(p.Validation))]
	// scored has all queries and galleries, whose features are needed in any case. training has the images that no fold holds out.
	scored := union(p.Test.Queries, p.Test.Gallery)
	for _, f := range p.Validation {
		scored = union(scored, f.Queries, f.Gallery)
	}
	training := p.Test.Train
	if len(p.Validation) > 0 {
		training = p.Validation[0].Train
	}
	// The sample has up to bound images: first the training images that are in a gallery, and then other training images.
	inGalleries := p.sample(among(training, scored), bound, classDepth)
	others := p.sample(without(training, scored), bound-len(inGalleries), classDepth)
	p.Featured = union(scored, others)
	// The scored images that a fold holds out join the sample too, for the later fits that train on them, such as the refit.
	heldOut := without(scored, training)
	p.searchSample = union(inGalleries, others, heldOut)
}

// Fitted filters a list of training images, and keeps those on which a head search fits.
func (p *Plan) Fitted(images []int) []int {
	if p.Featured == nil {
		return images
	}
	return among(images, p.searchSample)
}

// among returns the images that are also in others. others must be in ascending order.
func among(images, others []int) []int {
	return slices.DeleteFunc(slices.Clone(images), func(i int) bool {
		_, found := slices.BinarySearch(others, i)
		return !found
	})
}

// FeatureRow returns the index of an image among the images whose features a head search computes. The image must be one of them.
func (p *Plan) FeatureRow(image int) int {
	if p.Featured == nil {
		return image
	}
	row, _ := slices.BinarySearch(p.Featured, image)
	return row
}
