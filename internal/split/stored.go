package split

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/filehash"
	"github.com/metrixml/metrix/recipe"
)

// storedSplit is split.json.
type storedSplit struct {
	Format      int    `json:"format"`
	Digest      string `json:"digest"`                // of the dataset's index
	Annotations string `json:"annotations,omitempty"` // digest of its groups and its validation split
	// DrawnBy has the keys of the recipe that the roles follow from. A run with others, such as the refit, takes only the images and groups.
	DrawnBy   string   `json:"drawn_by"`
	FirstHalf int      `json:"first_half"` // images that are in dataset.Set.Train
	Grouped   []string `json:"grouped,omitempty"`
	Ungrouped []string `json:"ungrouped,omitempty"`
	Settled   bool     `json:"settled,omitempty"`
	Inherited bool     `json:"inherited,omitempty"`
	// ByIndex says that the split was decided without reading the files. The sums of the images were added during the run, if at all.
	ByIndex bool `json:"by_index,omitempty"`
	// Copy is the copyMark of the dataset that was split.
	Copy uint64 `json:"copy,omitempty"`
	// Parent is Plan.Parent.
	Parent *Parent `json:"parent,omitempty"`
	// Hashes is Plan.Hashes. It spares the workers a pass over the files.
	Hashes *filehash.Table `json:"file_hashes,omitempty"`
	// Images are in the order of the pool. If the splits are given and nothing was drawn, earlier releases listed none.
	Images []storedImage `json:"images,omitempty"`
	// Unlabelled are the images of a catalogue whose labels are guessed.
	Unlabelled []storedImage `json:"unlabelled,omitempty"`
}

type storedImage struct {
	identity
	Role  string `json:"split"`
	Group int32  `json:"group"`
	Sum   uint64 `json:"sum,omitempty"`
}

// mostListed limits the images that are listed only for the sake of the inventory, as every worker reads the list.
const mostListed = 1_000_000

func roleNames() []string {
	return []string{Trains: "train", Validates: "val", Tests: "test"}
}

func drawnBy(r *recipe.Recipe) string {
	return strings.Join(r.Settings("version", "seed", "data.protocol", "data.validation"), " ")
}

// Store writes the split to the output folder of a run.
func Store(out string, plan *Plan) error {
	text, err := Encode(plan)
	if err != nil {
		return err
	}
	return rundir.WriteSplit(out, text)
}

// Encode returns what Store writes.
func Encode(plan *Plan) ([]byte, error) {
	set, r := plan.Source()
	s := storedSplit{
		Format: rundir.SplitFormat, Digest: digest(set, r), Annotations: annotations(set, r), DrawnBy: drawnBy(r), FirstHalf: len(set.Train.Images),
		Grouped: plan.Grouped, Ungrouped: plan.Ungrouped, Settled: plan.Settled, Inherited: plan.Inherited, ByIndex: plan.Sums == nil,
		Hashes: plan.Hashes, Unlabelled: plan.unlabelled, Copy: plan.copyMark, Parent: plan.Parent,
	}
	if !plan.Given || !s.ByIndex || len(plan.Pool.Images) <= mostListed {
		s.Images = plan.list()
	}
	text, err := json.Marshal(s)
	if err != nil {
		return nil, err
	}
	return append(bytes.ReplaceAll(text, []byte(`{"path":`), []byte("\n"+`{"path":`)), '\n'), nil
}

func (p *Plan) list() []storedImage {
	names, sums := roleNames(), p.KnownSums()
	images := make([]storedImage, len(p.Pool.Images))
	for i, role := range p.Roles() {
		images[i] = storedImage{identity: identify(p.Pool, i), Role: names[role], Group: p.Groups[i]}
		if sums != nil {
			images[i].Sum = sums[i]
		}
	}
	return images
}

// KnownSums returns the sums of the files of the pool as the run has last read them, with 0 for unknown ones. It is nil if none are known.
func (p *Plan) KnownSums() []uint64 {
	if p.read != nil {
		return p.read
	}
	return p.Sums
}

// NoteSums takes the sums that a worker has read from the set that Divide returned. They are news if the split was decided without
// them, or if a broken image was repaired since. The plan must then be stored again, so that it identifies the data that was trained on.
func (p *Plan) NoteSums(divided *dataset.Set, sums []uint64) {
	if len(sums) != len(divided.Train.Images)+len(divided.Test.Images) { // the worker was stopped before it had read them
		return
	}
	read := make([]uint64, len(p.Pool.Images))
	copy(read, p.KnownSums())
	for _, part := range []*dataset.Split{divided.Train, divided.Test} {
		for i, sum := range sums[:len(part.Images)] {
			if sum != 0 && part.Images[i].Class >= 0 { // unlabelled images are not in the pool
				read[divided.Place(part, i)] = sum
			}
		}
		sums = sums[len(part.Images):]
	}
	if !slices.Equal(read, p.KnownSums()) {
		p.read = read
		p.Stored = false
	}
}

