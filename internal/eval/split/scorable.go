package split

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/recipe"
)

// A fold gives no score if every model scores the same on it, for example because no query has a match that it may find (see Flaw).
// p.Given says that the test split is the dataset's own. f.Copied counts the queries that were taken out of a fold, because they
// have an identical training file.

// checkTest refuses a given test split that gives no score. It ignores groups. The test of the protocol halves, which is the
// second half of the classes, is not checked.
func (p *Plan) checkTest() error {
	if !p.Given || Halves(p.recipe) {
		return nil
	}
	return p.checkScorable(p.Test, "test split of "+p.set.Root, nil)
}

// checkScorableWithGroups refuses a new run whose test or validation gives no score. Unlike checkTest, it takes groups into account.
// With a validation that gives no score, the run would always select its first checkpoint.
func (p *Plan) checkScorableWithGroups() error {
	if err := p.checkDrawn(); err != nil {
		return err
	}
	if !p.Given {
		return nil
	}
	// In a given test split, only the groups that the dataset declares hide images from each other. In validation, all groups do.
	// Image.Group is the declared group, or 0 for none. p.Groups also has the groups that metrix has found, such as near-duplicates.
	shareDeclaredGroup := func(a, b int) bool {
		return p.Pool.Images[a].Group > 0 && p.Pool.Images[a].Group == p.Pool.Images[b].Group
	}
	isExempt := p.Unscored() || Halves(p.recipe) // An unscored plan is that of a catalogue without test images.
	if err := p.checkScorable(p.Test, "test split of "+p.set.Root, shareDeclaredGroup); err != nil && !isExempt {
		return err
	}
	if p.validatesOnOwn() { // The first fold is then the dataset's own validation split.
		shareGroup := func(a, b int) bool { return p.Groups[a] == p.Groups[b] }
		if err := p.checkScorable(p.Validation[0], "validation split of "+p.set.Root, shareGroup); err != nil {
			return err
		}
	}
	foldOfDataset := map[string]Fold{} // Each dataset of a combined pack has a score of its own.
	for _, i := range p.Test.Queries {
		name := p.Pool.Dataset(i)
		foldOfDataset[name] = Fold{Queries: append(foldOfDataset[name].Queries, i), Gallery: p.Test.Gallery}
	}
	delete(foldOfDataset, "") // Outside a combined pack, the name of the dataset is empty.
	for _, name := range slices.Sorted(maps.Keys(foldOfDataset)) {
		if err := p.checkScorable(foldOfDataset[name], "test split of "+name+" in "+p.set.Root, shareDeclaredGroup); err != nil {
			return err
		}
	}
	return nil
}

// checkDrawn refuses the drawn splits of a run if cameras leave their queries no match. The draw itself takes care of groups.
func (p *Plan) checkDrawn() error {
	d := p.recipe.Data
	trainsOnAll := d.Protocol == recipe.ProtocolAll || d.Protocol == recipe.ProtocolTrain
	if !p.Pool.HasCameras() || trainsOnAll {
		return nil
	}
	var drawn []Fold
	if !p.Given {
		drawn = append(drawn, p.Test)
	}
	if p.recipe.AsksForValidation() && len(p.Validation) > 0 {
		drawn = append(drawn, p.Validation[0])
	}
	givesNoScore := func(f Fold) bool { return p.checkScorable(f, "", nil) != nil } // The error is not shown, so it needs no name.
	if slices.ContainsFunc(drawn, givesNoScore) {
		return fmt.Errorf("no held-out image of %s has a match from another camera, so it gives no score; add such images, or remove the cameras", p.set.Root)
	}
	return nil
}

// checkScorable refuses a fold on which every model scores the same. name is what the error calls the fold. related, which may be nil,
// says which images do not find each other. If the plan has imageSums, the content hashes with 0 for an unknown one, identical images
// do not find each other either.
func (p *Plan) checkScorable(f Fold, name string, related func(a, b int) bool) error {
	hides := func(q, g int) bool {
		areIdentical := p.imageSums != nil && p.imageSums[q] != 0 && p.imageSums[q] == p.imageSums[g]
		return areIdentical || related != nil && related(q, g)
	}
	flaw, _ := Flaw(p.Pool.Images, f, name, hides) // A run has other remedies than those of Flaw.
	if flaw == "" {
		return nil
	}
	remedy := "label it, or remove it so that images are held out"
	if len(f.Queries) == 0 {
		remedy = "remove it so that images are held out"
	}
	// The dataset's notes follow, since they may explain the flaw, for example by images that were left out.
	return fmt.Errorf("%s, so it gives no score; %s", flaw, strings.Join(append([]string{remedy}, p.set.Notes()...), "; "))
}

// Flaw says why every model scores the same on a fold, and what would help. Both are empty if the fold gives a score. The fold's
// indices refer to images. name is what the texts call the fold. related says which images of a class do not find each other.
// Images of one camera never do, whatever it says.
func Flaw(images []dataset.Image, f Fold, name string, related func(q, g int) bool) (flaw, remedy string) {
	if len(f.Queries) == 0 && f.Copied > 0 {
		return "every query of the " + name + " has an identical training file", "score other images"
	}
	ofClass := map[int][]int{} // gallery images by class
	for _, g := range f.Gallery {
		ofClass[images[g].Class] = append(ofClass[images[g].Class], g)
	}
	if len(ofClass) < 2 {
		return "the " + name + " has a single class to search in", "give its images their true labels, of two classes or more"
	}
	// One query with a match is enough. Until then, the flags collect what has hidden the images of the queries' classes.
	var inGallery, hiddenByCamera, hiddenByGroup bool
	for _, q := range f.Queries {
		query := images[q]
		for _, g := range ofClass[query.Class] {
			inGallery = true
			// The gallery may list the query's image a second time, under another index.
			if isQueryItself := g == q || images[g] == query; isQueryItself {
				continue
			}
			switch {
			case query.Camera > 0 && images[g].Camera == query.Camera:
				hiddenByCamera = true
			case related(q, g):
				hiddenByGroup = true
			default:
				return "", ""
			}
		}
	}
	noMatch := "no image of the " + name + " has another of its class to find"
	switch {
	case !inGallery:
		return noMatch + ", as queries and gallery share no label", "give a class the same label in both"
	case hiddenByCamera && hiddenByGroup:
		return noMatch + " from another camera and another group", "add such images"
	case hiddenByCamera:
		return noMatch + " from another camera", "add such images, or remove the cameras"
	case hiddenByGroup:
		return noMatch + " that is of another group, and no copy", "add such images"
	}
	return noMatch, "label at least two images of each class"
}
