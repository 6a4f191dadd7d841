package serve

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"os"
	"path/filepath"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/engine"
	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/engines"
	"github.com/metrixml/metrix/internal/networks/trained"
	"github.com/metrixml/metrix/recipe"
)

// Encoder is the network of a checkpoint on all cores, or on all cards of the machine.
type Encoder struct {
	Path      string // of the checkpoint, or the name of the published network
	Published bool
	Name      string // of the run, with the beginning of the network's hash
	Recipe    *recipe.Recipe
	Maker     vectors.Maker
	Placement engines.Placement
	// Threshold is the similarity below which a Prediction is "unknown"; nil for none.
	Threshold *float64
	*trained.Encoder
}

// NewEncoder opens a network for embedding, on all devices.
func NewEncoder(n *trained.Network, engineName string, threads int) (*Encoder, error) {
	all, at, err := engines.OpenAll(n.Recipe, engineName, threads)
	if err != nil {
		return nil, err
	}
	return EncoderOn(n, all, at, threads)
}

// EncoderOn is NewEncoder on engines that are open.
func EncoderOn(n *trained.Network, all []engine.Engine, at engines.Placement, threads int) (_ *Encoder, err error) {
	r := n.Recipe
	if _, err := os.Stat(n.Path); err == nil { // a published network has no path
		if n.Path, err = filepath.Abs(n.Path); err != nil {
			return nil, err
		}
	}
	e := &Encoder{Path: n.Path, Published: n.Published, Recipe: r, Maker: makerOf(n), Threshold: n.Threshold(), Placement: at}
	if e.Encoder, err = n.Encoder(all, threads); err != nil {
		return nil, err
	}
	e.Name = fmt.Sprintf("%s:%.12s", n.Manifest.Run, e.Maker.Network)
	return e, nil
}

// Deliver returns the set with its images as the network was trained on them. Here a broken image is left out, and none
// takes its place.
func (e *Encoder) Deliver(set *dataset.Set) (*dataset.Set, error) {
	d := trained.Delivery(e.Recipe, set)
	d.ReplaceBroken = false
	return set.With(d)
}

// makerOf identifies the network of a checkpoint and how its images are prepared. Weights have their names and
// shapes in their file, and the name of the architecture says what they do not.
func makerOf(n *trained.Network) vectors.Maker {
	r := n.Recipe
	sum := func(parts ...any) string {
		s := sha256.Sum256([]byte(fmt.Sprintln(parts...)))
		return hex.EncodeToString(s[:])
	}
	d, decoder := &r.Data, r.Data.Decoder
	if n.Published { // it takes the best decoder that a machine has
		decoder = ""
	}
	pixels := []any{decoder, d.Store, d.ExifRotation, d.Resize, d.Size, d.Mean, d.Std}
	if d.Fit != dataset.FitCrop || d.Filter != dataset.FilterBilinear { // files from before there were others have neither
		pixels = append(pixels, d.Fit, d.Filter)
	}
	if d.Width > 0 {
		pixels = append(pixels, d.Width)
	}
	network := []any{r.Model.Arch, n.Manifest.Files["model.safetensors"].SHA256}
	if r.Model.Head == "none" { // the same weights give other features
		network = append(network, r.Model.Pool)
	}
	return vectors.Maker{Network: sum(network...), Preprocessing: sum(pixels...)}
}
