package recipe

// This file has the arithmetic of batch.gpus, which enlarges a batch so that it divides equally among that many GPUs. The rules that
// use it are in gpurules.go, and gpusearch.go compares several such batches.
//
// A batch has Classes classes with Images images each, and is cut into Shards shards. Micro, if not 0, is the rows of a shard.
// SuperClasses, if not 0, is the number of super classes (groups of classes) from which a batch draws equally many classes.
// A Recipe's batchSize counts the images of its batch, with the unlabelled ones. Its divides(n) reports whether n divides both the classes
// and the unlabelled rows, so that the batch can be cut into n shards.

// batchRequest is a batch that is to be sized for GPUs. The embedded Batch is the recipe's batch so far, which sizeBatch changes key by
// key. base stays as it is. So q.Classes and q.Images are the present values, and q.base.Classes and q.base.Images the original ones.
type batchRequest struct {
	Batch
	open               batchKeys // open has the keys that the sizing may change.
	base               Batch     // base is the batch whose shard size each GPU is to get.
	unlabelled         int       // unlabelled is the number of unlabelled rows in the batch.
	liveBatchNorm      bool      // Batch norm takes its statistics from each shard.
	cachedFeatures     bool      // Steps on cached features take almost no time, so the batch keeps its size.
	classesWereLowered bool      // The stated classes were more than the data has, so they are only rounded.
}

// batchKeys is a set of the keys batch.classes, batch.images, batch.micro and batch.shards.
type batchKeys struct{ classes, images, micro, shards bool }

// batchData counts the training data. What is unknown is zero.
type batchData struct {
	classes, images int   // Both are totals: images is not counted per class.
	superSizes      []int // the number of classes of each super class
}

// sizeBatch gives every GPU shards like those of the base: with more classes while the data has them, and then with more images of
// each class. As far as the data and the keys that are not open allow,
//
//	classes * images = shards * rows of a shard, and gpus divides shards, which divides classes.
//
// The order matters, since each key is computed from those before it.
func sizeBatch(q batchRequest, data batchData, gpus int) Batch {
	gpus = data.usableGPUs(gpus)
	if q.open.classes {
		q.Classes = q.roundClasses(q.wantedClasses(gpus), data, gpus)
	}
	if q.open.images {
		q.Images = q.imagesFor(data, gpus)
	}
	if q.open.micro {
		q.Micro = q.microFor(gpus)
	}
	if q.open.shards {
		q.Shards = q.shardsFor(gpus)
	}
	return q.Batch
}

// usableGPUs is at most one for each class, since the shards must divide the classes of a batch.
func (d batchData) usableGPUs(gpus int) int {
	if d.classes > 0 {
		return min(gpus, d.classes)
	}
	return gpus
}

// fills reports whether a batch of classes classes can be drawn equally from supers super classes. Like the sampler, it pools small
// super classes.
func (d batchData) fills(classes, supers int) bool {
	if supers == 0 || len(d.superSizes) == 0 {
		return true
	}
	classesPerSuper := classes / supers
	filledSupers, pooledClasses := 0, 0
	for _, size := range d.superSizes {
		switch {
		case size >= classesPerSuper:
			filledSupers++
		case pooledClasses+size >= classesPerSuper: // The small ones so far count as one super class together.
			filledSupers++
			pooledClasses = 0
		default:
			pooledClasses += size
		}
	}
	return filledSupers >= supers
}

// shardRows is the size of a shard of the base batch, but at least what keeps a GPU busy and what live batch norm needs.
func (q batchRequest) shardRows() int {
	b := q.base
	if b.Micro > 0 {
		return b.Micro
	}
	rows := gpuShardRows // With fewer rows, launching the kernels takes longer than running them.
	if b.Shards > 0 {
		rows = max(rows, b.Classes*b.Images/b.Shards)
	}
	if q.liveBatchNorm {
		rows = max(rows, usualShard.classes*b.Images) // usualShard has the least that batch norm's statistics need.
	}
	return rows
}

// wantedRows is the batch size with equally many shards of shardRows on each GPU. It is at least the size of the base batch.
func (q batchRequest) wantedRows(gpus int) int {
	return roundUp(q.base.Classes*q.base.Images, gpus*q.shardRows())
}

