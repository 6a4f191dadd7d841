package fabric

import (
	"bytes"
	"context"
	"encoding/binary"
	"slices"
	"strings"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/internal/numeric/dtype"
	"github.com/metrixml/metrix/run"
)

// peers are the workers of a generation, as one of them reaches the others.
type peers struct {
	ring  *allreduce.Ring
	rank  run.Rank
	world int
}

// gather all-gathers one message from each rank. T must have a fixed size, and is sent in the encoding of package binary.
func gather[T any](ctx context.Context, p peers, at run.Step, phase string, own T) ([]T, error) {
	floats := (binary.Size(own) + 3) / 4
	x := make([]float32, p.world*floats)
	if _, err := binary.Encode(dtype.Bytes(x[int(p.rank)*floats:]), binary.LittleEndian, own); err != nil {
		return nil, err
	}
	if err := p.ring.AllGather(ctx, at, phase, x, slices.Repeat([]int{floats}, p.world)); err != nil {
		return nil, err
	}
	all := make([]T, p.world)
	for rank := range all {
		if _, err := binary.Decode(dtype.Bytes(x[rank*floats:]), binary.LittleEndian, &all[rank]); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// setText writes a text to a fixed-size field of a message, padded with zeros.
func setText(field []byte, text string) {
	clear(field)
	copy(field, text)
}

func textOf(field []byte) string {
	return strings.ToValidUTF8(string(bytes.TrimRight(field, "\x00")), "")
}
