package recipe

import (
	"fmt"
	"iter"
)

// This file chooses the batch for the number of GPUs in batch.gpus. The batch has four keys (batchKeys): classes, images, micro and
// shards. A Micro of 0 means that batch.micro is not used, so that Shards alone divides the batch.
//
// sizeBatch (gpubatch.go) knows only arithmetic. Its batch can still have a flaw, such as shards that are too small for batch norm.
// The search then gives up, in this order, images of each class, a few classes, and GPUs. gpulaws_test.go has the laws that the result obeys.
// A batch without a flaw is sound. The usable GPUs are those of batch.gpus, but at most one for each class of the data.
//
// A key of the batch is stated if the user has set it, and open if the search may choose it. One law is that stating a value which the
// search has chosen changes nothing: a run's recipe.yaml states them all. But search alone takes another path for a stated key than for
// an open one. So two functions wrap it, and each searches more than once:
//
//	find               searches again after it has had to replace a stated value, with the replacement stated
//	withFewestStated   searches as if some stated keys were open, and keeps a result that has their stated values
//	search             tries the candidates for one set of open keys

// batchSearch looks for the batch of batch.gpus. Its batchRequest has the batch so far, the keys that are open, and the base batch,
// whose shard size each GPU is to get. For a stated key, the batch so far has the stated value.
//
// So z.Classes, z.Images, z.Micro and z.Shards are the batch so far, z.open has the open keys, and z.base is the base batch.
// z.unlabelled counts the unlabelled rows of a batch. z.classesWereLowered says that the user has stated more classes than the data has;
// they are then open, but only to be rounded. z.recipe() wraps the batch so far in a Recipe, whose methods test how it can be divided.
//
// The methods have value receivers, so an assignment to z changes only the method's own copy, to try other values.
type batchSearch struct {
	batchRequest
	data batchData // data counts the classes and images of the training data. What is unknown is zero.
	gpus int       // gpus is the value of batch.gpus.
	// exceeded returns, as a clause, the limit of the model or of mixup that a batch exceeds, or is empty.
	exceeded func(b Batch) string
}

// sizing is the result of a search.
type sizing struct {
	Batch
	gpus   int    // gpus is the number of GPUs among which the shards were divided.
	limit  string // limit says why not all GPUs of batch.gpus get equally many shards. It is empty if they do.
	flawed bool   // flawed says that the batch for all GPUs has a flaw, which limit describes.
}

// fewerClassesTries is how often the search takes classes away before it gives up a GPU.
const fewerClassesTries = 8

// find is the entry of the search, and returns the batch. If that differs from a stated value, such as shards that do not divide the classes,
// it returns what the user would get by stating the corrected value.
func (z batchSearch) find() sizing {
	found := z.withFewestStated()
	// Classes that were lowered to fit the data have been replaced too.
	if !z.classesWereLowered && z.keepsStatedValues(found.Batch) {
		return found
	}
	// The second search takes the values that were found as the stated ones.
	z.Classes, z.Shards = found.Classes, found.Shards
	if !z.open.micro {
		z.Micro = found.Micro
	}
	if z.classesWereLowered { // They were open only in order to be rounded, and now count as stated.
		z.open.classes = false
	}
	z.classesWereLowered = false
	again := z.withFewestStated()
	if again.Batch != found.Batch {
		return again
	}
	// For the same batch, the first search has the limit that the user's own values cause.
	return found
}

// withFewestStated searches as if some stated keys were open too, beginning with all of them. It returns the first result in which
// these keys have come out with their stated values anyway. If there is none, it searches with the keys as they are.
func (z batchSearch) withFewestStated() sizing {
	for _, open := range keySets() {
		opensMore := open.covers(z.open) && open != z.open
		if !opensMore {
			continue
		}
		found := z.withOpenKeys(open).search()
		// Only a key that is still stated may have been replaced. The keys that were opened must have come out as they are stated.
		stillStated := batchKeys{classes: !open.classes, images: !open.images, micro: !open.micro, shards: !open.shards}
		if stillStated.covers(z.replacedKeys(found.Batch)) {
			return found
		}
	}
	return z.search()
}

