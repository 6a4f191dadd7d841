package sampler

import (
	"fmt"
	"math"
	"slices"

	"github.com/metrixml/metrix/internal/numeric/random"
)

// With Config.BySize, a class of n images is cut into floor(n/K) or ceil(n/K) groups, and a pass draws each group once. A batch has
// P classes of K images each. The groups stand in a queue, and a batch takes the first P groups of different classes. The pass ends
// when fewer than P classes have a group left.
//
// The order of the queue decides which groups are left over, which matters if P is large:
//   - "drop" shuffles the classes, keeps the groups of each together, and then shuffles the batches, as RS@k's authors do.
//   - "pad" shuffles the groups, so that a class is drawn in proportion to the groups that it has left, as XBM's authors do.
//
// Passes differ a little in length, and epochs must not. An epoch therefore has the steps of a typical pass, and takes as many passes as
// it needs for them. Planning takes time proportional to the number of groups.

// groupsOf is the number of groups of a class that has the given number of images.
func (c Config) groupsOf(images int) int {
	if c.BySize == "drop" {
		return images / c.Images
	}
	return ceilDiv(images, c.Images)
}

// setEpochBySize checks Config.BySize, and sets the length of an epoch to the steps of a typical pass.
func (s *Sampler) setEpochBySize() error {
	cfg := s.cfg
	if cfg.BySize != "drop" && cfg.BySize != "pad" {
		return fmt.Errorf("sampler: Config.BySize is %q: it must be drop, pad or empty", cfg.BySize)
	}
	if cfg.SuperClasses > 0 {
		return fmt.Errorf("sampler: classes cannot be drawn both by their size and from %d super classes: leave out one of the two", cfg.SuperClasses)
	}
	eligibleClasses := 0
	for _, images := range s.classes {
		eligibleClasses += min(1, cfg.groupsOf(len(images)))
	}
	if eligibleClasses < cfg.Classes {
		return fmt.Errorf("sampler: a batch of %d classes needs as many with at least %d images, since smaller ones are dropped, and the training set has %d: "+
			"lower the classes or the images per batch, or pad the classes", cfg.Classes, cfg.Images, eligibleClasses)
	}
	// With Config.BaseClasses, the epoch has about as many rows as a pass would have with that many classes per batch.
	base := cfg.Classes
	if cfg.BaseClasses > 0 {
		base = min(cfg.BaseClasses, eligibleClasses)
	}
	s.steps = max(1, int(math.Round(float64(s.typicalPass(base)*base)/float64(cfg.Classes))))
	s.passesPerEpoch = 1
	return nil
}

// typicalPass is the median number of batches in a few trial passes, with the given classes per batch. It does not depend on the seed.
func (s *Sampler) typicalPass(classes int) int {
	var lengths [5]int
	for i := range lengths {
		lengths[i] = len(s.passBySize(classes, random.Of(0, random.ClassOrder, uint64(i))))
	}
	slices.Sort(lengths[:])
	return lengths[len(lengths)/2]
}

// passBySize returns the classes of each batch of a pass. There is at least one batch if enough classes have a group to fill it.
func (s *Sampler) passBySize(classes int, r *random.Rand) [][]int {
	var queue []int
	for _, class := range r.Perm(len(s.classes)) {
		for range s.cfg.groupsOf(len(s.classes[class])) {
			queue = append(queue, class)
		}
	}
	if s.cfg.BySize == "pad" {
		return takeBatches(shuffled(queue, r), classes, len(s.classes))
	}
	return shuffled(takeBatches(queue, classes, len(s.classes)), r)
}

// takeBatches cuts a queue of class indices, each below numClasses, into batches of n different classes. A class that is already in the
// batch waits for the next one.
func takeBatches(queue []int, n, numClasses int) (batches [][]int) {
	pendingGroups := make([]int, numClasses) // for each class, its groups that are in the current batch or waiting
	var batch []int
	for {
		for ; len(batch) < n && len(queue) > 0; queue = queue[1:] {
			class := queue[0]
			if pendingGroups[class] == 0 {
				batch = append(batch, class)
			}
			pendingGroups[class]++
		}
		if len(batch) < n {
			return batches
		}
		batches = append(batches, batch)
		waiting := make([]int, 0, n)
		for _, class := range batch {
			pendingGroups[class]--
			if pendingGroups[class] > 0 {
				waiting = append(waiting, class)
			}
		}
		batch = waiting
	}
}

func shuffled[T any](list []T, r *random.Rand) []T {
	out := make([]T, len(list))
	for i, from := range r.Perm(len(list)) {
		out[i] = list[from]
	}
	return out
}

// walkBySize fills the rows of an epoch. It shuffles the classes of each batch, since the large classes would otherwise gather in
// the first shards.
func (s *Sampler) walkBySize(plan []pick, epoch int, cursors []cursor) {
	r := random.Of(s.cfg.Seed, random.ClassOrder, uint64(epoch))
	var batches [][]int
	for len(batches) < s.StepsPerEpoch() {
		batches = append(batches, s.passBySize(s.cfg.Classes, r)...)
	}
	for i, batch := range batches[:s.StepsPerEpoch()] {
		for slot, class := range shuffled(batch, r) {
			cursors[class].visit(s.slotRows(plan, i, slot))
		}
	}
}
