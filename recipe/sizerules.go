package recipe

import "slices"

// The rules that follow the size of the dataset. docs/guides/finetune.md has their reasons. A Job is a Kubernetes Job.
//
// The tables in batchtable.go and trainingtable.go use these conditions and actions. A condition may serve the rules of several
// keys, and leaves its remark under only one of them, so that the user gets it once.

// classSizes returns the number of images of each training class. It is nil if the sizes are unknown, or there are fewer than 2
// classes. The first call counts them, and s.countedSizes keeps the result, even if that is nil.
func (s *resolution) classSizes() []int {
	if s.countedSizes != nil {
		return *s.countedSizes
	}
	s.countedSizes = new([]int)
	if s.facts.ClassSizes != nil {
		counted, err := s.facts.ClassSizes(s.Recipe)
		s.fail(err)
		if len(counted) >= 2 {
			*s.countedSizes = counted
		}
	}
	return *s.countedSizes
}

// trainingClasses is the number of classes that batches can take.
func (s *resolution) trainingClasses() int { return s.Batch.drawnClasses(s.classSizes()) }

// drawnClasses counts the classes that the sampler does not drop, given the size of each class. If too few are left for any
// batch, it counts all classes, and leaves the error to the sampler.
func (b *Batch) drawnClasses(sizes []int) int {
	// With batch.by_size drop, the sampler leaves out every class with fewer than batch.images images.
	if b.BySize != "drop" {
		return len(sizes)
	}
	drawn := 0
	for _, size := range sizes {
		if size >= b.Images {
			drawn++
		}
	}
	if drawn < 2 {
		return len(sizes)
	}
	return drawn
}

// manyClasses is the number of training classes from which a batch takes more classes with fewer images each.
const manyClasses = 512

// uncountedSearch is the remark on a head search in a Job whose images only the cluster can read.
const uncountedSearch = "the classes cannot be counted from here, so the head search keeps its small batch; " +
	"with 512 classes or more, add --set loss.form=supcon --set batch.classes=128 --set batch.images=2"

// noKey is the argument with which other code asks a rule's condition, without leaving a remark.
const noKey = ""

// searchesManyClasses reports whether the head search needs a larger batch. In the search's few steps, a small batch pairs each
// class with few others. If the classes cannot be counted, it leaves a remark.
func (s *resolution) searchesManyClasses(key string) bool {
	if s.Searches() && s.imagesAreElsewhere() && key == "batch.classes" {
		s.remarks[key] = uncountedSearch
	}
	return s.Searches() && len(s.classSizes()) >= manyClasses
}

// The defaults of batch.classes and batch.images.
const (
	usualClasses = 16
	usualImages  = 4
)

// uncountedTuning is the remark on fine-tuning in a Job whose images only the cluster can read.
const uncountedTuning = "the images cannot be counted from here, so the batch does not follow the sizes of the classes; " +
	"with 512 classes or more, most of which have fewer than 4 images, add --set batch.classes=32 --set batch.images=2"

// tunesOnSmallClasses reports whether the run fine-tunes on many classes, most of which would have to repeat images to fill their
// part of the usual batch. If the images cannot be counted, it leaves a remark.
func (s *resolution) tunesOnSmallClasses(key string) bool {
	if s.fineTunesBackbone() && s.imagesAreElsewhere() && key == "batch.images" {
		s.remarks[key] = uncountedTuning
	}
	if !s.fineTunesBackbone() || len(s.classSizes()) < manyClasses {
		return false
	}
	sizes := slices.Sorted(slices.Values(s.classSizes()))
	median := sizes[len(sizes)/2]
	return median < usualImages
}

// These are the default batch.classes and batch.images for a dataset with small classes.
const (
	pairClasses = 32
	pairImages  = 2
)

// takePairs is the action that gives each class of a batch two images.
func (s *resolution) takePairs(string) { s.Batch.Images = pairImages }

// tunesOnPairs is the condition for pairClasses: the classes are small, and a batch takes two images of each. It reads
// batch.images, so its rule comes after the rules of that key.
func (s *resolution) tunesOnPairs(key string) bool {
	return s.Batch.Images == pairImages && s.tunesOnSmallClasses(key)
}