// keySets lists all sets of keys, from the full set to the empty one. A set comes before each of its subsets.
func keySets() (all []batchKeys) {
	choices := []bool{true, false}
	for _, shards := range choices {
		for _, micro := range choices {
			for _, images := range choices {
				for _, classes := range choices {
					all = append(all, batchKeys{classes: classes, images: images, micro: micro, shards: shards})
				}
			}
		}
	}
	return all
}

// covers reports whether k has all keys of other.
func (k batchKeys) covers(other batchKeys) bool {
	return (k.classes || !other.classes) && (k.images || !other.images) && (k.micro || !other.micro) && (k.shards || !other.shards)
}

// withOpenKeys returns the search with a larger set of open keys, as if those keys had not been stated.
func (z batchSearch) withOpenKeys(open batchKeys) batchSearch {
	// An open Micro is the upper limit of the micro-batch, so the stated value must give way to that of the base batch.
	if open.micro && !z.open.micro {
		z.Micro = z.base.Micro
	}
	z.open = open
	return z
}

// replacedKeys returns the stated keys for which a batch has another value.
func (q batchRequest) replacedKeys(b Batch) batchKeys {
	return batchKeys{
		classes: !q.open.classes && b.Classes != q.Classes, images: !q.open.images && b.Images != q.Images,
		micro: !q.open.micro && b.Micro != q.Micro, shards: !q.open.shards && b.Shards != q.Shards,
	}
}

// keepsStatedValues reports whether a batch has all stated values.
func (q batchRequest) keepsStatedValues(b Batch) bool { return q.replacedKeys(b) == batchKeys{} }

// search returns the batch without a flaw that keeps the most GPUs busy. If the stated values allow none, it returns the batch
// of sizeBatch.
func (z batchSearch) search() sizing {
	arithmetic, usableGPUs := z.arithmeticBatch()
	// If even the arithmetic has to replace a stated value, the candidates may do so too.
	mustKeepStated := z.keepsStatedValues(arithmetic)
	// The fallback is the first sound batch for all usable GPUs whose shards they cannot share equally. It is as fast as a batch for
	// fallbackGPUs would be, so fewer GPUs are not tried. For example, 6 shards take two turns on 4 GPUs, as they do on 3.
	// fallbackGPUs is 0 until there is such a batch.
	fallback, fallbackGPUs := arithmetic, 0
	for gpus := usableGPUs; gpus > fallbackGPUs; gpus-- {
		for b := range z.candidates(gpus) {
			breaksStated := mustKeepStated && !z.keepsStatedValues(b)
			if breaksStated || z.flaw(b, gpus) != "" {
				continue
			}
			if b.Shards%gpus == 0 {
				return z.sizingOf(b, gpus)
			}
			if gpus == usableGPUs && fallbackGPUs == 0 {
				fallback = b
				turns := ceilDiv(b.Shards, gpus)
				fallbackGPUs = b.Shards / turns
			}
		}
	}
	return z.sizingOf(fallback, usableGPUs)
}

// arithmeticBatch returns the batch of sizeBatch for as many GPUs as the data has classes for, and that number of GPUs.
func (z batchSearch) arithmeticBatch() (b Batch, usableGPUs int) {
	usableGPUs = z.data.usableGPUs(z.gpus)
	return z.cutIntoShards(sizeBatch(z.batchRequest, z.data, usableGPUs), usableGPUs), usableGPUs
}

// flaw says what is wrong with a batch for the given number of GPUs. It is empty for a sound batch.
func (z batchSearch) flaw(b Batch, gpus int) string {
	// z.Micro is the largest micro-batch allowed, and z.base.Images the rows of a class. If one more class would exceed that limit, the
	// shards cannot be larger, so they do not count as too small.
	fillsMicro := b.Micro > 0 && b.Micro+z.base.Images > z.Micro
	if limit := z.exceeded(b); limit != "" {
		return limit
	}
	z.Batch = b // z.recipe then describes b.
	if !fillsMicro && z.recipe().hasTinyShards(gpus) {
		return "smaller shards would not keep a GPU busy"
	}
	return ""
}

