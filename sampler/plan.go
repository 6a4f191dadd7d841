package sampler

import (
	"slices"

	"github.com/metrixml/metrix/internal/numeric/random"
)

// A plan is here the labelled rows of all steps of one epoch, and has nothing to do with the coordinator's plans. An epoch has
// Sampler.passesPerEpoch passes of Sampler.steps steps each. A step has P slots, each of which one class fills with K rows.

// pick is a labelled row of a plan: the index-th image of a class. use counts the earlier uses of that image in the epoch.
type pick struct{ class, index, use int32 }

// newPlan returns the plan of an epoch, step by step in the order of a batch. To walk is to go through the steps, choose the class of
// each slot, and fill its rows from that class's cursor. Independent batches, a registered rule, classes by size and super classes
// each have their own way to fill the plan. Otherwise the classes are dealt to the shards, and each shard is walked by itself.
func (s *Sampler) newPlan(epoch int) []pick {
	plan := make([]pick, s.steps*s.passesPerEpoch*s.labelledPerBatch())
	if s.cfg.Independent {
		s.drawIndependent(plan, epoch)
		return plan
	}
	sizes := make([]int, len(s.classes))
	cursors := make([]cursor, len(s.classes))
	for c, images := range s.classes {
		sizes[c] = len(images)
		cursors[c] = cursor{seed: s.cfg.Seed, epoch: epoch, class: c, size: len(images)}
	}
	if s.rule != nil {
		s.walkRule(plan, epoch, cursors)
		return plan
	}
	if s.cfg.BySize != "" {
		s.walkBySize(plan, epoch, cursors)
		return plan
	}
	if s.supers != nil {
		s.walkSupers(plan, epoch, cursors)
		return plan
	}
	// deal divides the classes among the shards, by their sizes. A hand is the classes of one shard. A class stays in its hand for
	// the whole epoch, so its visits come in the order of the steps although the shards are walked one after the other.
	hands := deal(s.cfg.Seed, epoch, sizes, s.cfg.Shards)
	for pass := range s.passesPerEpoch {
		for shard, hand := range hands {
			s.walk(plan, epoch, pass, shard, hand, cursors)
		}
	}
	return plan
}

// walk fills the rows of one shard in one pass; hand has the shard's classes. Their shuffled order wraps around to
// its start if it ends before the last step does. As a shard has at least P/S classes, no step
// can hold a class twice.
func (s *Sampler) walk(plan []pick, epoch, pass, shard int, hand []int, cursors []cursor) {
	order := random.Of(s.cfg.Seed, random.ClassOrder, uint64(epoch), uint64(pass), uint64(shard)).Perm(len(hand))
	perStep := s.cfg.Classes / s.cfg.Shards
	for i := range s.steps * perStep {
		class := hand[order[i%len(order)]]
		step := pass*s.steps + i/perStep
		slot := shard*perStep + i%perStep
		cursors[class].visit(s.slotRows(plan, step, slot))
	}
}

// slotRows returns the K rows of a plan that one class fills. step counts from the start of the epoch, and a step has P slots.
func (s *Sampler) slotRows(plan []pick, step, slot int) []pick {
	return plan[step*s.labelledPerBatch()+slot*s.cfg.Images:][:s.cfg.Images]
}

// cursor walks through the images of one class during an epoch, round by round. A round uses every
// image once.
type cursor struct {
	seed         uint64
	epoch, class int
	size         int

	order []int // permutation of the current round
	next  int   // position in order
	round int   // number of rounds begun
}

// visit fills dst with the next len(dst) images.
func (c *cursor) visit(dst []pick) {
	for i := range dst {
		if c.next == len(c.order) {
			c.shuffle(dst[:i])
		}
		dst[i] = pick{class: int32(c.class), index: int32(c.order[c.next]), use: int32(c.round - 1)}
		c.next++
	}
}

// shuffle begins a round. That may happen within a visit, whose rows so far are taken. The images that occur least often in taken come
// first in the new round. So no image is repeated before the visit holds all images of the class, and the postponed images are used
// later in the same round.
func (c *cursor) shuffle(taken []pick) {
	c.order = random.Of(c.seed, random.ImageOrder, uint64(c.epoch), uint64(c.class), uint64(c.round)).Perm(c.size)
	c.next = 0
	c.round++
	if len(taken)%c.size == 0 { // the visit holds all images equally often
		return
	}
	counts := make([]int, c.size)
	for _, p := range taken {
		counts[p.index]++
	}
	slices.SortStableFunc(c.order, func(a, b int) int { return counts[a] - counts[b] })
}
