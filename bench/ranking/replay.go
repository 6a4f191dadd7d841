package main

import (
	"slices"

	"github.com/metrixml/metrix/internal/engine/gpurank"
	"github.com/metrixml/metrix/internal/eval/ranking/rankingtest"
)

// replaying is a device that computes each block of queries once, and afterwards only copies the recorded answer. It serves
// repetitions of one search, so the id of a block's first query identifies the block.
type replaying struct {
	gpurank.Gallery
	tallies      map[int64][]gpurank.Tally
	similarities map[int64][]float32
	sampling     bool // the next block is the sample, with which a search begins
}

func (*replaying) IsGPU() bool { return true }

func (r *replaying) Hold(shape gpurank.Shape, rows gpurank.Rows) (_ gpurank.Gallery, err error) {
	r.sampling = true
	if r.Gallery == nil {
		r.tallies = map[int64][]gpurank.Tally{}
		r.similarities = map[int64][]float32{}
		r.Gallery, err = rankingtest.Device{}.Hold(shape, rows)
	}
	return r, err
}

func (r *replaying) Count(dst []gpurank.Tally, b gpurank.Block) error {
	return replay(dst, r.tallies, b.IDs[0], func() error { return r.Gallery.Count(dst, b) })
}

// Similarities records the sample under a key of its own, because a later block may begin with the same query.
func (r *replaying) Similarities(dst []float32, b gpurank.Block) error {
	key := b.IDs[0]
	if r.sampling {
		key = -1
	}
	r.sampling = false
	return replay(dst, r.similarities, key, func() error { return r.Gallery.Similarities(dst, b) })
}

func replay[T any](dst []T, answers map[int64][]T, key int64, compute func() error) error {
	if answer, known := answers[key]; known {
		copy(dst, answer)
		return nil
	}
	err := compute()
	answers[key] = slices.Clone(dst)
	return err
}
