package split

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/numeric/unionfind"
)

// A group is a set of related images, which a split keeps on one side. The methods whose names begin with With have a value receiver,
// and so change a copy of the plan. They clone a slice before they append to it, since the original shares it.
//
// Plan.Groups has, for each image, the first image of its group. Images[i].Group is something else: the number of the group that the
// dataset declares, or 0. The texts that join takes as kind end a sentence for the user, such as "12 images in 5 groups, identical files".

// groupByIndex begins the groups. It groups the images that the dataset's listing shows to be related, without reading a file.
func (p *Plan) groupByIndex() {
	images := p.Pool.Images
	p.Groups = unionfind.New(len(images)) // Each image begins as a group of its own.
	// Three things relate images here: the group that the dataset declares, a common file, and a name that marks them as augmented
	// copies of one original.
	declaredPairs := Equal(len(images), func(i int) (int, bool) { return images[i].Group, images[i].Group > 0 })
	if joined := p.join("of the group column or pattern", declaredPairs); !joined {
		p.dropDeclaredGroups()
	}
	p.join("boxes of one photograph", Equal(len(images), func(i int) (string, bool) { return images[i].Path, !images[i].Box.Empty() }))
	type original struct {
		class int
		name  string
	}
	p.join("augmented copies (NAME.rf.HASH)", Equal(len(images), func(i int) (original, bool) {
		name, _, copied := strings.Cut(path.Base(images[i].Path), ".rf.")
		return original{images[i].Class, name}, copied
	}))
	p.indexGroups = len(p.Grouped) > 0
}

// dropDeclaredGroups discards the dataset's own groups. It is for groups that are of no use, as when each is a whole class.
// It changes the pool, which all copies of the plan share.
func (p *Plan) dropDeclaredGroups() {
	for i := range p.Pool.Images {
		p.Pool.Images[i].Group = 0
	}
}

// WithSums returns the plan in which files with equal contents are related too. sums has each image's content hash, or 0 for none.
func (p Plan) WithSums(sums []uint64) *Plan {
	p.Sums = sums
	return p.WithRelated("identical files", Equal(len(sums), func(i int) (uint64, bool) { return sums[i], sums[i] != 0 }))
}

// WithNearDuplicates returns the settled plan, in which the given pairs of images are related too. It ignores a pair if the set
// declares the groups of both images: a few pairs of look-alikes would otherwise chain most of the declared groups into one.
func (p Plan) WithNearDuplicates(pairs [][2]int) *Plan {
	pairs = slices.DeleteFunc(slices.Clone(pairs), func(pair [2]int) bool { return p.Pool.Images[pair[0]].Group > 0 && p.Pool.Images[pair[1]].Group > 0 })
	p.Settled, p.Stored = true, false // The plan has changed, and must be stored again.
	return p.WithRelated("near-duplicates, by their features", pairs)
}

// WithRelated returns the plan in which the given pairs of images are related too, with its folds drawn again. If no split can then be
// drawn, the groups and the folds stay as they were. kind describes the pairs for the user.
func (p Plan) WithRelated(kind string, pairs [][2]int) *Plan {
	next := p
	if changed := next.join(kind, pairs); !changed {
		return &next
	}
	// If the draw fails with the new groups, the old plan stays, and the groups are only described in Ungrouped.
	if err := next.draw(); err != nil {
		description := next.Grouped[len(next.Grouped)-1] // join has just added it.
		p.Ungrouped = append(slices.Clone(p.Ungrouped), description)
		return &p
	}
	return &next
}

// Equal pairs each of n images with the first one that has its key. key returns false for an image without one.
func Equal[K comparable](n int, key func(i int) (K, bool)) (pairs [][2]int) {
	first := map[K]int{}
	for i := range n {
		k, has := key(i)
		if !has {
			continue
		}
		if at, ok := first[k]; ok {
			pairs = append(pairs, [2]int{at, i})
		} else {
			first[k] = i
		}
	}
	return pairs
}