// candidates yields batches for the given number of GPUs, beginning with the batch of sizeBatch.
func (z batchSearch) candidates(gpus int) iter.Seq[Batch] {
	return func(yield func(Batch) bool) {
		request := z.batchRequest
		request.open.classes = false // sizeBatch must keep the number of classes that the loop gives it.
		// For each number of classes, the images of a class are lowered one by one, but not below those of the base batch.
		for _, classes := range z.classCounts(gpus) {
			request.Classes = classes
			for b := sizeBatch(request, z.data, gpus); ; b.Images-- {
				b = z.cutIntoShards(b, gpus)
				if !yield(b) {
					return
				}
				// Each shard has a single class. Fewer images would only make the shards smaller, and not cure the lack of classes.
				lacksClasses := b.Micro == 0 && b.Shards == b.Classes
				mayLowerImages := request.open.images && b.Images > request.base.Images
				if !mayLowerImages || lacksClasses {
					break
				}
			}
		}
	}
}

// classCounts returns the number of classes that sizeBatch chooses, and some lower numbers, down to half, that divide equally too:
// among the GPUs, the stated shards and the super classes (see roundClasses).
func (z batchSearch) classCounts(gpus int) []int {
	counts := []int{sizeBatch(z.batchRequest, z.data, gpus).Classes}
	if !z.open.classes {
		return counts
	}
	// The next lower number is found by rounding as if the data had one class fewer than the last number.
	smallerData := z.data
	for range fewerClassesTries {
		smallerData.classes = counts[len(counts)-1] - 1
		next := z.roundClasses(smallerData.classes, smallerData, gpus)
		if next > smallerData.classes || 2*next < counts[0] { // No lower number divides equally, or it is below half.
			break
		}
		counts = append(counts, next)
	}
	return counts
}

// cutIntoShards returns a batch with the classes and images of b, and chooses its Micro and Shards for the given number of GPUs.
// It keeps stated values, unless they do not divide the batch; the rules of resolution would replace those too.
func (q batchRequest) cutIntoShards(b Batch, gpus int) Batch {
	q.Classes, q.Images = b.Classes, b.Images
	if q.Micro > 0 && (q.open.micro || !q.recipe().microFits()) {
		// microFor(n) returns the largest micro-batch, up to q.Micro, of which n GPUs get equally many, or else q.Micro itself.
		// The first call finds the largest micro-batch that divides the batch at all. It stays if none suits the GPUs.
		q.Micro = q.microFor(1)
		q.Micro = q.microFor(gpus)
	}
	// Stated shards are replaced if they do not divide the batch, unless batch.micro gives the shards' size.
	if q.open.shards || q.Micro == 0 && !q.recipe().divides(q.Shards) {
		q.Shards = q.shardsFor(gpus)
	}
	return q.Batch
}

// sizingOf returns the sizing of a batch that was sized for gpus GPUs, with the limit that keeps it from using all of batch.gpus
// equally.
func (z batchSearch) sizingOf(b Batch, gpus int) sizing {
	if b.Shards%z.gpus == 0 {
		return sizing{Batch: b, gpus: z.gpus}
	}
	arithmetic, usableGPUs := z.arithmeticBatch()
	found := sizing{Batch: b, gpus: gpus}
	// If the arithmetic batch suits all usable GPUs, the limit is the data's classes, or the flaw for which it was given up.
	// Otherwise the limit is the first value that those GPUs cannot share equally.
	suitsUsable := arithmetic.Shards%usableGPUs == 0
	switch {
	case suitsUsable && b == arithmetic: // The data limits the usable GPUs to one for each class.
		found.limit = fmt.Sprintf("there are only %d classes to train on", usableGPUs)
	case suitsUsable:
		found.limit = z.flaw(arithmetic, usableGPUs)
		found.flawed = true
	case z.unlabelled%usableGPUs != 0:
		found.limit = fmt.Sprintf("the shards must divide semi.unlabelled, which is %d", z.unlabelled)
	case !z.open.shards && z.Shards%usableGPUs != 0:
		found.limit = fmt.Sprintf("batch.shards is set to %d", z.Shards)
	case arithmetic.Classes%usableGPUs != 0 && !z.open.classes:
		found.limit = fmt.Sprintf("batch.classes is set to %d", z.Classes)
	case arithmetic.Classes%usableGPUs != 0:
		found.limit = fmt.Sprintf("the dataset has too few classes to fill both the GPUs and the %d of batch.super_classes equally", z.SuperClasses)
	default:
		found.limit = fmt.Sprintf("batch.micro is %d", arithmetic.Micro)
	}
	return found
}
