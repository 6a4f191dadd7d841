package worker

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/engine"
	"github.com/metrixml/metrix/internal/networks/trained"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/split"
	"github.com/metrixml/metrix/internal/training/evaluate"
	"github.com/metrixml/metrix/internal/training/headsearch"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/retrieval"
)

// otherModel is a network beside the one that is trained: the initial model, or the trunk with a head of the full size.
type otherModel struct {
	recipe  *recipe.Recipe
	network *model.Network
	blocks  *engine.Blocks
}

func newOtherModel(r *recipe.Recipe) (*otherModel, error) {
	network, err := r.NewNetwork()
	if err != nil {
		return nil, err
	}
	m := &otherModel{r, network, engine.NewBlocks(network, 0)}
	network.Init(m.blocks.Weights, m.blocks.Buffers, r.Seed)
	return m, nil
}

// load gives the model the initial weights of the run, with one of their earlier heads.
func (m *otherModel) load(start recipe.Model, head string) error {
	_, err := trained.BeginRun(m.recipe, start, m.network, m.blocks.Weights, m.blocks.Buffers, head)
	return err
}

// headOffset is where the parameters of a network's embedding layer begin. They are its last.
func headOffset(n *model.Network) int {
	return n.Params[slices.IndexFunc(n.Params, func(p model.Param) bool { return p.Name == "embedding.weight" })].Offset
}

func (m *otherModel) head() []float32 {
	return m.blocks.Weights[headOffset(m.network):m.network.NumParams()]
}

// embedOther embeds a split with all workers.
func (s *stepping) embedOther(ctx context.Context, g *generation, m *otherModel, images *dataset.Split, phase string) (_ retrieval.Rows, err error) {
	network, blocks := m.network, m.blocks
	if s.trunk != nil { // the features are cached
		if network, err = m.recipe.NewHead(); err != nil {
			return retrieval.Rows{}, err
		}
		blocks = engine.NewBlocks(network, 0)
		copy(blocks.Weights, m.blocks.Head.Of(m.blocks.Weights))
	}
	replica, err := s.cfg.Engine.Open(engine.Config{Network: network, Blocks: blocks, Threads: s.cfg.Threads})
	if err != nil {
		return retrieval.Rows{}, fmt.Errorf("%s: %w", phase, err)
	}
	defer func() { err = errors.Join(err, replica.Close()) }()
	return s.embedWith(ctx, g, replica, network, images, phase)
}

// testInitial scores the pretrained model on the test images, or the model of the earlier run as that was tested. There are no scores if
// a worker cannot load it any more.
func (s *stepping) testInitial(ctx context.Context, g *generation, test embedded) (*Evaluation, error) {
	r := s.cfg.Recipe
	if !s.continuesParent() {
		r = headsearch.FullSize(r)
	}
	m, why := newOtherModel(r)
	if why == nil {
		start, _ := split.Start(s.cfg.Recipe, s.plan, true)
		why = m.load(start, split.HeadBeforeRefit)
	}
	has, err := g.whoHas(ctx, why == nil)
	if err != nil {
		return nil, err
	}
	if slices.Contains(has, false) {
		s.log.Warn("the initial model is not tested, since a worker cannot load it", "error", why)
		return nil, nil
	}
	rows, err := s.embedOther(ctx, g, m, test.split, "embeddings of the initial model")
	if err != nil {
		return nil, err
	}
	queries, gallery := evaluate.Queries(test.split, rows)
	results, err := s.score(ctx, g, queries, gallery, test.split.HasCameras())
	if err != nil {
		return nil, err
	}
	return rundir.NewEvaluation(0, results, queries, test.known, r.Eval.Recall), nil
}
