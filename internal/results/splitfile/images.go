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

// This file finds a run's images in the dataset as it is now. A File is the run's split.json. Its Images are in the order of the pool:
// the FirstHalf images of the dataset's Train, and then those of its Test. A dataset without splits of its own is Halved: the first
// half of its sorted classes is its Train, so added images can move others from one half to the other.

// DigestOf hashes the index of a dataset. If the run uses it as a catalogue, the hash includes the unlabelled images.
func DigestOf(set *dataset.Set, isCatalogue bool) string {
	if isCatalogue {
		set = set.WithUnlabelled()
	}
	return set.Digest()
}

// AnnotationsOf returns a short hash of the groups and the validation split that a dataset declares, which its digest leaves out.
// A File stores it as Annotations.
func AnnotationsOf(set *dataset.Set) string {
	h := sha256.New()
	for _, split := range []*dataset.Split{set.Train, set.Test} {
		for i, im := range split.Images {
			fmt.Fprintln(h, im.Group, set.Part(split, i) == Val) // Part names the role that the dataset gives the image.
		}
	}
	return hex.EncodeToString(h.Sum(nil)[:8])
}

// IsCatalogue reports whether the run guesses the labels of unlabelled images.
func (f *File) IsCatalogue() bool { return len(f.Unlabelled) > 0 }

// Identifies reports whether a dataset has the same index as the run's.
func (f *File) Identifies(set *dataset.Set) bool { return DigestOf(set, f.IsCatalogue()) == f.Digest }

// Own returns the run's images in a dataset, with the labels and groups that the run has stored. It returns nil if the dataset
// has changed by more than added images. The result is set itself or shares its files, and set does not change.
func (f *File) Own(set *dataset.Set) *dataset.Set {
	if !f.Identifies(set) {
		set = f.withoutAddedImages(set)
	}
	// A large dataset with given splits stores no images, so there is nothing to copy into it.
	if set == nil || len(f.Images) != len(set.Train.Images)+len(set.Test.Images) {
		return set
	}
	// runSet is a copy with the stored labels and groups. If these change nothing, set itself is returned.
	runSet := *set
	pool := sync.OnceValue(set.Pool) // The pool is built only if a label differs.
	runSet.Train = f.withStoredFields(set.Train, 0, pool)
	runSet.Test = f.withStoredFields(set.Test, len(set.Train.Images), pool)
	// Reading records how the run has read the dataset. Files of earlier releases lack it.
	if f.Reading != nil {
		runSet.Halved = f.Reading.Halved
	}
	if runSet.Train == set.Train && runSet.Test == set.Test && runSet.Halved == set.Halved {
		return set
	}
	return &runSet
}

// withStoredFields returns a split with the labels, groups, cameras, super classes and episodes that the file stores for its images.
// first is the index of the split's first image in the pool, and so in f.Images. The split is copied only if something differs.
func (f *File) withStoredFields(s *dataset.Split, first int, pool func() *dataset.Split) *dataset.Split {
	result := s
	for i, im := range s.Images {
		stored := f.Images[first+i]
		// Files of earlier releases, which lack Reading, did not store these fields. DeclaredGroup is the group that the dataset gave.
		if f.Reading != nil {
			im.Group, im.Camera, im.Super, im.Episode = stored.DeclaredGroup, stored.Camera, stored.Super, stored.Episode
		}
		// The file has the pool's labels, and the pool uses one spelling for labels that look alike. So the stored label counts as
		// another only if it differs from both the split's and the pool's. disk.Text spells a name as the file stores it, in valid UTF-8.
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

// withoutAddedImages returns a dataset without the images that were added after the run began, or nil if the rest is not the stored
// dataset. It does so only for a dataset that has no splits of its own (Halved) and is not a raw pack. The first FirstHalf stored
// images become its Train, and the others its Test.
func (f *File) withoutAddedImages(set *dataset.Set) *dataset.Set {
	_, isRawPack := set.Packed()
	listsBothHalves := f.FirstHalf >= 0 && f.FirstHalf < len(f.Images)
	if isRawPack || !set.Halved || !listsBothHalves {
		return nil
	}
	pool, poolIndexOf := set.Pool(), map[Identity]int{} // An Identity is the path, the label and the box of an image.
	for i := range pool.Images {
		poolIndexOf[Identify(pool, i)] = i
	}
	order := make([]int, len(f.Images)) // the index in the pool of each stored image
	for k, im := range f.Images {
		index, found := poolIndexOf[im.Identity]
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
