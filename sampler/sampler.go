package sampler

import (
	"fmt"
	"math"
	"sync"

	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/run"
)

// Config is the shape of the global batch.
type Config struct {
	Seed uint64
	// Shards is S, the number of parts of the global batch, >= 1. It must divide Classes and Unlabelled.
	Shards int
	// Classes is P, the number of classes in a global batch, >= 1.
	Classes int
	// Images is K, the number of images per class in a global batch, >= 1.
	Images int
	// Unlabelled is U, the number of images without label in a global batch, >= 0.
	Unlabelled int
	// SuperClasses, if not 0, is the number of super classes that the classes of a global batch come from, equally many from
	// each. It must divide Classes.
	SuperClasses int
	// Supers is an []int with the super class of each class given to New. A super class groups similar classes, such as
	// the products of one kind. Supers has the type any so that Configs stay comparable.
	// Comparing two Configs panics only if both have Supers.
	Supers any
	// EpochByImages makes an epoch as many batches as fit into the labelled images, at least one. Its last pass is cut short.
	EpochByImages bool
	// FullEpochs keeps the rounding to whole batches or passes from dropping much of the training. If an epoch would have fewer rows
	// than nine tenths of the labelled images, it is lengthened until it has a row for each of them.
	FullEpochs bool
	// BySize, if not empty, draws classes in proportion to their size. A class is cut into groups of Images different images. With "drop"
	// the remainder is left out, and so is a smaller class; with "pad" it is filled up with other images of the class. An epoch is one
	// pass over the groups, whatever FullEpochs says, unless EpochByImages is set. SuperClasses must be 0.
	BySize string
	// BaseClasses, if not 0, gives an epoch of BySize about as many rows as it would have with BaseClasses classes per batch.
	BaseClasses int
	// Spread gives the images of each class to different shards, at random and as evenly as their number allows. The batch has the
	// same rows, in another order. Use it with live batch norm, whose per-shard statistics would otherwise reveal the positives.
	Spread bool
	// Independent draws each batch anew: its classes uniformly without replacement, and their images with replacement. An epoch keeps
	// its length. A registered Rule still chooses the classes. SuperClasses must be 0, and BySize empty.
	Independent bool
}

// NoClass is the Item.Class of an image whose label is not known.
const NoClass = -1

// Item is one row of a global batch.
type Item struct {
	// Image is an index into the training set, as given to New.
	Image int
	// Class is the index of the image's class, as given to New, or NoClass.
	Class int
	// Epoch is the epoch of the step, or the round of an unlabelled image.
	Epoch int
	// Use says how often the image had been used before in this epoch or round; it keys the augmentation.
	Use int
}

// Sampler computes global batches. It is safe for concurrent use. Inside it, a class is an index into the field classes; only
// Item.Class has the caller's numbers.
type Sampler struct {
	cfg            Config
	classes        [][]int    // images of each class that is not empty
	numbers        []int      // index that each of these classes had in the argument of New
	unlabelled     []int      // images without a label
	supers         [][]int    // classes of each super class, if batches are balanced over super classes
	steps          int        // steps per pass
	passesPerEpoch int        // including a last pass that is cut short
	stepsCutOff    int        // steps that are left out of the last pass
	rule           *builtRule // the registered Rule that chooses the classes (rule.go); nil for the built-in sampling

	plans  recent[[]pick] // cached plans, by epoch; a plan has the labelled rows of all steps of its epoch
	rounds recent[[]int]  // orders of the unlabelled images, by round
}

// New prepares the batches of a training set; classes[c] holds the image indices of class c. A class without
// images is left out, without changing the numbers of the other classes. No image may be listed twice. An error says
// that cfg is outside its ranges, or that a batch needs more classes or unlabelled images than there are.
func New(cfg Config, classes [][]int, unlabelled []int) (*Sampler, error) {
	if err := cfg.check(); err != nil {
		return nil, err
	}
	s := &Sampler{cfg: cfg, unlabelled: unlabelled}
	images := 0
	for c, list := range classes {
		if len(list) > 0 {
			s.classes = append(s.classes, list)
			s.numbers = append(s.numbers, c)
			images += len(list)
		}
	}
	if len(s.classes) < cfg.Classes {
		return nil, fmt.Errorf("sampler: a batch of %d classes needs at least as many in the training set, "+
			"which has %d: lower the classes per batch", cfg.Classes, len(s.classes))
	}
	if len(unlabelled) < cfg.Unlabelled {
		return nil, fmt.Errorf("sampler: a batch of %d unlabelled images needs at least as many in the training set, "+
			"which has %d: lower them or keep fewer labels", cfg.Unlabelled, len(unlabelled))
	}
	if err := s.setEpochLength(images, len(classes)); err != nil {
		return nil, err
	}
	return s, nil
}

