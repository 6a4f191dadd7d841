package recipe

import (
	"fmt"
	"maps"
	"slices"

	"github.com/metrixml/metrix/dataset"
)

// This file has the rules of batch.gpus, each of which takes the value of its key from sizedBatch. The sizes that they aim at
// depend only on the recipe's own batch and on the data. So a user who states one of the resulting values changes none of the others.
//
// The rules (batchtable.go) run in the order sizeClasses, sizeImages, sizeMicro, sizeShards. The condition of each is followsGPUs, or
// imagesFollowGPUs or microFollowsGPUs, which narrow it. A batchKeys has a flag for each of these four keys. There, "open" means that the
// sizing may change the key, even if a layer has stated it; s.isOpen, in contrast, says that no layer has.
//
// s.Batch is the recipe's batch as decided so far, and s.remarks has the notes for the user, by key. s.facts supplies what the recipe
// cannot know, such as the data. The methods at the end of the file count the data for these rules.

// maxGPUs is the largest batch.gpus: the number of default shards that fill the largest batch.
const maxGPUs = maxBatchSize / gpuShardRows

// These texts are for the table of rules: when the rules of this file apply, and how they have changed a key.
const (
	whenSized = "`batch.gpus` is set, and the key is not set with it, by `--set` or by a derived recipe of your own"
	sized     = "sized for batch.gpus"
)

// followsGPUs reports whether batch.gpus decides a key. It does if no layer has stated the key, or if a rule has already replaced
// its value. It also does if the value comes from the first file or a built-in recipe, and batch.gpus has changed since.
// With batch.by_size drop, batch.images stays, since more images of each class would drop more classes.
func (s *resolution) followsGPUs(key string) bool {
	if key == "batch.images" && s.Batch.BySize == "drop" {
		return false
	}
	return s.Batch.GPUs > 0 && (s.isOpen(key) || s.isForOtherGPUs(key) || s.isReplaced(key))
}

// imagesFollowGPUs is the condition for batch.images. A run on cached features keeps the size of its batch.
func (s *resolution) imagesFollowGPUs(key string) bool {
	return !s.KeepsFeatures() && s.followsGPUs(key)
}

// microFollowsGPUs is the condition for batch.micro, where 0 means that the batch is not given by micro-batches.
func (s *resolution) microFollowsGPUs(key string) bool {
	return s.Batch.Micro > 0 && s.followsGPUs(key)
}

// batchRequest describes the batch as the rules have decided it so far. Its base is the batch that batch.gpus enlarges: that of the
// built-in recipe, or else of the first file.
func (s *resolution) batchRequest(open batchKeys) batchRequest {
	return batchRequest{
		Batch: s.Batch, open: open, base: s.batchToSize(), unlabelled: s.Semi.Unlabelled,
		liveBatchNorm: s.hasLiveBatchNorm(), cachedFeatures: s.KeepsFeatures(),
	}
}

// batchData returns the counts of the training data, which are 0 where they are unknown.
func (s *resolution) batchData() batchData {
	return batchData{classes: s.knownClasses(), images: s.knownImages(), superSizes: s.knownSupers()}
}

// hasLoweredClasses reports whether the user has asked for more classes than the data has.
func (s *resolution) hasLoweredClasses() bool {
	const key = "batch.classes"
	// The number was stated for this run's GPUs, and yet a rule has replaced it.
	return s.isReplaced(key) && !s.isOpen(key) && !s.isForOtherGPUs(key)
}

// sizedBatch returns the batch in which the keys in open are sized for batch.gpus. The batch comes from the arithmetic of sizeBatch,
// or from a search that also avoids flaws, such as shards that are too small for batch norm (gpusearch.go). Where a search is used,
// the first call decides all keys. searchesBatch says whether it is: not with cached features, and not in the fallback plainSizing.
func (s *resolution) sizedBatch(open batchKeys) Batch {
	request := s.batchRequest(open)
	request.classesWereLowered = s.hasLoweredClasses()
	begun := s.facts.Begun // the recipe of the run that is resumed, or nil
	isResumed := begun != nil
	// A run may be resumed with a smaller micro-batch than it began with, and must not simply get its old batch back then.
	resumesWithLowerMicro := isResumed && open.micro && s.Batch.Micro < begun.Batch.Micro
	if !s.searchesBatch() || resumesWithLowerMicro {
		return sizeBatch(request, s.batchData(), s.Batch.GPUs)
	}
	// Any other resumed run keeps its batch, so its data is not counted again.
	if isResumed {
		return begun.Batch
	}
	// A new run searches once, and s.sizing keeps the result.
	if s.sizing == nil {
		s.searchBatch(request)
	}
	return s.sizing.Batch
}

// searchBatch searches for all keys that follow batch.gpus at once, and so replaces request.open. It keeps the result in s.sizing.
// If some GPUs get less work, it adds a remark with the reason, which the search calls its limit.
func (s *resolution) searchBatch(request batchRequest) {
	request.open = batchKeys{
		classes: s.followsGPUs("batch.classes"), images: s.followsGPUs("batch.images"),
		micro: s.followsGPUs("batch.micro"), shards: s.followsGPUs("batch.shards"),
	}
	// A micro-batch that was chosen for other GPUs may also have been lowered for another batch, so the search starts from the base's.
	if s.isForOtherGPUs("batch.micro") {
		request.Micro = request.base.Micro
	}
	found := batchSearch{request, s.batchData(), s.Batch.GPUs, s.batchLimitCheck()}.find()
	s.sizing = &found
	if found.limit == "" { // All GPUs get equally many shards.
		return
	}
	// The shards may still suit a smaller number of GPUs, found.gpus.
	if found.Shards%found.gpus == 0 {
		s.remarkOnGPUs(found.gpus, found.limit)
	} else {
		s.remarks["batch.gpus"] = fmt.Sprintf("%d GPUs cannot have equally many shards, since %s", s.Batch.GPUs, found.limit)
	}
}

