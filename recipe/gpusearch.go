package recipe

import (
	"fmt"
	"iter"
)

// sizeBatch knows only arithmetic. Its batch can still have a flaw, such as shards that are too small for batch norm. The search then
// gives up, in this order, images of each class, a few classes, and GPUs. gpulaws_test.go has the laws that the result obeys.
//
// A key of the batch is stated if the user has set it, and open if the search may choose it. One law is that stating a value which the
// search has chosen changes nothing: a run's recipe.yaml states them all. But search alone takes another path for a stated key than for
// an open one. So two functions wrap it, and each searches more than once:
//
//	find               searches again after it has had to replace a stated value, with the replacement stated
//	withFewestStated   searches as if some stated keys were open, and keeps a result that has their stated values
//	search             tries the candidates for one set of open keys

// batchSearch looks for the batch of batch.gpus. Its batchRequest has the batch so far, the keys that are open, and the base batch,
// whose shard size each GPU is to get.
type batchSearch struct {
	batchRequest
	data batchData
	gpus int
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

// find returns the batch. If that differs from a stated value, such as shards that do not divide the classes, it returns what the user
// would get by stating the corrected value.
func (z batchSearch) find() sizing {
	found := z.withFewestStated()
	// lowered says that the stated classes were more than the data has, so they too have been replaced.
	if !z.lowered && z.agrees(found.Batch) {
		return found
	}
	// The second search takes the values that were found as the stated ones.
	z.Classes, z.Shards = found.Classes, found.Shards
	if !z.open.micro {
		z.Micro = found.Micro
	}
	z.open.classes = z.open.classes && !z.lowered
	z.lowered = false
	if again := z.withFewestStated(); again.Batch != found.Batch {
		return again
	}
	return found
}

// withFewestStated tries the subsets of the stated keys, beginning with the empty one, and opens the other keys. It returns the first
// result in which those opened keys have their stated values anyway.
func (z batchSearch) withFewestStated() sizing {
	// A set bit stands for a key that stays stated. A subset is skipped if it would close an open key, or opens no further key.
	const keys = 4
	for bits := range 1 << keys {
		open := batchKeys{classes: bits&1 == 0, images: bits&2 == 0, micro: bits&4 == 0, shards: bits&8 == 0}
		if !open.covers(z.open) || open == z.open {
			continue
		}
		found := z.opening(open).search()
		kept := batchKeys{classes: !open.classes, images: !open.images, micro: !open.micro, shards: !open.shards}
		if kept.covers(z.replaced(found.Batch)) {
			return found
		}
	}
	return z.search()
}

// covers reports whether k has all keys of other.
func (k batchKeys) covers(other batchKeys) bool {
	return (k.classes || !other.classes) && (k.images || !other.images) && (k.micro || !other.micro) && (k.shards || !other.shards)
}

// opening returns the search with a larger set of open keys, as if those keys had not been stated.
func (z batchSearch) opening(open batchKeys) batchSearch {
	if open.micro && !z.open.micro {
		z.Micro = z.base.Micro
	}
	z.open = open
	return z
}

// replaced returns the stated keys for which a batch has another value.
func (q batchRequest) replaced(b Batch) batchKeys {
	return batchKeys{
		classes: !q.open.classes && b.Classes != q.Classes, images: !q.open.images && b.Images != q.Images,
		micro: !q.open.micro && b.Micro != q.Micro, shards: !q.open.shards && b.Shards != q.Shards,
	}
}

// agrees reports whether a batch has all stated values.
func (q batchRequest) agrees(b Batch) bool { return q.replaced(b) == batchKeys{} }

// search returns the batch without a flaw that keeps the most GPUs busy. If the stated values allow none, it returns the batch
// of sizeBatch.
func (z batchSearch) search() sizing {
	// first is the batch of plain arithmetic for as many GPUs as the data has classes for.
	most := z.data.usableGPUs(z.gpus)
	first := z.cut(sizeBatch(z.batchRequest, z.data, most), most)
	// busy is the number of GPUs that best keeps busy in effect, if its shards do not divide equally. Fewer GPUs are not tried.
	best, busy := first, 0
	for gpus := most; gpus > busy; gpus-- {
		for b := range z.candidates(gpus) {
			// A candidate is skipped if it has a flaw, or replaces a stated value that the first batch keeps. The first one with equally many
			// shards for each GPU wins. Failing that, the first sound batch for all GPUs is kept.
			switch {
			case z.agrees(first) && !z.agrees(b), z.flaw(b, gpus) != "":
			case b.Shards%gpus == 0:
				return z.explain(b, gpus)
			case gpus == most && busy == 0:
				best, busy = b, b.Shards/ceilDiv(b.Shards, gpus)
			}
		}
	}
	return z.explain(best, most)
}

// flaw says what is wrong with a batch for the given number of GPUs. It is empty for a sound batch.
func (z batchSearch) flaw(b Batch, gpus int) string {
	// Shards within one class of the size of batch.micro cannot be larger, so they do not count as too small.
	fillsMicro := b.Micro > 0 && b.Micro+z.base.Images > z.Micro
	z.Batch = b
	if limit := z.exceeded(b); limit != "" || fillsMicro || !z.recipe().hasTinyShards(gpus) {
		return limit
	}
	return "smaller shards would not keep a GPU busy"
}

// candidates yields batches for the given number of GPUs, beginning with the batch of sizeBatch.
func (z batchSearch) candidates(gpus int) iter.Seq[Batch] {
	return func(yield func(Batch) bool) {
		q := z.batchRequest
		// For each number of classes, the images of a class are lowered one by one, but not below those of the base batch.
		q.open.classes = false
		for _, q.Classes = range z.classCounts(gpus) {
			for b := sizeBatch(q, z.data, gpus); ; b.Images-- {
				b = z.cut(b, gpus)
				if !yield(b) {
					return
				}
				lacksClasses := b.Micro == 0 && b.Shards == b.Classes // Smaller shards would only hide the lack of classes.
				if !q.open.images || b.Images <= q.base.Images || lacksClasses {
					break
				}
			}
		}
	}
}

// classCounts returns the number of classes that sizeBatch chooses, and some lower numbers, down to half, that divide equally too.
func (z batchSearch) classCounts(gpus int) []int {
	counts := []int{sizeBatch(z.batchRequest, z.data, gpus).Classes}
	// The next lower number is found by rounding as if the data had one class fewer than the last number.
	for fewer := z.data; z.open.classes && len(counts) <= fewerClassesTries; {
		fewer.classes = counts[len(counts)-1] - 1
		next := z.roundClasses(fewer.classes, fewer, gpus)
		if next > fewer.classes || 2*next < counts[0] {
			break
		}
		counts = append(counts, next)
	}
	return counts
}

// cut divides the classes and images of a batch into shards. Like the rules, it replaces stated values that do not divide them.
func (q batchRequest) cut(b Batch, gpus int) Batch {
	q.Classes, q.Images = b.Classes, b.Images
	if q.Micro > 0 && (q.open.micro || !q.recipe().microFits()) {
		// The first call finds the largest micro-batch that divides the batch at all. It stays if none suits the GPUs.
		q.Micro = q.microFor(1)
		q.Micro = q.microFor(gpus)
	}
	if q.open.shards || q.Micro == 0 && !q.recipe().divides(q.Shards) {
		q.Shards = q.shardsFor(gpus)
	}
	return q.Batch
}

// explain returns the sizing of a batch that was sized for gpus GPUs, with the limit that keeps it from using all of batch.gpus
// equally.
func (z batchSearch) explain(b Batch, gpus int) sizing {
	if b.Shards%z.gpus == 0 {
		return sizing{Batch: b, gpus: z.gpus}
	}
	most := z.data.usableGPUs(z.gpus)
	first := z.cut(sizeBatch(z.batchRequest, z.data, most), most)
	found := sizing{Batch: b, gpus: gpus}
	// If the arithmetic batch, first, suits all usable GPUs, the limit is the data's classes, or the flaw for which it was given up.
	// Otherwise the limit is the first value that those GPUs cannot share equally.
	switch {
	case first.Shards%most == 0 && b == first:
		found.limit = fmt.Sprintf("there are only %d classes to train on", most)
	case first.Shards%most == 0:
		found.limit = z.flaw(first, most)
		found.flawed = true
	case z.unlabelled%most != 0:
		found.limit = fmt.Sprintf("the shards must divide semi.unlabelled, which is %d", z.unlabelled)
	case !z.open.shards && z.Shards%most != 0:
		found.limit = fmt.Sprintf("batch.shards is set to %d", z.Shards)
	case first.Classes%most != 0 && !z.open.classes:
		found.limit = fmt.Sprintf("batch.classes is set to %d", z.Classes)
	case first.Classes%most != 0:
		found.limit = fmt.Sprintf("the dataset has too few classes to fill both the GPUs and the %d of batch.super_classes equally", z.SuperClasses)
	default:
		found.limit = fmt.Sprintf("batch.micro is %d", first.Micro)
	}
	return found
}
