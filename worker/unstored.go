package worker

import (
	"context"
	"slices"

	"github.com/metrixml/metrix/checkpoint"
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
	var text []byte
	if root == int(g.Rank) {
		text = o.lines.OfSteps(oldest, all[root].Step).Text()
	}
	text, err = g.broadcastBytes(ctx, "step log", root, text)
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