// setEpochLength sets the steps of a pass and the passes of an epoch. images is the number of labelled images, and numClasses that of
// the classes given to New. A later rule overrides an earlier one.
func (s *Sampler) setEpochLength(images, numClasses int) error {
	cfg := s.cfg
	// A visit is one appearance of a class in a batch, with cfg.Images rows. An ordinary pass visits each class once.
	visitsPerPass := len(s.classes)
	// The classes are dealt to the shards. A pass lasts until the shard with the most classes has shown them all.
	mostClassesOfShard, shownPerStep := ceilDiv(len(s.classes), cfg.Shards), cfg.Classes/cfg.Shards
	s.steps = ceilDiv(mostClassesOfShard, shownPerStep)
	if cfg.SuperClasses > 0 {
		// groupBySuperClass, and setEpochBySize below, replace s.steps by the length of a pass of their own kind.
		if err := s.groupBySuperClass(numClasses); err != nil {
			return err
		}
		visitsPerPass = s.steps * cfg.Classes
	}
	// An epoch has as many passes as show about every image once.
	s.passesPerEpoch = max(1, int(math.Round(float64(images)/float64(visitsPerPass*cfg.Images))))
	if cfg.BySize != "" {
		if err := s.setEpochBySize(); err != nil {
			return err
		}
	}
	if cfg.EpochByImages {
		s.cutEpochTo(max(1, images/s.labelledPerBatch()))
	}
	// An epoch of BySize is one pass over the groups, and is lengthened only if EpochByImages has replaced that length.
	lengthens := cfg.FullEpochs && (cfg.BySize == "" || cfg.EpochByImages)
	epochRows := s.StepsPerEpoch() * s.labelledPerBatch()
	if lengthens && 10*epochRows < 9*images { // fewer rows than nine tenths of the images
		s.cutEpochTo(ceilDiv(images, s.labelledPerBatch()))
	}
	return nil
}

// cutEpochTo sets the length of an epoch in steps. The epoch gets as many passes as it needs, and the last one is cut short.
func (s *Sampler) cutEpochTo(steps int) {
	s.passesPerEpoch = ceilDiv(steps, s.steps)
	s.stepsCutOff = s.steps*s.passesPerEpoch - steps
}

// StepsPerEpoch returns the number of steps in every epoch, >= 1.
func (s *Sampler) StepsPerEpoch() int { return s.steps*s.passesPerEpoch - s.stepsCutOff }

// Epoch returns the epoch of a step, counted from 0.
func (s *Sampler) Epoch(step run.Step) int { return int(step / run.Step(s.StepsPerEpoch())) }

// Rows returns the number of rows of a global batch, P*K + U.
func (s *Sampler) Rows() int { return s.labelledPerBatch() + s.cfg.Unlabelled }

// labelledPerBatch returns the number of labelled rows in a global batch, P*K.
func (s *Sampler) labelledPerBatch() int { return s.cfg.Classes * s.cfg.Images }

// Batch returns the global batch of a step: Rows items, ordered by shard. Within a shard the labelled items come first, by
// class and then by draw, followed by the unlabelled items. Shard i owns the items [i*Rows/S, (i+1)*Rows/S). The slice
// belongs to the caller. Any step may be asked for, in any order; a step of an epoch that is not cached costs a new plan.
func (s *Sampler) Batch(step run.Step) []Item {
	epoch := s.Epoch(step)
	// newPlan (plan.go) lists the labelled rows of an epoch, step by step. Each is a pick: a class, the index of an image in that
	// class, and the number of the image's earlier uses.
	firstPick := int(step%run.Step(s.StepsPerEpoch())) * s.labelledPerBatch()
	picks := s.plans.get(epoch, s.newPlan)[firstPick:][:s.labelledPerBatch()]
	if s.cfg.Spread {
		picks = s.spread(step, picks) // This reorders a copy, and leaves the cached plan as it is.
	}
	unlabelled := s.unlabelledItems(step)
	items := make([]Item, 0, s.Rows())
	labelledPerShard, unlabelledPerShard := s.labelledPerBatch()/s.cfg.Shards, len(unlabelled)/s.cfg.Shards
	for shard := range s.cfg.Shards {
		for _, p := range picks[shard*labelledPerShard : (shard+1)*labelledPerShard] {
			items = append(items, Item{Image: s.classes[p.class][p.index], Class: s.numbers[p.class], Epoch: epoch, Use: int(p.use)})
		}
		items = append(items, unlabelled[shard*unlabelledPerShard:(shard+1)*unlabelledPerShard]...)
	}
	return items
}

// unlabelledItems returns the unlabelled items of a step.
func (s *Sampler) unlabelledItems(step run.Step) []Item {
	items := make([]Item, s.cfg.Unlabelled)
	if len(items) == 0 {
		return nil
	}
	// A round is one shuffled pass over the unlabelled images. Its last step is filled up from the start of the same order.
	stepsPerRound := run.Step(ceilDiv(len(s.unlabelled), len(items)))
	round := int(step / stepsPerRound)
	order := s.rounds.get(round, func(round int) []int {
		return random.Of(s.cfg.Seed, random.Unlabelled, uint64(round)).Perm(len(s.unlabelled))
	})
	for i := range items {
		// at is the position in the round. Beyond the end of the order, an image is used for the second time.
		at := int(step%stepsPerRound)*len(items) + i
		items[i] = Item{Image: s.unlabelled[order[at%len(order)]], Class: NoClass, Epoch: round, Use: at / len(order)}
	}
	return items
}

// recent is an LRU cache of two values. It has two, because a prefetching loader works on both
// sides of the end of an epoch.
type recent[T any] struct {
	mu            sync.Mutex
	latest, older cacheEntry[T]
}

type cacheEntry[T any] struct {
	number int // the epoch or round
	value  *T  // nil in an empty entry
}

func (e cacheEntry[T]) has(number int) bool { return e.value != nil && e.number == number }

// get returns the value of a number, and calls newValue unless the value is cached.
func (r *recent[T]) get(number int, newValue func(number int) T) T {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.latest.has(number) {
		return *r.latest.value
	}
	// The older entry becomes the latest. It is overwritten unless it has the value.
	r.latest, r.older = r.older, r.latest
	if !r.latest.has(number) {
		value := newValue(number)
		r.latest = cacheEntry[T]{number, &value}
	}
	return *r.latest.value
}

func ceilDiv(a, b int) int { return (a + b - 1) / b }