// remarkOnGPUs tells the user that the batch suits only some of the GPUs. limit is the reason, as a clause.
func (s *resolution) remarkOnGPUs(usable int, limit string) {
	s.remarks["batch.gpus"] = fmt.Sprintf("the batch is sized for %d of the %d GPUs, since %s", usable, s.Batch.GPUs, limit)
}

// sizeClasses sets batch.classes, with a remark if the data has too few classes or cannot be counted.
func (s *resolution) sizeClasses(key string) {
	// The best number of classes depends on whether the later rules may change the images and the shards.
	open := batchKeys{classes: true, images: s.imagesFollowGPUs("batch.images"), shards: s.followsGPUs("batch.shards")}
	s.Batch.Classes = s.sizedBatch(open).Classes
	// The remark of an earlier rule is about the value that has just been replaced.
	delete(s.remarks, key)
	data := s.batchData()
	switch {
	case s.hasLoweredClasses():
		s.remarks[key] = fmt.Sprintf("batch.classes is %d, since %s, which batch.gpus divides into equal shards", s.Batch.Classes, s.whyFewerClasses())
	case data.classes == 0 && s.imagesAreElsewhere(): // This machine cannot read the recipe's images.
		s.remarks[key] = fmt.Sprintf("the classes cannot be counted from here, so batch.gpus takes %d for a batch; if there are fewer, set batch.classes", s.Batch.Classes)
	}
	// Each GPU needs a class. If there are too few, the number of usable GPUs is therefore also that of the classes, as the remark says.
	// A search makes its own remark.
	if gpus := data.usableGPUs(s.Batch.GPUs); gpus < s.Batch.GPUs && !s.searchesBatch() {
		s.remarkOnGPUs(gpus, fmt.Sprintf("there are only %d classes to train on", gpus))
	}
}

// sizeImages sets batch.images.
func (s *resolution) sizeImages(string) {
	s.Batch.Images = s.sizedBatch(batchKeys{images: true}).Images
}

// sizeMicro sets batch.micro. An earlier rule's remark about lowering it is updated to the new value, or dropped if the search has
// started again from the base's micro-batch.
func (s *resolution) sizeMicro(key string) {
	s.Batch.Micro = s.sizedBatch(batchKeys{micro: true}).Micro
	if s.searchesBatch() && s.isForOtherGPUs(key) {
		delete(s.remarks, key)
	}
	if _, remarked := s.remarks[key]; remarked {
		s.remarks[key] = fmt.Sprintf("batch.micro is lowered to %d, since %s", s.Batch.Micro, s.whyDivide())
	}
}

// sizeShards sets batch.shards, and drops the remark of an earlier rule, which is about the replaced value.
func (s *resolution) sizeShards(key string) {
	s.Batch.Shards = s.sizedBatch(batchKeys{shards: true}).Shards
	delete(s.remarks, key)
}

// classesForGPUs rounds a number of classes to one that the GPUs can share equally. It serves the advice in gpu.go, and changes
// nothing.
func (s *resolution) classesForGPUs(classes int) int {
	data := s.batchData()
	return s.batchRequest(batchKeys{shards: s.followsGPUs("batch.shards")}).roundClasses(classes, data, data.usableGPUs(s.Batch.GPUs))
}

// lacksDataset reports whether the run has no images to count: it generates them, or it is a dry run without data.
func (s *resolution) lacksDataset() bool { return s.trainingClasses() == 0 && s.images().Path == "" }

// expectedData returns the counts of classes and images with which a run without a dataset is planned. They are those of the
// generated images. If none are generated and the batch is searched for, they are those of the benchmark that data.layout names.
func (s *resolution) expectedData() dataset.Count {
	synth := s.Data.Synth // This describes the generated images. Its Images is the number in each class.
	published, err := dataset.PublishedCounts(s.Data.Layout)
	if synth.Classes == 0 && err == nil && s.searchesBatch() {
		return published.Train
	}
	return dataset.Count{Classes: synth.Classes, Images: synth.Classes * synth.Images}
}

// knownClasses is the number of training classes, or 0 if that is unknown.
func (s *resolution) knownClasses() int {
	if s.lacksDataset() {
		return s.expectedData().Classes
	}
	return s.trainingClasses()
}

// knownImages is the number of training images, or 0 if that is unknown.
func (s *resolution) knownImages() (images int) {
	if s.lacksDataset() {
		return s.expectedData().Images
	}
	for _, size := range s.classSizes() {
		images += size
	}
	return images
}

// knownSupers counts the training classes of each super class. It is nil if the sampler ignores super classes, or if they are
// unknown.
func (s *resolution) knownSupers() (sizes []int) {
	if s.Batch.SuperClasses == 0 || s.trainingClasses() == 0 || s.facts.Supers == nil {
		return nil
	}
	classesBySuper, err := s.facts.Supers(s.Recipe)
	s.fail(err) // This records an error, if there is one, for the end of the resolution.
	// The map has the number of classes of each super class. If all classes are under the key 0, the data has no super classes.
	if len(classesBySuper) == 1 && classesBySuper[0] > 0 {
		return nil
	}
	for _, super := range slices.Sorted(maps.Keys(classesBySuper)) {
		sizes = append(sizes, classesBySuper[super])
	}
	return sizes
}
