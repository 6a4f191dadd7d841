package worker

import (
	"context"
	"encoding/json"
	"maps"
	"slices"

	"github.com/metrixml/metrix/internal/numeric/bulk"
	"github.com/metrixml/metrix/internal/numeric/dtype"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
)

// outline describes a checkpoint's contents without the values of its tensors.
type outline struct {
	Manifest checkpoint.Manifest
	Tensors  []tensorOutline
}

type tensorOutline struct {
	File, Name string
	Shape      []int
	Values     int
}

// broadcastContents replaces c on all ranks by the contents of the rank root.
func (g *generation) broadcastContents(ctx context.Context, phase string, root int, c *rundir.Contents) error {
	own := outline{Manifest: c.Manifest}
	var values [][]float32
	for _, file := range slices.Sorted(maps.Keys(c.Files)) {
		for _, t := range c.Files[file] {
			own.Tensors = append(own.Tensors, tensorOutline{file, t.Name, t.Shape, len(t.Data)})
			values = append(values, t.Data)
		}
	}
	text, err := json.Marshal(own)
	if err != nil {
		return err
	}
	text, err = g.broadcastBytes(ctx, phase, root, text)
	if err != nil {
		return err
	}
	var sent outline
	if err := json.Unmarshal(text, &sent); err != nil {
		return err
	}
	*c = rundir.Contents{Manifest: sent.Manifest, Files: map[string][]checkpoint.Tensor{}}
	for i, t := range sent.Tensors {
		if root != int(g.Rank) {
			values = append(values, bulk.Make[float32](t.Values))
		}
		if err := g.ring.Broadcast(ctx, 0, phase, g.only(root), values[i]); err != nil {
			return err
		}
		c.Files[t.File] = append(c.Files[t.File], checkpoint.Tensor{Name: t.Name, Shape: t.Shape, Data: values[i]})
	}
	return nil
}

// broadcastBytes returns the bytes of the root on all ranks.
func (g *generation) broadcastBytes(ctx context.Context, phase string, root int, own []byte) ([]byte, error) {
	sizes, err := g.allGatherUint64(ctx, phase, uint64(len(own)))
	if err != nil || sizes[root] == 0 {
		return nil, err
	}
	x := make([]float32, (sizes[root]+3)/4)
	copy(dtype.Bytes(x), own)
	return dtype.Bytes(x)[:sizes[root]], g.ring.Broadcast(ctx, 0, phase, g.only(root), x)
}

// only returns the mask for Ring.Broadcast which says that only the rank root has the data.
func (g *generation) only(root int) []bool {
	has := make([]bool, g.World)
	has[root] = true
	return has
}
