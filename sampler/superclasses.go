package sampler

import (
	"fmt"
	"maps"
	"slices"

	"github.com/metrixml/metrix/internal/numeric/random"
)

// A super class is a coarse category of classes, such as "bicycle" among products. Batches that are balanced over super classes have
// c = P/G classes of each of G super classes, so that most classes of a batch look alike. In a pass, a super class of n classes takes
// part in at least ceil(n/c) steps. There are at least as many steps as the largest super class needs, and the other super classes
// fill them by turns. So a step never has a super class twice, and a pass shows every class.
//
// P is Config.Classes, and G is Config.SuperClasses. For example, with G = 2 and c = 4, super classes of 12, 6 and 4 classes need 3, 2 and 1
// steps, and a pass has 3 steps. Super classes with fewer than c classes are merged.

// groupBySuperClass sets s.supers, the classes of each super class, and s.steps, the steps of a pass. numClasses is the number of classes
// that New was given, including the empty ones.
func (s *Sampler) groupBySuperClass(numClasses int) error {
	supers, _ := s.cfg.Supers.([]int)
	if len(supers) < numClasses {
		return fmt.Errorf("sampler: Config.Supers must be an []int with the super class of each of the %d classes", numClasses)
	}
	classesPerSuper := s.cfg.Classes / s.cfg.SuperClasses
	bySuper := map[int][]int{}
	// The sampler has dropped the empty classes. number is the index that class i had before that, and that Config.Supers uses.
	for i, number := range s.numbers {
		super := supers[number]
		bySuper[super] = append(bySuper[super], i)
	}
	// tooFew collects the classes of super classes that are too small, until they make one. The rest joins the last super class.
	var tooFew []int
	for _, super := range slices.Sorted(maps.Keys(bySuper)) {
		classes := bySuper[super]
		if len(classes) < classesPerSuper {
			tooFew = append(tooFew, classes...)
			if len(tooFew) < classesPerSuper {
				continue
			}
			classes, tooFew = tooFew, nil
		}
		s.supers = append(s.supers, classes)
	}
	if n := len(s.supers); n < s.cfg.SuperClasses {
		return fmt.Errorf("sampler: a batch of %d super classes with %d classes each needs at least as many in the training set, which has %d: "+
			"lower the super classes per batch", s.cfg.SuperClasses, classesPerSuper, n)
	}
	last := len(s.supers) - 1
	s.supers[last] = append(s.supers[last], tooFew...)
	// A step has G places for super classes. The pass must be long enough for the largest super class, and for the places of all.
	places := 0
	s.steps = 0
	for _, classes := range s.supers {
		n := ceilDiv(len(classes), classesPerSuper)
		places += n
		s.steps = max(s.steps, n)
	}
	s.steps = max(s.steps, ceilDiv(places, s.cfg.SuperClasses))
	return nil
}

// walkSupers fills the rows of an epoch. In each pass, every super class goes through its classes in a shuffled order, which
// wraps around, and gives the next c of them to each step that it is dealt to. A class's cursor fills in its next images.
func (s *Sampler) walkSupers(plan []pick, epoch int, cursors []cursor) {
	classesPerSuper := s.cfg.Classes / s.cfg.SuperClasses
	for pass := range s.passesPerEpoch {
		orders := make([][]int, len(s.supers))
		next := make([]int, len(s.supers)) // how many classes each super class has given in this pass
		for i, classes := range s.supers {
			orders[i] = random.Of(s.cfg.Seed, random.SuperClass, uint64(epoch), uint64(pass), uint64(i)).Perm(len(classes))
		}
		for step, supers := range s.dealSupers(epoch, pass) {
			for j, super := range supers {
				for k := range classesPerSuper {
					order := orders[super]
					class := s.supers[super][order[next[super]%len(order)]]
					next[super]++
					slot := k*len(supers) + j // interleaved, so that each shard gets classes of several super classes
					cursors[class].visit(s.slotRows(plan, pass*s.steps+step, slot))
				}
			}
		}
	}
}

// dealSupers returns the super classes of each step of a pass. It lists each super class as often as it takes part,
// and deals that list to the steps round-robin. No super class takes part more often than there are steps, so no step gets one twice.
func (s *Sampler) dealSupers(epoch, pass int) [][]int {
	r := random.Of(s.cfg.Seed, random.SuperClass, uint64(epoch), uint64(pass))
	superOrder, stepOrder := r.Perm(len(s.supers)), r.Perm(s.steps)
	// times is how often each super class takes part: first what it needs to show all its classes, then a share of the places left.
	times := make([]int, len(s.supers))
	left := s.steps * s.cfg.SuperClasses
	for i, classes := range s.supers {
		times[i] = ceilDiv(len(classes), s.cfg.Classes/s.cfg.SuperClasses)
		left -= times[i]
	}
	for left > 0 {
		for _, i := range superOrder {
			if left > 0 && times[i] < s.steps {
				times[i]++
				left--
			}
		}
	}
	dealt, at := make([][]int, s.steps), 0
	for _, i := range superOrder {
		for range times[i] {
			step := stepOrder[at%s.steps]
			dealt[step] = append(dealt[step], i)
			at++
		}
	}
	return dealt
}
