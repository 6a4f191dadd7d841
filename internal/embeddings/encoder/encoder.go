// Package encoder opens a network for embedding images, and identifies it for indexes and clients.
package encoder

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/devices"
	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/models/trained"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/recipe"
)

// Encoder embeds images with the network of a checkpoint, on all cores or on all GPUs of the machine.
type Encoder struct {
	Path string // path of the checkpoint, or the name of the pretrained network
	// Published says that the network is pretrained or exported, and is not the checkpoint of a run.
	Published bool
	Name      string // name of the run, followed by WeightsID or ExactID
	Network   *trained.Network
	Recipe    *recipe.Recipe
	// Maker has the hashes of the weights and of the preprocessing. Embeddings are comparable only if their makers are equal.
	Maker     vectors.Maker
	Placement devices.Placement
	// Threshold is the similarity below which the prediction of a search is "unknown"; nil for none.
	Threshold *float64
	// ThresholdSource says where Threshold comes from, for a server to show. It may be nil.
	ThresholdSource *scoring.ThresholdSource
	*trained.Encoder

	Engines []engine.Engine // Close leaves the engines open.
}

// New opens a network for embedding, on all devices.
func New(n *trained.Network, engineName string, threads int) (*Encoder, error) {
	engines, placement, err := devices.OpenAll(n.Recipe, engineName, threads)
	if err != nil {
		return nil, err
	}
	return On(n, engines, placement, threads)
}

// On is like New, but uses engines that are already open.
func On(n *trained.Network, engines []engine.Engine, placement devices.Placement, threads int) (_ *Encoder, err error) {
	r := n.Recipe
	if _, err := os.Stat(n.Path); err == nil { // The name of a model on the Hub or in a bucket is no local path.
		n.Path, err = filepath.Abs(n.Path)
		if err != nil {
			return nil, err
		}
	}
	e := &Encoder{Path: n.Path, Published: n.Published, Network: n, Recipe: r, Threshold: n.Threshold(), Placement: placement, Engines: engines}
	e.Encoder, err = n.Encoder(engines, threads)
	if err != nil {
		return nil, err
	}
	e.Maker.Network, e.Maker.Preprocessing = n.Identity()
	e.Name = n.Manifest.Run + WeightsID(e.Maker)
	// The same weights give other embeddings if images are squeezed instead of cropped, or the reverse, so the name must differ.
	if n.HasOtherFit() {
		e.Name = n.Manifest.Run + ExactID(e.Maker)
	}
	return e, nil
}

// WeightsID returns the suffix of a model's name that identifies its weights. It is used if the model has its default fit. The fit
// is how an image is brought to the network's input size: by cropping or by squeezing.
func WeightsID(m vectors.Maker) string { return fmt.Sprintf(":%.12s", m.Network) }

// ExactID is like WeightsID, but also covers the preprocessing. Clients compute it from the metadata of an index
// (docs/guides/pgvector.md).
func ExactID(m vectors.Maker) string {
	return fmt.Sprintf(":%.6x", sha256.Sum256([]byte(m.Network+m.Preprocessing)))
}

// Deliver returns a view of the set that decodes images as they were decoded in the network's training. Unlike in training, a
// broken image is left out and is not replaced by another.
func (e *Encoder) Deliver(set *dataset.Set) (*dataset.Set, error) {
	d := trained.Delivery(e.Recipe, set)
	d.ReplaceBroken = false
	return set.With(d)
}

// Check says why the embeddings in a file cannot be compared with those of the encoder; nil if they can.
func (e *Encoder) Check(file string, index *vectors.Table) error {
	err := e.Maker.Check(file, index.Maker)
	// Two causes of a mismatch get their own advice: --fit has changed the preprocessing of the same weights, or the network is an
	// export that does not record which model it was exported from.
	sameWeights := e.Maker.Network == index.Network
	fit := e.Network.ChosenFit() // empty without --fit
	otherFit := fit != "" && fit != index.Fit
	if err != nil && sameWeights && otherFit {
		return fmt.Errorf("%s was not built with --fit %s; leave the flag out, or embed the images again", file, fit)
	}
	if !sameWeights && e.Network.LacksOrigin() {
		return fmt.Errorf("%w; if this is an export of that checkpoint, an earlier release wrote it or it was changed since, so export it again", err)
	}
	return err
}
