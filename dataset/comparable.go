package dataset

import (
	"cmp"
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/metrixml/metrix/dataset/internal/rows"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/message/storedtext"
)

// This file warns if scores on a Set cannot be compared with the published ones of a benchmark. A benchmark is known by its layout, and
// PublishedCounts fails for any other layout. For a pack, packedLayout is the layout of the dataset from which it was made.

// noteNotComparable adds a note on how a copy of a benchmark differs from the published one.
func (s *Set) noteNotComparable(format string, args ...any) {
	s.notes.AddWith(event.NotComparable, "%s%s", storedtext.NotComparable, fmt.Sprintf(format, args...))
}

// noteDifferences warns of a copy of a benchmark that has other counts or was resized, in whichever format it is stored. A generated
// stand-in is no copy, and gets a note of its own. noteDifferences also sets s.generated for files.
func (s *Set) noteDifferences() {
	layout := cmp.Or(s.packedLayout, s.Layout)
	published, err := PublishedCounts(layout)
	if err != nil {
		return
	}
	if s.Layout != LayoutPack {
		s.generated = s.readGenerated()
	}
	if s.onlyBorrows(layout) {
		return
	}
	if s.generated != "" {
		s.noteNotComparable("the images are generated, and are not those of %s", published.Name)
		return
	}
	differences := published.Differences(s)
	if len(differences) > 0 {
		s.noteNotComparable("%s", strings.Join(differences, ", and "))
	}
	s.noteResizing(layout, published)
}

// noteResizing warns if the images of a benchmark seem to have been resized to one size.
func (s *Set) noteResizing(layout string, published Published) {
	// The check cannot judge In-Shop and Market-1501, which are published in one size, nor a raw pack
	// with resized images (Store > 0), which does not record the sizes of the original files.
	delivery, _ := s.Packed()
	if layout == LayoutInShop || layout == LayoutMarket || delivery.Store > 0 {
		return
	}
	side := s.Test.commonShorterSide()
	if side > 0 {
		s.noteNotComparable("this copy of %s seems resized, as all sampled images have a shorter side of %d pixels", published.Name, side)
	}
}

// noteOtherLayout warns if the layout of a benchmark was asked for, but the dataset was opened as a table, shards or a pack whose
// splits are not the published ones.
func (s *Set) noteOtherLayout(askedLayout string) {
	published, err := PublishedCounts(askedLayout)
	if err != nil { // askedLayout is no benchmark.
		return
	}
	foundLayout := cmp.Or(s.packedLayout, s.Layout)
	if foundLayout == askedLayout || s.forEmbedding { // A set that is only to be embedded gets no scores.
		return
	}
	// Splits that the set gives itself count as the published ones if they have the same counts.
	hasOwnSplits := !s.Halved
	if hasOwnSplits && len(published.Differences(s)) == 0 {
		return
	}
	s.noteNotComparable("the dataset has the layout %s and not %s, so it lacks the published split of %s; give a copy as in `metrix help docs/reference/datasets.md`, "+
		"or pass --layout auto for other data", foundLayout, askedLayout, published.Name)
}

// onlyBorrows reports whether a dataset has the layout of a benchmark without being a copy of it or a stand-in for it. DukeMTMC-reID
// and others have the folders of Market-1501, and the generated handwriting of the demo has the index of SOP.
func (s *Set) onlyBorrows(layout string) bool {
	if layout == LayoutMarket {
		return !strings.Contains(strings.ToLower(s.Name), "market")
	}
	return s.generated == SynthCharacters
}

// readGenerated returns the SynthConfig.Kind of a set's files, from the manifest that Synth leaves. It is "" for any other files.
func (s *Set) readGenerated() string {
	var m manifest
	text, err := s.tree.ReadFile(filepath.Join(s.Root, synthManifest), rows.MaxTableLine)
	if err != nil || json.Unmarshal(text, &m) != nil || m.Generator != synthGenerator {
		return ""
	}
	return cmp.Or(m.Config.Kind, SynthProducts)
}

// commonShorterSide returns the shorter side that all images of a sample have, or 0 if they differ or cannot be read.
func (s *Split) commonShorterSide() int {
	const samples = 32
	common := 0
	stride := len(s.Images)/samples + 1
	for i := 0; i < len(s.Images); i += stride {
		_, size := s.source().header(s, i)
		side := min(size.X, size.Y)
		if i > 0 && side != common {
			return 0
		}
		common = side
	}
	return common
}
