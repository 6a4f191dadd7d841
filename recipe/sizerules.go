package recipe

import (
	"fmt"
	"math"
	"slices"
)

// The rules that follow the size of the dataset. docs/results.md measures them under "Thousands of products".

// classSizes returns the number of images of each training class. It is nil if that is unknown, or too small to train on.
func (s *resolution) classSizes() []int {
	if s.sizes != nil {
		return *s.sizes
	}
	s.sizes = new([]int)
	if s.facts.ClassSizes != nil {
		counted, err := s.facts.ClassSizes(s.Recipe)
		s.fail(err)
		if len(counted) >= 2 {
			*s.sizes = counted
		}
	}
	return *s.sizes
}

func (s *resolution) trainingClasses() int { return len(s.classSizes()) }

func (s *resolution) trainingImages() (images int) {
	for _, size := range s.classSizes() {
		images += size
	}
	return images
}

// manyClasses is the number from which a batch takes more classes with fewer images each.
const manyClasses = 512

// uncountedSearch is the note of a head search in a Job whose images only the cluster can read.
const uncountedSearch = "the classes cannot be counted from here, so the head search keeps its small batch; " +
	"with 512 classes or more, add --set loss.form=supcon --set batch.classes=128 --set batch.images=2"

// searchesManyClasses reports whether the head search needs a larger batch. In its few steps, a small one shows a class to few others.
// If the classes cannot be counted, it leaves a note.
func (s *resolution) searchesManyClasses(key string) bool {
	if s.Searches() && s.imagesAreElsewhere() && key == "batch.classes" {
		s.remarks[key] = uncountedSearch
	}
	return s.Searches() && s.trainingClasses() >= manyClasses
}

// usualImages is the default of batch.images.
const usualImages = 4

// tunesOnSmallClasses reports whether most classes would have to repeat images to fill their part of the usual batch.
func (s *resolution) tunesOnSmallClasses(string) bool {
	if !s.fineTuned() || s.trainingClasses() < manyClasses {
		return false
	}
	sizes := slices.Sorted(slices.Values(s.classSizes()))
	return sizes[len(sizes)/2] < usualImages
}

func (s *resolution) tunesOnPairs(key string) bool {
	return s.Batch.Images == 2 && s.tunesOnSmallClasses(key)
}

// Fine-tuning of a transformer on small classes is shortened as the dataset grows. docs/results.md says what accuracy that costs.
const (
	usualEpochs  = 10
	fewestEpochs = 5
	enoughImages = 25_000 // that a run trains on, over all epochs
)

func (s *resolution) fittedEpochs() int {
	if s.arch().Patch == 0 || !s.tunesOnPairs("") {
		return usualEpochs
	}
	epochs := int(math.Round(enoughImages / float64(s.trainingImages())))
	return max(fewestEpochs, min(epochs, usualEpochs))
}

// uncounted is the note of a Job whose images only the cluster can read.
const uncounted = "the images cannot be counted from here, so the batch and the epochs do not follow the sizes of the classes; " +
	"if most have fewer than 4 images, set the values of docs/finetune.md yourself"

func (s *resolution) fitEpochs(key string) {
	s.Train.Epochs = s.fittedEpochs()
	if s.imagesAreElsewhere() && s.fineTuned() {
		s.remarks[key] = uncounted
	}
}

func (s *resolution) epochsOrigin(string) string {
	if s.Train.Epochs == usualEpochs {
		return ""
	}
	return fmt.Sprintf("auto, for %d training images in %d classes", s.trainingImages(), s.trainingClasses())
}

// shortening is the factor by which the run is shorter than usual, as far as the size of the dataset explains that.
func (s *resolution) shortening() float64 {
	length := s.length()
	if length.Steps > 0 {
		return 1
	}
	return float64(usualEpochs) / float64(max(length.Epochs, s.fittedEpochs()))
}

func (s *resolution) isShortened(string) bool { return s.shortening() > 1 }

// makeUpForFewerEpochs raises the trunk's learning rate by the factor by which the run is shortened.
func (s *resolution) makeUpForFewerEpochs(string) {
	s.Optimizer.TrunkLRScale = rounded(s.defaultTrunkScale() * s.shortening())
}