func (s *storedSplit) inventory() *Inventory {
	v := &Inventory{digest: s.Digest, annotations: s.Annotations, parent: s.Parent, images: make([]item, len(s.Images))}
	validates := roleNames()[Validates]
	for i, im := range s.Images {
		v.images[i] = item{im.identity, im.Sum}
		v.validates = v.validates || im.Role == validates
	}
	v.add(s.Unlabelled)
	return v
}

// asBegun returns the set as it was when the split was stored: without the images that were added since. Any other change is an error.
func (o *Opener) asBegun(ctx context.Context, s *storedSplit, set *dataset.Set, from Source, r *recipe.Recipe) (*dataset.Set, error) {
	if digest(set, r) == s.Digest {
		return set, nil
	}
	if own := s.restrict(set); own != nil {
		added := len(set.Train.Images) + len(set.Test.Images) - len(s.Images)
		if err := s.refuseOtherCopy(ctx, own, added, from, r); err != nil {
			return nil, err
		}
		if from.Note != nil && added > 0 {
			from.Note(fmt.Sprintf("%d images were added since the run began, and are left out of it", added))
		}
		return own, nil
	}
	changes, err := o.Compare(ctx, s.inventory(), from.Data, r, Contents)
	if err != nil {
		return nil, err
	}
	remedy := RestoreOrRestart
	if text := set.LeftOut(); text != "" { // it names the flag for another reading
		remedy += " (" + text + ")"
	}
	return nil, changes.Refusal(from.Data, from.Stored, remedy)
}

// restrict returns a set without the images that were added to it, or nil if that is not the stored one.
func (s *storedSplit) restrict(set *dataset.Set) *dataset.Set {
	if _, packed := set.Packed(); packed || !set.Halved || s.FirstHalf < 0 || s.FirstHalf >= len(s.Images) {
		return nil
	}
	pool, places := set.Pool(), map[identity]int{}
	for i := range pool.Images {
		places[identify(pool, i)] = i
	}
	order := make([]int, len(s.Images))
	for k, im := range s.Images {
		place, there := places[im.identity]
		if !there {
			return nil
		}
		order[k] = place
	}
	pool = (&dataset.Set{Train: pool.Select(order), Test: &dataset.Split{Root: pool.Root}}).Pool() // which forgets the places in the larger one
	own := new(*set)
	own.Train = pool.Select(span(0, s.FirstHalf))
	own.Test = pool.Select(span(s.FirstHalf, len(order)))
	if own.Digest() != s.Digest {
		return nil
	}
	return own
}

// apply returns the stored plan of the set, which has the stored index. out is the folder of the run.
func (s *storedSplit) apply(set *dataset.Set, out string, r *recipe.Recipe) (*Plan, error) {
	plan, err := draw(set, r)
	if err != nil {
		return nil, err
	}
	return s.restore(plan, out)
}

// restore gives a newly drawn plan the stored groups and roles.
func (s *storedSplit) restore(plan *Plan, out string) (*Plan, error) {
	plan.Stored = true
	plan.copyMark = s.Copy
	plan.Parent = s.Parent
	plan.unlabelled = s.Unlabelled
	if len(s.Images) == 0 {
		return plan, nil
	}
	groups, roles, sums := make([]int32, len(s.Images)), make([]Role, len(s.Images)), make([]uint64, len(s.Images))
	names := roleNames()
	for i, im := range s.Images {
		role := slices.Index(names, im.Role)
		if role < 0 || im.Group < 0 || int(im.Group) > i || len(s.Images) != len(plan.Groups) {
			return nil, fmt.Errorf("split.json in %s is damaged at image %d; delete it, and the split is drawn again", out, i+1)
		}
		groups[i], roles[i], sums[i] = im.Group, Role(role), im.Sum
	}
	switch {
	case slices.Max(sums) == 0:
	case s.ByIndex:
		plan.read = sums
	default:
		plan.Sums = sums
	}
	if s.ByIndex && plan.Given { // nothing was drawn
		return plan, nil
	}
	plan.Grouped, plan.Ungrouped = s.Grouped, s.Ungrouped
	if s.DrawnBy == drawnBy(plan.recipe) {
		plan.Settled, plan.Inherited = s.Settled, s.Inherited
	} else {
		roles = nil
	}
	return plan.WithRoles(groups, roles)
}
