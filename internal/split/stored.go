package split

import (
	"bytes"
	"encoding/json"
	"fmt"
	"image"
	"slices"
	"strings"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/internal/usertext"
	"github.com/metrixml/metrix/recipe"
)

// storedSplit is split.json.
type storedSplit struct {
	Format int    `json:"format"`
	Digest string `json:"digest"` // of the dataset's index
	// DrawnBy has the keys of the recipe that the roles follow from. A run with others, such as the refit, takes only the images and groups.
	DrawnBy   string   `json:"drawn_by"`
	FirstHalf int      `json:"first_half"` // images that are in dataset.Set.Train
	Grouped   []string `json:"grouped,omitempty"`
	Ungrouped []string `json:"ungrouped,omitempty"`
	Settled   bool     `json:"settled,omitempty"`
	Inherited bool     `json:"inherited,omitempty"`
	// Images are in the order of the pool. There are none if the splits are given and nothing was drawn.
	Images []storedImage `json:"images,omitempty"`
}

type storedImage struct {
	identity
	Role  string `json:"split"`
	Group int32  `json:"group"`
	Sum   uint64 `json:"sum,omitempty"`
}

type identity struct {
	Path  string          `json:"path"`
	Label string          `json:"label"`
	Box   image.Rectangle `json:"box,omitzero"`
}

func identify(s *dataset.Split, i int) identity {
	im := s.Images[i]
	return identity{disk.Text(im.Path), disk.Text(s.Classes[im.Class]), im.Box}
}

func roleNames() []string {
	return []string{Trains: "train", Validates: "val", Tests: "test"}
}

func drawnBy(r *recipe.Recipe) string {
	return strings.Join(r.Settings("version", "seed", "data.protocol", "data.validation"), " ")
}

// Store writes the split to the output folder of a run.
func Store(out string, plan *Plan) error {
	set, r := plan.Source()
	s := storedSplit{
		Format: rundir.SplitFormat, Digest: set.Digest(), DrawnBy: drawnBy(r), FirstHalf: len(set.Train.Images),
		Grouped: plan.Grouped, Ungrouped: plan.Ungrouped, Settled: plan.Settled, Inherited: plan.Inherited,
	}
	if names := roleNames(); !plan.Given || plan.Sums != nil {
		for i, role := range plan.Roles() {
			s.Images = append(s.Images, storedImage{identity: identify(plan.Pool, i), Role: names[role], Group: plan.Groups[i]})
			if plan.Sums != nil {
				s.Images[i].Sum = plan.Sums[i]
			}
		}
	}
	text, err := json.Marshal(s)
	if err != nil {
		return err
	}
	return rundir.WriteSplit(out, append(bytes.ReplaceAll(text, []byte(`{"path":`), []byte("\n"+`{"path":`)), '\n'))
}

// apply returns the plan of the set as it was when the split was stored.
func (s *storedSplit) apply(set *dataset.Set, from Source, r *recipe.Recipe) (*Plan, error) {
	if set.Digest() != s.Digest {
		own, why := s.restrict(set)
		if own == nil {
			if text := set.LeftOut(); text != "" { // which names the flag for another reading
				why += " (" + text + ")"
			}
			return nil, fmt.Errorf("the dataset %s is not the one with which the run in %s began: %s; restore it, or start a new run in another folder, with --out and perhaps --from",
				from.Data, from.Stored, why)
		}
		if added := len(set.Train.Images) + len(set.Test.Images) - len(s.Images); from.Note != nil && added > 0 {
			from.Note(fmt.Sprintf("%d images were added since the run began, and are left out of it", added))
		}
		set = own
	}
	plan, err := draw(set, r)
	if err != nil {
		return nil, err
	}
	if plan.Stored = true; len(s.Images) == 0 {
		return plan, nil
	}
	groups, roles, sums := make([]int32, len(s.Images)), make([]Role, len(s.Images)), make([]uint64, len(s.Images))
	names := roleNames()
	for i, im := range s.Images {
		role := slices.Index(names, im.Role)
		if role < 0 || im.Group < 0 || int(im.Group) > i || len(s.Images) != len(plan.Groups) {
			return nil, fmt.Errorf("split.json in %s is damaged at image %d; delete it, and the split is drawn again", from.Stored, i+1)
		}
		groups[i], roles[i], sums[i] = im.Group, Role(role), im.Sum
	}
	if slices.Max(sums) > 0 {
		plan.Sums = sums
	}
	plan.Grouped, plan.Ungrouped = s.Grouped, s.Ungrouped
	if s.DrawnBy == drawnBy(r) {
		plan.Settled, plan.Inherited = s.Settled, s.Inherited
	} else {
		roles = nil
	}
	return plan.WithRoles(groups, roles)
}

// restrict returns a set without the images that were added to it, or else why it is another one.
func (s *storedSplit) restrict(set *dataset.Set) (own *dataset.Set, why string) {
	why = "its images, their order or their labels differ"
	if _, packed := set.Packed(); packed || !set.Halved || s.FirstHalf < 0 || s.FirstHalf >= len(s.Images) {
		return nil, why
	}
	pool, places := set.Pool(), map[identity]int{}
	for i := range pool.Images {
		places[identify(pool, i)] = i
	}
	order, inOrder := make([]int, len(s.Images)), make([]int, len(s.Images))
	for k, im := range s.Images {
		var there bool
		if order[k], there = places[im.identity]; !there {
			return nil, usertext.Line(fmt.Sprintf("it has no image %s of the class %q any more", im.Path, im.Label))
		}
		inOrder[k] = k
	}
	pool = (&dataset.Set{Train: pool.Select(order), Test: &dataset.Split{Root: pool.Root}}).Pool() // which forgets the places in the larger one
	own = new(*set)
	if own.Train, own.Test = pool.Select(inOrder[:s.FirstHalf]), pool.Select(inOrder[s.FirstHalf:]); own.Digest() != s.Digest {
		return nil, why
	}
	return own, ""
}
