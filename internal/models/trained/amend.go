package trained

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/retrieval"
)

// A checkpoint's manifest never changes. Settings that a model gets later, such as the similarity threshold below which a search
// answers "unknown", are stored beside it as an amendment (scoring.Amendment). This file reads, applies and writes amendments.

// readAmendment finds the checkpoint's address, and applies the amendment that is stored there, if any. name is the name by which
// the checkpoint was opened.
func (n *Network) readAmendment(ctx context.Context, name string) (err error) {
	n.address, err = rundir.CheckpointAddress(ctx, name, n.Path)
	if err != nil {
		return err
	}
	stored, err := rundir.ReadAmendment(ctx, n.address)
	if err != nil {
		return err
	}
	if n.isCopyFromBucket() {
		rundir.CopyAmendment(ctx, n.Path, stored)
	}
	if stored == nil {
		// The checkpoint's own threshold is both the one in use and the one that its run has last asked for.
		n.amendment = scoring.Amendment{Threshold: n.Threshold(), OfRun: n.Threshold()}
		return nil
	}
	modelHash, _ := n.Identity()
	if c := stored.Calibration; c != nil && c.Model != modelHash {
		return fmt.Errorf("the threshold in %s was calibrated for another model (%.12s) than this one (%.12s); delete its amendment.json, and calibrate again",
			n.address, c.Model, modelHash)
	}
	n.apply(*stored)
	return nil
}

// isCopyFromBucket reports whether n.Path is the local copy of a checkpoint that lies in a bucket.
func (n *Network) isCopyFromBucket() bool { return n.address != n.Path }

// apply changes the recipe and the manifest in memory according to an amendment.
func (n *Network) apply(a scoring.Amendment) {
	n.amendment = a
	// The amendment's threshold replaces both the one calibrated in validation and the recipe's, even if it is nil.
	delete(n.Manifest.Extra, thresholdKey)
	n.Recipe.Eval.Threshold = 0 // In a recipe, 0 states no threshold, so only the manifest can have the threshold 0.
	if a.Threshold != nil {
		n.Recipe.Eval.Threshold = max(-1, min(*a.Threshold, 1)) // A cosine similarity lies in [-1, 1].
		WriteThreshold(&n.Manifest, &retrieval.OperatingPoint{Threshold: n.Recipe.Eval.Threshold})
	}
	if len(a.Recall) > 0 {
		n.Recipe.Eval.Recall = a.Recall
	}
	n.Recipe.Eval.Prediction = cmp.Or(a.Prediction, n.Recipe.Eval.Prediction)
	n.Manifest.Recipe = string(n.Recipe.Canonical())
}

// amend stores an amendment beside the checkpoint, and applies it.
func (n *Network) amend(ctx context.Context, a scoring.Amendment) error {
	if n.Published {
		return errors.New("only the checkpoint of a run can store a threshold")
	}
	if err := rundir.WriteAmendment(ctx, n.address, a); err != nil {
		return err
	}
	if n.isCopyFromBucket() {
		rundir.CopyAmendment(ctx, n.Path, &a)
	}
	n.apply(a)
	return nil
}

// Address returns where the checkpoint is: its path, or its URL if it lies in a bucket. A pretrained model has no address.
func (n *Network) Address() string { return n.address }

// ThresholdSource says where Threshold is from. It returns nil if the model has no threshold.
func (n *Network) ThresholdSource() *scoring.ThresholdSource {
	switch {
	case n.Threshold() == nil:
		return nil
	case n.Published:
		return &scoring.ThresholdSource{From: scoring.FromExport, Prediction: n.Recipe.Eval.Prediction}
	}
	return n.amendment.Source(n.Recipe.Eval.Prediction)
}

// StoreThreshold stores a calibration with the checkpoint. Its threshold becomes the one below which a search answers "unknown".
func (n *Network) StoreThreshold(ctx context.Context, c scoring.Calibration) error {
	c.Model, _ = n.Identity()
	updated := n.amendment
	updated.Threshold = new(c.Errors.Threshold)
	updated.Calibration = &c
	return n.amend(ctx, updated)
}

// Follow gives the checkpoint the prediction rule, the threshold and the K's of Recall@K that its run has now. A threshold that was
// calibrated after training stays, unless the rule or the threshold of the run has changed since.
func (n *Network) Follow(ctx context.Context, rule string, threshold *float64, recall []int) error {
	ruleChanged := rule != n.Recipe.Eval.Prediction
	// OfRun is the threshold that the run has last asked for. DeepEqual compares the values behind the pointers, which may be nil.
	runThresholdChanged := !reflect.DeepEqual(threshold, n.amendment.OfRun)

	updated := n.amendment
	if ruleChanged {
		updated.Prediction = rule
	}
	if ruleChanged || runThresholdChanged {
		updated.Threshold = threshold
		updated.OfRun = threshold
		updated.Calibration = nil
	}
	if !slices.Equal(recall, n.Recipe.Eval.Recall) {
		updated.Recall = recall
	}
	if reflect.DeepEqual(updated, n.amendment) {
		return nil
	}
	return n.amend(ctx, updated)
}
