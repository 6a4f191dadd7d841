package recipe

import "fmt"

// The rules of batch.gpus. They give every GPU shards like those of the first file's batch: with more classes while the data has them, and
// then with more images of each class. Their targets follow from the first file and the data alone, so stating a result moves no other.

// maxGPUs is the largest batch.gpus. So many default shards fill the largest batch.
const maxGPUs = maxShards / gpuShardRows

const (
	whenSized = "`batch.gpus` is set, and the key is not set with it or after the first file"
	sized     = "sized for batch.gpus"
)

// sizedGPUs is batch.gpus, but at most one for each class, since a shard has whole classes.
func (s *resolution) sizedGPUs() int {
	if classes := s.knownClasses(); classes > 0 {
		return min(s.Batch.GPUs, classes)
	}
	return s.Batch.GPUs
}

// followsGPUs reports whether batch.gpus decides a key: one that is open, was chosen for the first file's GPUs, or could not be kept.
func (s *resolution) followsGPUs(key string) bool {
	return s.Batch.GPUs > 0 && (s.isOpen(key) || s.isForOtherGPUs(key) || s.reasons[key] != "")
}

// shardRowsForGPUs is the size of a shard in the first file, but at least what keeps a GPU busy and what live batch norm needs.
func (s *resolution) shardRowsForGPUs() int {
	b := s.unsizedBatch()
	if b.Micro > 0 {
		return b.Micro
	}
	rows := gpuShardRows
	if b.Shards > 0 {
		rows = max(rows, b.Classes*b.Images/b.Shards)
	}
	if s.live() {
		rows = max(rows, enough.classes*b.Images)
	}
	return rows
}

// rowsForGPUs is the batch size with equally many such shards on each GPU. It is at least that of the first file.
func (s *resolution) rowsForGPUs() int {
	b := s.unsizedBatch()
	return roundUp(b.Classes*b.Images, s.sizedGPUs()*s.shardRowsForGPUs())
}

// sizeClasses keeps the size of a batch of cached features: GPUs share their extraction, and the steps take no time.
func (s *resolution) sizeClasses(key string) {
	classes := s.Batch.Classes
	lowered := !s.isOpen(key) && !s.isForOtherGPUs(key)
	if !s.KeepsFeatures() && !lowered {
		images := s.unsizedBatch().Images
		if !s.followsGPUs("batch.images") {
			images = min(images, s.Batch.Images)
		}
		shard := s.shardRowsForGPUs()
		classes = s.rowsForGPUs() / shard * ceilDiv(shard, images)
	}
	s.Batch.Classes = s.classesForGPUs(classes)
	delete(s.remarks, key)
	switch {
	case lowered:
		s.remarks[key] = fmt.Sprintf("batch.classes is %d, since %s, which batch.gpus divides into equal shards", s.Batch.Classes, s.whyFewerClasses())
	case s.knownClasses() == 0 && s.imagesAreElsewhere():
		s.remarks[key] = fmt.Sprintf("the classes cannot be counted from here, so batch.gpus takes %d for a batch; if there are fewer, set batch.classes", s.Batch.Classes)
	}
	if s.sizedGPUs() < s.Batch.GPUs {
		s.remarks["batch.gpus"] = fmt.Sprintf("the batch is sized for %d GPUs instead of %d, since there are only %[1]d classes to train on", s.sizedGPUs(), s.Batch.GPUs)
	}
}

// classesForGPUs rounds classes up to fill the GPUs, the stated shards and the super classes equally, or down to those of the data.
func (s *resolution) classesForGPUs(classes int) int {
	stated := max(1, s.Batch.SuperClasses)
	if !s.followsGPUs("batch.shards") {
		stated = lcm(stated, s.Batch.Shards)
	}
	available := s.knownClasses()
	for _, unit := range []int{lcm(stated, s.sizedGPUs()), stated} {
		rounded := roundUp(max(2, classes), unit)
		if available > 0 && rounded > available {
			rounded = available - available%unit
		}
		if rounded >= 2 {
			return rounded
		}
	}
	return s.Batch.Classes
}

func (s *resolution) sizesImages(key string) bool { return !s.KeepsFeatures() && s.followsGPUs(key) }

// sizeImages makes up for missing classes. More images than a class has on average would only be repeated.
func (s *resolution) sizeImages(string) {
	b := &s.Batch
	images := (s.rowsForGPUs() + b.Classes/2) / b.Classes
	if classes := s.knownClasses(); classes > 0 {
		images = min(images, s.knownImages()/classes)
	}
	if b.Micro > 0 { // a class lies in one shard
		images = min(images, b.Micro)
	}
	b.Images = max(images, s.unsizedBatch().Images)
}

// generates reports whether the run trains on generated images, which the resolver does not count.
func (s *resolution) generates() bool { return s.trainingClasses() == 0 && s.images().Path == "" }

// knownClasses is the number of training classes, or 0 if that is unknown.
func (s *resolution) knownClasses() int {
	if s.generates() {
		return s.Data.Synth.Classes
	}
	return s.trainingClasses()
}

// knownImages is the number of their images.
func (s *resolution) knownImages() (images int) {
	if s.generates() {
		return s.Data.Synth.Classes * s.Data.Synth.Images
	}
	for _, size := range s.classSizes() {
		images += size
	}
	return images
}

func (s *resolution) sizesMicro(key string) bool { return s.Batch.Micro > 0 && s.followsGPUs(key) }

// sizeMicro takes the largest micro-batch, up to the present one, of which all GPUs get equally many.
func (s *resolution) sizeMicro(key string) {
	for shards := s.sizedGPUs(); shards <= s.Batch.Classes; shards += s.sizedGPUs() {
		if s.divides(shards) && s.rows()/shards <= s.Batch.Micro {
			s.Batch.Micro = s.rows() / shards
			break
		}
	}
	if s.remarks[key] != "" {
		s.remarks[key] = fmt.Sprintf("batch.micro is lowered to %d, since %s", s.Batch.Micro, s.whyDivide())
	}
}

// sizeShards gives each GPU one shard, or several if they are large enough. If stated values rule that out, it comes as close as it can.
func (s *resolution) sizeShards(key string) {
	b, gpus := &s.Batch, s.sizedGPUs()
	delete(s.remarks, key)
	if s.microFits() {
		b.Shards = s.rows() / b.Micro
		return
	}
	b.Shards = s.shardsOf(gpus, 1)
	if s.KeepsFeatures() {
		return
	}
	most := min(b.Classes, s.rows()/s.shardRowsForGPUs())
	if s.live() {
		most = min(most, b.Classes/enough.classes)
	}
	for shards := 2 * gpus; shards <= most; shards += gpus {
		if s.divides(shards) {
			b.Shards = shards
		}
	}
}

func ceilDiv(a, b int) int { return (a + b - 1) / b }

func roundUp(n, unit int) int { return ceilDiv(n, unit) * unit }

func lcm(a, b int) int {
	divisor, rest := a, b
	for rest != 0 {
		divisor, rest = rest, divisor%rest
	}
	return a / divisor * b
}
