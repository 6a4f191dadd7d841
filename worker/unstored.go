package worker

import (
	"context"
	"encoding/json"
	"maps"
	"slices"

	"github.com/metrixml/metrix/checkpoint"
	"github.com/metrixml/metrix/internal/numeric/bulk"
	"github.com/metrixml/metrix/internal/numeric/dtype"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
)

// unstored is what belongs to a state, and may not have reached the output folder: an upload is in progress, the folder cannot be
// written, or a rank 0 has trained on after it was replaced. Ranks receive it with the state, as any of them may have to write it.
type unstored struct {
	lines rundir.Lines
	best  *snapshot // nil if this rank or the output has it
}

// shareUnstored returns what belongs to the state of the root, whose best model is the one selected.
func (o *output) shareUnstored(ctx context.Context, g *generation, all []greeting, root int, selected scoring.Selection) (u unstored, err error) {
	oldest := all[root].Step
	for _, other := range all {
		if other.Protocol < sharesUnstored {
			return u, nil
		}
		oldest = min(oldest, other.Step)
	}
	text, err := g.broadcastBytes(ctx, "step log", root, o.lines.OfSteps(oldest, all[root].Step).Text())
	if err != nil {
		return u, err
	}
	u.lines, err = rundir.ParseLines(text)
	if err != nil || selected.Best < 0 {
		return u, err
	}
	u.best, err = o.shareBest(ctx, g, int64(selected.BestAt))
	return u, err
}

// adopt makes the unstored output this worker's own, once it has the state.
func (o *output) adopt(u unstored) {
	o.lines = o.lines.With(u.lines)
	if u.best != nil {
		o.bestNetwork = u.best
	}
}

// shareBest returns the best model of a step on the ranks that lack it, if another rank has it and the output may not.
func (o *output) shareBest(ctx context.Context, g *generation, step int64) (*snapshot, error) {
	var own uint64
	if o.hasBest(step) {
		own = 1
	}
	has, err := g.gatherSums(ctx, "holders of the best model", own)
	if err != nil || alike(has) {
		return nil, err
	}
	root := slices.Index(has, 1)
	var model contents
	if root == int(g.Rank) && !o.cfg.folder.UploadedBest(step) {
		model, err = o.contentsOfBest(step)
		if err != nil {
			o.log.Warn("the best model cannot be read, so the other workers do not receive it", "step", step, "error", err)
		}
	}
	err = g.broadcastContents(ctx, "best model", root, &model)
	if err != nil || own == 1 || len(model.files) == 0 {
		return nil, err
	}
	return snapshotOf(model), nil
}

// contentsOfBest returns the best model of a step, from memory or from this worker's folder.
func (o *output) contentsOfBest(step int64) (contents, error) {
	if o.holdsBest(step) {
		return o.bestNetwork.contents(), nil
	}
	path, err := o.cfg.folder.FindBest(step)
	if err != nil {
		return contents{}, err
	}
	m, files, err := checkpoint.Load(path)
	if err != nil {
		return contents{}, err
	}
	return contents{m, files}, nil
}

// outline describes contents without their values.
type outline struct {
	Manifest checkpoint.Manifest
	Tensors  []tensorOutline
}

type tensorOutline struct {
	File, Name string
	Shape      []int
	Values     int
}

// broadcastContents gives the contents of the root to all ranks.
func (g *generation) broadcastContents(ctx context.Context, phase string, root int, c *contents) error {
	own := outline{Manifest: c.manifest}
	var values [][]float32
	for _, file := range slices.Sorted(maps.Keys(c.files)) {
		for _, t := range c.files[file] {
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
	*c = contents{sent.Manifest, map[string][]checkpoint.Tensor{}}
	for i, t := range sent.Tensors {
		if root != int(g.Rank) {
			values = append(values, bulk.Make[float32](t.Values))
		}
		if err := g.ring.Broadcast(ctx, 0, phase, g.only(root), values[i]); err != nil {
			return err
		}
		c.files[t.File] = append(c.files[t.File], checkpoint.Tensor{Name: t.Name, Shape: t.Shape, Data: values[i]})
	}
	return nil
}

// broadcastBytes returns the bytes of the root on all ranks.
func (g *generation) broadcastBytes(ctx context.Context, phase string, root int, own []byte) ([]byte, error) {
	sizes, err := g.gatherSums(ctx, phase, uint64(len(own)))
	if err != nil || sizes[root] == 0 {
		return nil, err
	}
	x := make([]float32, (sizes[root]+3)/4)
	copy(dtype.Bytes(x), own)
	return dtype.Bytes(x)[:sizes[root]], g.ring.Broadcast(ctx, 0, phase, g.only(root), x)
}

// only says by rank that the root alone has a vector.
func (g *generation) only(root int) []bool {
	has := make([]bool, g.World)
	has[root] = true
	return has
}
