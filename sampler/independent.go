package sampler

import (
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/run"
)

// drawIndependent fills the rows of an epoch with batches that do not depend on each other, as NormSoftmax's authors draw them. Only
// the uses of an image are counted through the epoch, so that two draws of it get different augmentations.
func (s *Sampler) drawIndependent(plan []pick, epoch int) {
	uses := map[int]int32{}
	for i := range s.StepsPerEpoch() {
		step := run.Step(epoch*s.StepsPerEpoch() + i)
		r := random.Of(s.cfg.Seed, random.FreshBatch, uint64(step))
		rows := plan[i*s.labelledPerBatch():]
		for slot, class := range s.drawClasses(step, r) {
			images := s.classes[class]
			for k := range s.cfg.Images {
				index := r.IntN(len(images))
				rows[slot*s.cfg.Images+k] = pick{class: int32(class), index: int32(index), use: uses[images[index]]}
				uses[images[index]]++
			}
		}
	}
}

// drawClasses returns the classes of a step: the rule's choice, or else a uniform sample. It takes O(P) time, by a Fisher-Yates shuffle
// that stores only the entries that it has changed.
func (s *Sampler) drawClasses(step run.Step, r *random.Rand) []int {
	if s.rule != nil {
		chosen, _ := s.rule.chooseChecked(s.cfg, step) // Check reports the error.
		return chosen
	}
	chosen := make([]int, s.cfg.Classes)
	offset := make(map[int]int, len(chosen)) // The class at index i is i + offset[i].
	for i := range chosen {
		from := i + r.IntN(len(s.classes)-i)
		chosen[i] = from + offset[from]
		offset[from] = i + offset[i] - from
	}
	return chosen
}
