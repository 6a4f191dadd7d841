package trained

import (
	"context"
	"errors"
	"reflect"
	"slices"

	"github.com/metrixml/metrix/internal/results/rundir"
)

// readAmendment gives the network of a checkpoint, which has been opened by a name, the settings that were stored after training.
func (n *Network) readAmendment(ctx context.Context, name string) (err error) {
	if n.address, err = rundir.CheckpointAddress(ctx, name, n.Path); err != nil {
		return err
	}
	stored, err := rundir.ReadAmendment(ctx, n.address)
	if err != nil {
		return err
	}
	if stored == nil {
		n.amendment = rundir.Amendment{Threshold: n.Threshold(), OfRun: n.Threshold()}
		return nil
	}
	n.apply(*stored)
	return nil
}

// apply makes the recipe and the manifest in memory say what an amendment says.
func (n *Network) apply(a rundir.Amendment) {
	n.amendment = a
	delete(n.Manifest.Extra, thresholdKey)
	n.Recipe.Eval.Threshold = 0
	if a.Threshold != nil {
		n.Recipe.Eval.Threshold = max(-1, min(*a.Threshold, 1))
	}
	if len(a.Recall) > 0 {
		n.Recipe.Eval.Recall = a.Recall
	}
	n.Manifest.Recipe = string(n.Recipe.Canonical())
}

func (n *Network) amend(ctx context.Context, a rundir.Amendment) error {
	if n.Published {
		return errors.New("only the checkpoint of a run can store a threshold")
	}
	if err := rundir.WriteAmendment(ctx, n.address, a); err != nil {
		return err
	}
	n.apply(a)
	return nil
}

// Address is that of a checkpoint: its path, unless it lies in a bucket. A published network has none.
func (n *Network) Address() string { return n.address }

// ThresholdIsNewer reports whether the threshold was stored after training, so that the run's results do not describe it.
func (n *Network) ThresholdIsNewer() bool { return n.amendment.IsCalibrated() }

// StoreThreshold gives the checkpoint another threshold for "unknown", and returns the checkpoint's address.
func (n *Network) StoreThreshold(ctx context.Context, threshold float64) (address string, err error) {
	a := n.amendment
	a.Threshold = &threshold
	return n.address, n.amend(ctx, a)
}

// Follow gives the checkpoint the threshold and the K's of Recall@K that its run has now. A threshold that was calibrated after training
// stays, unless that of the run has changed since, or is insisted on.
func (n *Network) Follow(ctx context.Context, threshold *float64, insist bool, recall []int) error {
	a := n.amendment
	if insist || !reflect.DeepEqual(threshold, a.OfRun) {
		a.Threshold, a.OfRun = threshold, threshold
	}
	if !slices.Equal(recall, n.Recipe.Eval.Recall) {
		a.Recall = recall
	}
	if reflect.DeepEqual(a, n.amendment) {
		return nil
	}
	return n.amend(ctx, a)
}
