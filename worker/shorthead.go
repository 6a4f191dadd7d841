package worker

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/metrixml/metrix/dataset"
	phase "github.com/metrixml/metrix/internal/progress"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/split"
	"github.com/metrixml/metrix/internal/training/evaluate"
	"github.com/metrixml/metrix/internal/training/headsearch"
)

// A residual head with fewer dimensions than the trunk has features (headsearch.IsShort) begins as zeros. Like the whitening, it is fitted
// in the first step. The evaluation of step 0 fits one for itself.

// trainingSample is the training images on which heads are fitted in closed form.
func (s *stepping) trainingSample(ctx context.Context, g *generation) (*dataset.Split, error) {
	if s.sampled == nil {
		s.sampled = s.classes.Select(headsearch.WhiteningSample(s.classes.ByClass()))
	}
	return s.sampled, s.trunk.prepare(ctx, g, s.sampled, false)
}

// fitShortHead returns the parameters of a short head for the trunk at hand. Before the first step it shortens the head of the initial
// model. whiten asks for within-class whitening, unless that head is a trained one.
func (s *stepping) fitShortHead(ctx context.Context, g *generation, initial, whiten bool) ([]float32, error) {
	ctx = phase.With(ctx, s.showPhases())
	r := s.cfg.Recipe
	full, err := newOtherModel(headsearch.FullSize(r))
	if err != nil {
		return nil, err
	}
	if initial && r.Model.Pretrained != "" {
		if err := full.load(split.Start(r, s.plan, s.cfg.Data.HeldOut)); err != nil {
			return nil, err
		}
	}
	now, err := s.steps.State()
	if err != nil {
		return nil, err
	}
	whole := s.whole(now)
	copy(full.blocks.Weights, whole.Params[:headOffset(whole.Network)])
	copy(full.blocks.Buffers, whole.Buffers)

	sample, err := s.trainingSample(ctx, g)
	if err != nil {
		return nil, err
	}
	rows, err := s.embedOther(ctx, g, full, sample, "embeddings for the projection")
	if err != nil {
		return nil, err
	}
	var white headsearch.Head
	if whiten && evaluate.IsZero(full.head()) {
		if white, err = headsearch.Whiten(ctx, rows.X, sample.Labels(), rows.Dim); err != nil {
			return nil, err
		}
	}
	return headsearch.Shorten(ctx, full.head(), white, rows.X, r.Model.Dim, rows.Dim)
}

// withInitialProjection calls do while a short head that is not fitted yet projects the embeddings of the initial model. That model is
// the one which step 0 stands for.
func (s *stepping) withInitialProjection(ctx context.Context, g *generation, do func() error) error {
	if s.step > 0 || !headsearch.IsShort(s.cfg.Recipe) {
		return do()
	}
	head, err := s.headParameters()
	if err != nil {
		return err
	}
	if !evaluate.IsZero(head) {
		return do()
	}
	zeros := slices.Clone(head)
	projection, err := s.fitShortHead(ctx, g, true, false)
	if err != nil {
		return fmt.Errorf("fitting the projection to model.dim: %w", err)
	}
	if err := s.setHead(projection); err != nil {
		return err
	}
	err = do()
	if err == nil {
		err = s.holdStandIn()
	}
	return errors.Join(err, s.setHead(zeros))
}

// holdStandIn keeps a copy of the model at hand, to be saved in place of the state of step 0.
func (s *stepping) holdStandIn() error {
	now, err := s.steps.State()
	if err != nil {
		return err
	}
	now.Proxies = nil
	manifest, err := s.manifest(nil)
	s.standIn = &snapshot{manifest: manifest, tensors: s.modelTensors(now)}
	s.standIn.copy()
	return err
}

// scoreSizes returns what the last model of a fine-tuning would score with fewer dimensions; nothing for other models.
func (s *stepping) scoreSizes(ctx context.Context, g *generation, of embedded) ([]rundir.Size, error) {
	r := s.cfg.Recipe
	if s.step != s.times.total || r.Model.Head != "residual" || r.Model.Pretrained == "" || r.DeliversLast() {
		return nil, nil
	}
	sample, err := s.trainingSample(ctx, g)
	if err != nil {
		return nil, err
	}
	train, err := s.embedSplit(ctx, g, sample, "embeddings for the table of sizes")
	if err != nil {
		return nil, err
	}
	return headsearch.ScoreSizes(ctx, train, of.rows, of.split, of.known, r.Seed)
}
