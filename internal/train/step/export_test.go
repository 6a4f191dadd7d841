package step

import (
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/metrix"
)

// The helpers of the tests that begin from recipes, whose packages import this one.
var (
	OnXLA, OnOneDNN = onXLA, onOneDNN
	Open            = open
	Places          = places
	BatchOf         = batchOf
)

// PathOf reports whether the step of a batch would be fused, and whether it would keep its images and feature maps on the devices.
func (t *Trainer) PathOf(place *Place, b *Batch) (level string, fused, onDevice bool) {
	s := t.newStep(place, b)
	defer s.release()
	return s.mix.Level, s.path.stages == engine.BackboneOnly, s.path.deviceMaps
}

// MixOf is what the step of a batch draws for mixup.
func (t *Trainer) MixOf(place *Place, b *Batch) metrix.Mix {
	s := t.newStep(place, b)
	defer s.release()
	return s.mix
}
