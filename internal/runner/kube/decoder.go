package kube

import (
	"slices"

	"github.com/metrixml/metrix/dataset"
)

// decoderNote warns on a machine without libjpeg-turbo that the runs' models may be unusable there. It is empty if all are usable.
func decoderNote(runs []Planned, hasTurbo bool) string {
	if hasTurbo || !slices.ContainsFunc(runs, Planned.mayTakeTurbo) {
		return ""
	}
	note := "the pods may decode images with libjpeg-turbo, which this machine lacks. To use the model here, you then need that library ('metrix doctor' says how to install it)"
	if slices.ContainsFunc(runs, func(p Planned) bool { return p.RawPack }) { // a raw pack fixes the decoder
		return note + "."
	}
	return note + "; a new run with --set data.decoder=go does not."
}

func (p Planned) mayTakeTurbo() bool {
	r, err := p.recipe()
	return p.AnyDecoder || err == nil && r.Data.Decoder == dataset.DecoderTurbo
}