// join merges the groups of pairs of images, and reports whether that changed any. It describes the merge in Grouped. If the merge
// would leave nothing to hold out, it is not made, and is described in Ungrouped.
func (p *Plan) join(kind string, pairs [][2]int) bool {
	if len(pairs) == 0 {
		return false
	}
	// The groups are merged in a copy. joinedImages has the images of the pairs that join two groups, which the text counts.
	groups, joinedImages := unionfind.Sets(slices.Clone(p.Groups)), map[int]bool{}
	for _, pair := range pairs {
		if p.Groups[pair[0]] != p.Groups[pair[1]] {
			groups.Join(pair[0], pair[1])
			joinedImages[pair[0]], joinedImages[pair[1]] = true, true
		}
	}
	joinedGroups := map[int32]bool{}
	// Each image now points directly at the first image of its group.
	for i := range groups {
		groups[i] = groups.Root(i)
		if joinedImages[i] {
			joinedGroups[groups[i]] = true
		}
	}
	if len(joinedImages) == 0 {
		return false
	}
	text := fmt.Sprintf("%d images in %d groups, %s", len(joinedImages), len(joinedGroups), kind)
	if len(joinedGroups) == 1 {
		text = fmt.Sprintf("%d images in one group, %s", len(joinedImages), kind)
	}
	// Only a class with two groups can give both a query and its match. Two such classes must remain, or as many as there were.
	if p.countDivisibleClasses(groups) < min(2, p.countDivisibleClasses(p.Groups)) {
		p.Ungrouped = append(slices.Clone(p.Ungrouped), text)
		return false
	}
	p.Groups, p.Grouped = groups, append(slices.Clone(p.Grouped), text)
	return true
}

// countDivisibleClasses is the number of classes with two groups or more.
func (p *Plan) countDivisibleClasses(groups []int32) (n int) {
	for _, ofClass := range p.groupsByClass(groups, span(0, len(groups))) {
		if len(ofClass) > 1 {
			n++
		}
	}
	return n
}

// Role is what a run does with an image.
type Role uint8

// The roles. An image has the role Validates if the first validation fold holds it out; a head search has more folds.
const (
	Trains Role = iota
	Validates
	Tests
)

// Roles returns the role of each image.
func (p *Plan) Roles() []Role {
	roles := slices.Repeat([]Role{Tests}, len(p.Pool.Images))
	for _, i := range p.Test.Train {
		roles[i] = Trains
	}
	if len(p.Validation) > 0 {
		for _, i := range without(p.Test.Train, p.Validation[0].Train) {
			roles[i] = Validates
		}
	}
	return roles
}

// WithRoles returns the plan of a split that was made before, given the group and the role of each image in that split. If roles is
// nil, only the groups are taken over. Given splits stay. An inherited split has a single validation fold, since the initial model has
// seen the other folds.
func (p Plan) WithRoles(groups []int32, roles []Role) (*Plan, error) {
	p.Groups, p.division = groups, "" // Divide must choose again which images the workers get.
	if err := p.draw(); err != nil || roles == nil {
		return &p, err
	}
	if !p.Given {
		held := having(roles, Tests, p.Final)
		if len(held) == 0 || len(held) == len(p.Final) {
			return nil, errors.New("the stored split leaves no image to test or none to train on")
		}
		// The fresh draw stays if it has the stored test images. Otherwise the test and the validation folds are made again.
		if !slices.Equal(without(p.Final, held), p.Test.Train) {
			p.Test = p.drawnFold(p.Final, held) // It trains on all of Final except held.
			p.Protocol = p.Test.Protocol()
			p.crossValidate()
		}
	}
	if p.Inherited && !p.OwnValidation {
		p.validateOn(roles)
	}
	return &p, nil
}

// validateOn gives the plan a single validation fold, which holds out the images with the role Validates. If there are no such images,
// the plan has no validation.
func (p *Plan) validateOn(roles []Role) {
	p.Validation = nil
	if held := having(roles, Validates, p.Test.Train); len(held) > 0 {
		p.Validation = []Fold{p.drawnFold(p.Test.Train, held)}
	}
}

// having returns the images in among that have the given role.
func having(roles []Role, role Role, among []int) []int {
	return slices.DeleteFunc(slices.Clone(among), func(i int) bool { return roles[i] != role })
}
