package worker

import (
	"context"
	"errors"
	"fmt"
	"slices"

	phase "github.com/metrixml/metrix/internal/progress"
	"github.com/metrixml/metrix/internal/training/evaluate"
	"github.com/metrixml/metrix/internal/training/headsearch"
	"github.com/metrixml/metrix/model"
)

// withWhitenedHead calls update, and before the first step initialises an untrained head. The initialisation counts as part of that step,
// and is undone if the step fails: step 0 is the pretrained model in every evaluation, checkpoint and worker that joins.
func (s *stepping) withWhitenedHead(ctx context.Context, g *generation, update func() error) error {
	first, _ := s.cfg.Recipe.Whitening()
	if s.step > 0 || !first && !headsearch.IsShort(s.cfg.Recipe) {
		return update()
	}
	head, err := s.headParameters()
	if err != nil {
		return err
	}
	if !evaluate.IsZero(head) { // an earlier run has trained it
		return update()
	}
	untrained := slices.Clone(head)
	fitted, err := s.fitInitialHead(ctx, g, first)
	if err == nil {
		err = s.setHead(fitted)
	}
	if err != nil {
		return fmt.Errorf("initialising the head: %w", err)
	}
	if first {
		s.log.Info("the head is initialised with within-class whitening")
	}
	err = update()
	if err != nil {
		_ = s.setHead(untrained) // fails only after a divergence or the loss of the device, and then nobody takes this state
	}
	return err
}

func (s *stepping) fitInitialHead(ctx context.Context, g *generation, whiten bool) ([]float32, error) {
	if headsearch.IsShort(s.cfg.Recipe) {
		return s.fitShortHead(ctx, g, true, whiten)
	}
	return s.fitWhitening(ctx, g)
}

// withFinalWhitening calls update, and in the last step replaces the trained head by the whitening of the trained trunk. That is fitted
// before the update, which cannot be undone if a worker fails. At the end of a cosine schedule, the update hardly changes the trunk.
func (s *stepping) withFinalWhitening(ctx context.Context, g *generation, update func() error) error {
	_, last := s.cfg.Recipe.Whitening()
	if s.step+1 != s.times.total || !last {
		return update()
	}
	var whitened []float32
	err := s.steps.Averaged(s.step, func() (err error) {
		whitened, err = s.whitenTrunk(ctx, g)
		return err
	})
	if err != nil {
		return fmt.Errorf("whitening after fine-tuning: %w", err)
	}
	if err := update(); err != nil {
		return err
	}
	s.log.Info("the trained head is replaced by within-class whitening")
	return s.steps.Averaged(s.step+1, func() error { return s.setHead(whitened) })
}

// whitenTrunk is fitWhitening of the trunk's features. It leaves the head as it was.
func (s *stepping) whitenTrunk(ctx context.Context, g *generation) ([]float32, error) {
	if headsearch.IsShort(s.cfg.Recipe) {
		return s.fitShortHead(ctx, g, false, true)
	}
	head, err := s.headParameters()
	if err != nil {
		return nil, err
	}
	trained := slices.Clone(head)
	if err := s.setHead(make([]float32, len(head))); err != nil {
		return nil, err
	}
	whitened, err := s.fitWhitening(ctx, g)
	return whitened, errors.Join(err, s.setHead(trained))
}

// fitWhitening returns the parameters of the residual head that whitens the embeddings of a sample of the training images.
func (s *stepping) fitWhitening(ctx context.Context, g *generation) ([]float32, error) {
	ctx = phase.With(ctx, s.showPhases())
	sample, err := s.trainingSample(ctx, g)
	if err != nil {
		return nil, err
	}
	rows, err := s.embedSplit(ctx, g, sample, "embeddings for whitening")
	if err != nil {
		return nil, err
	}
	head, err := headsearch.Whiten(ctx, rows.X, sample.Labels(), rows.Dim)
	if err != nil {
		return nil, err
	}
	return head.Residual(rows.Dim), nil
}

// headParameters returns a view of the residual head's weights and bias.
func (s *stepping) headParameters() ([]float32, error) {
	now, err := s.steps.State()
	if err != nil {
		return nil, err
	}
	at := slices.IndexFunc(s.network.Params, func(p model.Param) bool { return p.Name == "embedding.weight" })
	weight, bias := s.network.Params[at], s.network.Params[at+1]
	return now.Params[weight.Offset : bias.Offset+bias.Size], nil
}

func (s *stepping) setHead(params []float32) error {
	head, err := s.headParameters()
	if err != nil {
		return err
	}
	copy(head, params)
	s.steps.Written()
	return nil
}
