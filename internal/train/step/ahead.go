package step

import (
	"slices"

	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/run"
)

// drawnMix is the mixup of a step, drawn in advance by the previous step.
type drawnMix struct {
	step   run.Step
	labels []int32
	mix    metrix.Mix
}

// prepareNext starts the upload of the next batch and draws its mixup, if that batch has been loaded.
func (s *step) prepareNext() (err error) {
	if !s.onDevice || s.batch.Next == nil {
		return nil
	}
	next := s.batch.Next()
	if next == nil {
		return nil
	}
	drawn := &drawnMix{step: next.Step, labels: slices.Clone(next.Labels)}
	s.drawn = drawn
	s.background.Go(func() { drawn.mix = metrix.DrawBatchMix(s.cfg.Mix.MixConfig, s.cfg.Seed, drawn.step, drawn.labels) })
	s.ahead, err = s.upload(next)
	return err
}

// mixOf returns the mixup of a batch.
func (t *Trainer) mixOf(b *Batch) metrix.Mix {
	drawn := t.drawn
	t.drawn = nil
	if drawn != nil && drawn.step == b.Step && slices.Equal(drawn.labels, b.Labels) {
		return drawn.mix
	}
	return metrix.DrawBatchMix(t.cfg.Mix.MixConfig, t.cfg.Seed, b.Step, b.Labels)
}