// wantedClasses is the number of classes that fills wantedRows.
func (q batchRequest) wantedClasses(gpus int) int {
	if q.cachedFeatures || q.classesWereLowered {
		return q.Classes
	}
	// If batch.images is stated and below that of the base, a shard needs more classes to have the same rows.
	images := q.base.Images
	if !q.open.images {
		images = min(images, q.Images)
	}
	shards := q.wantedRows(gpus) / q.shardRows()
	classesPerShard := ceilDiv(q.shardRows(), images)
	return shards * classesPerShard
}

// roundClasses rounds up to fill the GPUs, the stated shards and the super classes equally, or down to what the data can give.
// If no number of at least 2 classes fits, it returns the present one.
func (q batchRequest) roundClasses(classes int, data batchData, gpus int) int {
	// The classes must divide among the super classes, and among the shards if those may not change.
	statedUnit := max(1, q.SuperClasses)
	if !q.open.shards {
		statedUnit = lcm(statedUnit, q.Shards)
	}
	// The number must be a multiple of unit. The first unit includes the GPUs; the second, tried if the data cannot fill the first,
	// does not.
	for _, unit := range []int{lcm(statedUnit, gpus), statedUnit} {
		rounded := roundUp(max(2, classes), unit)
		if data.classes > 0 {
			rounded = min(rounded, data.classes-data.classes%unit) // the largest multiple that the data has
		}
		for ; rounded >= 2; rounded -= unit {
			if data.fills(rounded, q.SuperClasses) {
				return rounded
			}
		}
	}
	return q.Classes
}

// imagesFor returns the images per class that make up for missing classes. More images than a class has on average would only be
// repeats. The result is never below the images of the base.
func (q batchRequest) imagesFor(data batchData, gpus int) int {
	images := (q.wantedRows(gpus) + q.Classes/2) / q.Classes // rounded to the nearest number
	if data.classes > 0 {
		images = min(images, data.images/data.classes)
	}
	if q.Micro > 0 { // A shard holds at least one class, so a class must fit into a micro-batch.
		images = min(images, q.Micro)
	}
	return max(images, q.base.Images)
}

// recipe returns a Recipe that has only the batch, so that its methods for dividing a batch can be used.
func (q batchRequest) recipe() *Recipe {
	return &Recipe{Batch: q.Batch, Semi: Semi{Unlabelled: q.unlabelled}}
}

// microFor is the largest micro-batch, up to the present one, of which all GPUs get equally many. If there is none, it is the
// present one.
func (q batchRequest) microFor(gpus int) int {
	r := q.recipe()
	for shards := gpus; shards <= q.Classes; shards += gpus {
		if r.divides(shards) && r.batchSize()/shards <= q.Micro {
			return r.batchSize() / shards
		}
	}
	return q.Micro
}

// shardsFor gives each GPU one shard, or several if they are large enough. If stated values rule that out, it comes as close as it can.
func (q batchRequest) shardsFor(gpus int) int {
	r := q.recipe()
	if r.microFits() { // batch.micro is set and cuts the batch into equal shards, so it decides their number.
		return r.batchSize() / q.Micro
	}
	// mostShards is the largest number of shards that are still large enough. The loop looks for a multiple of gpus, up to that,
	// which divides the batch. Failing that, the result is the largest number up to gpus that does.
	mostShards := min(q.Classes, r.batchSize()/q.shardRows())
	if q.liveBatchNorm {
		mostShards = min(mostShards, q.Classes/usualShard.classes)
	}
	if !q.cachedFeatures { // Steps on cached features take at most one shard for each GPU.
		for shards := mostShards - mostShards%gpus; shards > gpus; shards -= gpus {
			if r.divides(shards) {
				return shards
			}
		}
	}
	return r.shardsOf(gpus, 1) // The 1 is the least number of rows of a shard.
}

func ceilDiv(a, b int) int { return (a + b - 1) / b }

func roundUp(n, unit int) int { return ceilDiv(n, unit) * unit }

// lcm returns the least common multiple, by Euclid's algorithm for the greatest common divisor.
func lcm(a, b int) int {
	divisor, rest := a, b
	for rest != 0 {
		divisor, rest = rest, divisor%rest
	}
	return a / divisor * b
}
