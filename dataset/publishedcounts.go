package dataset

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/metrixml/metrix/dataset/internal/phrase"
	"github.com/metrixml/metrix/internal/message/errprefix"
)

// Count is a number of images and of the classes they have.
type Count struct {
	Images  int `json:"images"`
	Classes int `json:"classes"`
}

// Published has the counts of a benchmark as papers on metric learning give them.
type Published struct {
	Layout      string
	Name        string
	Train, Test Count
	Query       Count // Query and Gallery divide Test; they are zero if the benchmark has no gallery.
	Gallery     Count
}

// published returns the sets whose counts are known. The test split of In-Shop is the sum of queries
// and gallery, which share their classes.
func published() []Published {
	return []Published{
		{Layout: LayoutSOP, Name: "Stanford Online Products", Train: Count{59551, 11318}, Test: Count{60502, 11316}},
		{Layout: LayoutCUB, Name: "CUB-200-2011", Train: Count{5864, 100}, Test: Count{5924, 100}},
		{Layout: LayoutCars, Name: "Cars196", Train: Count{8054, 98}, Test: Count{8131, 98}},
		{Layout: LayoutInShop, Name: "In-Shop Clothes Retrieval", Train: Count{25882, 3997}, Test: Count{14218 + 12612, 3985},
			Query: Count{14218, 3985}, Gallery: Count{12612, 3985}},
		{Layout: LayoutMarket, Name: "Market-1501", Train: Count{12936, 751}, Test: Count{3368 + 15913, 751},
			Query: Count{3368, 750}, Gallery: Count{15913, 751}}, // without 3 819 junk images
	}
}

// PublishedCounts returns the counts of the set with the given layout: LayoutSOP, LayoutCUB,
// LayoutCars, LayoutInShop or LayoutMarket.
func PublishedCounts(layout string) (Published, error) {
	var names []string
	for _, p := range published() {
		if p.Layout == layout {
			return p, nil
		}
		names = append(names, p.Layout)
	}
	return Published{}, errprefix.Dataset.Errorf("%q is not a public benchmark whose counts are known; use %s", layout, strings.Join(names, ", "))
}

// IsBenchmark reports whether a layout is that of a published set whose counts are known.
func IsBenchmark(layout string) bool {
	_, err := PublishedCounts(layout)
	return err == nil
}

// Differences returns a sentence for each count of the set that is not as published.
func (p Published) Differences(set *Set) []string {
	out := []string{}
	compare := func(part string, got, want Count) {
		for _, c := range []struct {
			what      string
			got, want int
		}{{"images", got.Images, want.Images}, {"classes", got.Classes, want.Classes}} {
			if d := c.got - c.want; d > 0 {
				out = append(out, fmt.Sprintf("%s has %d %s, %d more than the %d of %s", part, c.got, c.what, d, c.want, p.Name))
			} else if d < 0 {
				out = append(out, fmt.Sprintf("%s has %d %s, %d fewer than the %d of %s", part, c.got, c.what, -d, c.want, p.Name))
			}
		}
	}
	compare("train", Count{len(set.Train.Images), len(set.Train.Classes)}, p.Train)
	query, gallery := set.Test.queryCounts()
	hasGallery, shouldHaveGallery := query != nil, p.Query != (Count{})
	switch {
	case shouldHaveGallery && hasGallery:
		compare("query", *query, p.Query)
		compare("gallery", *gallery, p.Gallery)
		return out
	case shouldHaveGallery:
		out = append(out, fmt.Sprintf("the test split has no queries and gallery, unlike %s; open it with layout %s", p.Name, p.Layout))
	case hasGallery:
		out = append(out, fmt.Sprintf("the test split has queries and a gallery, unlike %s", p.Name))
	}
	compare("test", Count{len(set.Test.Images), len(set.Test.Classes)}, p.Test)
	return out
}

// IsBenchmark reports whether the set, or the source of a pack, has the layout of a benchmark. Its test classes must then be unseen.
func (s *Set) IsBenchmark() bool { return IsBenchmark(cmp.Or(s.packedLayout, s.Layout)) }

// IsPublished reports whether a layout is that of a published dataset, which is scored as its authors have split it.
func IsPublished(layout string) bool {
	return IsBenchmark(layout) || layout == LayoutMSMT || layout == LayoutOmniglot
}

// IsPublished reports whether the set, or the source of a pack, has the layout of a published dataset.
func (s *Set) IsPublished() bool { return IsPublished(cmp.Or(s.packedLayout, s.Layout)) }

// leakNote returns a note on the classes that a benchmark has in both splits, or "" if there are none.
func (s *Set) leakNote() string {
	if !s.IsBenchmark() || len(s.ClassesInBoth()) == 0 {
		return ""
	}
	return fmt.Sprintf("it has classes in both splits (%s), and training refuses that in this layout; give different identities different names", phrase.FirstOf(s.ClassesInBoth()))
}
