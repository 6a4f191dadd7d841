package splitfile

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"sync"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/storage/disk"
)

// DigestOf hashes the index of a dataset. For a catalogue it includes the unlabelled images.
func DigestOf(set *dataset.Set, catalogue bool) string {
	if catalogue {
		set = set.WithUnlabelled()
	}
	return set.Digest()
}

// AnnotationsOf identifies the groups and the validation split that a dataset declares, which its own digest leaves out.
func AnnotationsOf(set *dataset.Set) string {
	h := sha256.New()
	for _, part := range []*dataset.Split{set.Train, set.Test} {
		for i, im := range part.Images {
			fmt.Fprintln(h, im.Group, set.Part(part, i) == Val)
		}
	}
	return hex.EncodeToString(h.Sum(nil)[:8])
}

// IsCatalogue reports whether the run guesses the labels of unlabelled images.
func (f *File) IsCatalogue() bool { return len(f.Unlabelled) > 0 }

// Identifies reports whether a dataset has the same index as the run's.
func (f *File) Identifies(set *dataset.Set) bool { return DigestOf(set, f.IsCatalogue()) == f.Digest }

// Own returns the run's images in a dataset, with the labels and groups that the run has stored. It returns nil if the dataset
// has changed by more than added images.
func (f *File) Own(set *dataset.Set) *dataset.Set {
	if !f.Identifies(set) {
		set = f.restrict(set)
	}
	// A large dataset with given splits stores no images, so there is nothing to copy into it.
	if set == nil || len(f.Images) != len(set.Train.Images)+len(set.Test.Images) {
		return set
	}
	// runSet is a copy with the stored labels and groups. If these change nothing, set itself is returned.
	runSet := *set
	pool := sync.OnceValue(set.Pool) // The pool is built only if a label differs.
	runSet.Train = f.annotate(set.Train, 0, pool)
	runSet.Test = f.annotate(set.Test, len(set.Train.Images), pool)
	if f.Reading != nil {
		// Halved says that the dataset has no splits of its own.
		runSet.Halved = f.Reading.Halved
	}
	if runSet.Train == set.Train && runSet.Test == set.Test && runSet.Halved == set.Halved {
		return set
	}
	return &runSet
}

// annotate returns a split with the labels and groups that the file stores for its images. first is the index of the split's
// first image in the pool. The split is copied only if something differs.
func (f *File) annotate(s *dataset.Split, first int, pool func() *dataset.Split) *dataset.Split {
	result := s
	for i, im := range s.Images {
		stored := f.Images[first+i]
		// Files of earlier releases, which lack Reading, did not store these fields.
		if f.Reading != nil {
			im.Group, im.Camera, im.Super, im.Episode = stored.DeclaredGroup, stored.Camera, stored.Super, stored.Episode
		}
		// The file has the pool's labels, and the pool uses one spelling for labels that look alike. So the stored label counts as
		// another only if it differs from both the split's and the pool's.
		isRenamed := disk.Text(result.Classes[im.Class]) != stored.Label && Identify(pool(), first+i).Label != stored.Label
		hasOtherFields := im != s.Images[i]
		if !hasOtherFields && !isRenamed {
			continue
		}
		if result == s { // This is the first difference.
			result = new(*s)
			result.Images, result.Classes = slices.Clone(s.Images), slices.Clone(s.Classes)
		}
		result.Images[i] = im
		if isRenamed {
			result.Classes[im.Class] = stored.Label
		}
	}
	return result
}

// restrict returns a dataset without the images that were added after the run began, or nil if the rest is not the stored dataset.
// It does so only for a dataset that has no splits of its own (Halved) and is not packed. The first FirstHalf stored images
// become its Train, and the others its Test.
func (f *File) restrict(set *dataset.Set) *dataset.Set {
	_, packed := set.Packed()
	listsBothHalves := f.FirstHalf >= 0 && f.FirstHalf < len(f.Images)
	if packed || !set.Halved || !listsBothHalves {
		return nil
	}
	pool, indices := set.Pool(), map[Identity]int{}
	for i := range pool.Images {
		indices[Identify(pool, i)] = i
	}
	order := make([]int, len(f.Images)) // the index in the pool of each stored image
	for k, im := range f.Images {
		index, found := indices[im.Identity]
		if !found {
			return nil
		}
		order[k] = index
	}
	const validationClasses = 0
	runSet := set.WithSplits(pool.Select(order[:f.FirstHalf]), pool.Select(order[f.FirstHalf:]), validationClasses)
	if runSet.Digest() != f.Digest {
		return nil
	}
	return runSet
}
