package trained

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"maps"
	"slices"

	"golang.org/x/text/unicode/norm"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/models/pretrained"
	"github.com/metrixml/metrix/internal/models/weights"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/retrieval"
)

// This file reads and writes what a model remembers of its training: its classes, its threshold, and how its dataset was read. A
// checkpoint keeps these in its manifest, which is the description beside its weights. Manifest.Extra is a map of texts for such facts.
// An export, which metrix export writes, carries the classes and the threshold in a pretrained.Export.

// The keys of checkpoint.Manifest.Extra that record a model's training classes, its held-out images and its threshold.
const (
	classesKey   = "class_hashes"
	heldOutKey   = "held_out"
	thresholdKey = "threshold"
)

// Classes is the set of classes that a model was trained on, in its own run and in the runs that it started from, as hashes of
// their names. nil means that the classes are unknown, as in checkpoints of version 0.1.
type Classes map[[classHashBytes]byte]bool

const (
	classHashBytes = 6         // leading bytes of the SHA-256 of a name that are kept
	maxClasses     = 1_500_000 // most class hashes that fit into a manifest
)

func classHash(name string) [classHashBytes]byte {
	sum := sha256.Sum256([]byte(name))
	return [classHashBytes]byte(sum[:])
}

// ClassesOf returns the classes that a checkpoint records, or nil if it has no valid record. The record is the hashes, one behind
// the other, in base64.
func ClassesOf(m checkpoint.Manifest) Classes {
	text, ok := m.Extra[classesKey]
	hashes, err := base64.StdEncoding.DecodeString(text)
	if !ok || err != nil || len(hashes)%classHashBytes != 0 {
		return nil
	}
	c := Classes{}
	for hash := range slices.Chunk(hashes, classHashBytes) {
		c[[classHashBytes]byte(hash)] = true
	}
	return c
}

// provenanceOf returns the entries of Manifest.Extra that an export has kept about its training, or nil.
func provenanceOf(e *pretrained.Export) map[string]string {
	if e == nil {
		return nil
	}
	m := checkpoint.Manifest{Extra: map[string]string{}}
	if e.Classes != nil {
		m.Extra[classesKey] = *e.Classes
	}
	if e.Threshold != nil { // A recipe cannot state the threshold 0.
		WriteThreshold(&m, &retrieval.OperatingPoint{Threshold: *e.Threshold})
	}
	return m.Extra
}

// Description returns the description of the network in an export that metrix reads back. exported is the result of n.Exported:
// the weights for other programs.
func (n *Network) Description(exported weights.Model) pretrained.Export {
	e := n.briefDescription(exported)
	n.addRecord(&e)
	return e
}

// briefDescription is Description without the hashes of the images, which only metrix itself uses.
func (n *Network) briefDescription(exported weights.Model) pretrained.Export {
	e := pretrained.Export{Format: pretrained.ExportFormat, Recipe: string(n.Recipe.Canonical()), Origin: n.originOf(exported)}
	e.Exact = true                       // The export is computed as its recipe says, and so gives the bits of its run.
	e.Unmerged = len(exported.Extra) > 0 // The extra tensors are those from before LoRA was merged into the weights.
	e.Threshold = n.Threshold()
	if classes, known := n.Manifest.Extra[classesKey]; known {
		e.Classes = &classes
	}
	return e
}

// Write records the classes of c, and the classes named in more, in a manifest, whose Extra must not be nil. If they are more than
// maxClasses, it leaves the manifest as it is.
func (c Classes) Write(m *checkpoint.Manifest, more []string) {
	hashes := slices.Collect(maps.Keys(c))
	for _, name := range more {
		if !c.has(name) {
			hashes = append(hashes, classHash(dataset.CanonicalLabel(name)))
		}
	}
	slices.SortFunc(hashes, func(a, b [classHashBytes]byte) int { return slices.Compare(a[:], b[:]) })
	hashes = slices.Compact(hashes)
	if len(hashes) > maxClasses {
		return
	}
	var joined []byte
	for _, hash := range hashes {
		joined = append(joined, hash[:]...)
	}
	m.Extra[classesKey] = base64.StdEncoding.EncodeToString(joined)
}

// Among returns the names whose classes are in c.
func (c Classes) Among(names []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !c.has(name) })
}

// has reports whether c has a class, in any Unicode normal form of its name. Up to release 0.7.0, checkpoints recorded a name
// as it was spelt, which on a Mac is NFD.
func (c Classes) has(name string) bool {
	normal := dataset.CanonicalLabel(name) // the spelling in which labels are compared, and in which Write hashes them
	return c[classHash(normal)] || c[classHash(name)] || c[classHash(norm.NFD.String(normal))]
}

// HeldOut reports whether a checkpoint has a head that was fitted without this test split. It serves the checkpoints of earlier
// releases, which stored only the digest of their test images, and no record of the whole split (split.Record).
func HeldOut(m checkpoint.Manifest, test *dataset.Split) bool {
	return m.Extra[heldOutKey] == digest(test)
}

// digest returns the digest of a dataset that has only this test split.
func digest(s *dataset.Split) string {
	return (&dataset.Set{Train: &dataset.Split{}, Test: s}).Digest()
}

// WriteThreshold records the threshold that validation has calibrated, if there is one. point has the threshold, with the rates that
// validation has measured at it.
func WriteThreshold(m *checkpoint.Manifest, point *retrieval.OperatingPoint) {
	if text, err := json.Marshal(point); point != nil && err == nil {
		if m.Extra == nil {
			m.Extra = map[string]string{}
		}
		m.Extra[thresholdKey] = string(text)
	}
}

// Threshold returns the similarity below which a search answers "unknown": that of the recipe, or else the calibrated one; nil
// if the model has none.
func (n *Network) Threshold() *float64 {
	if n.Recipe.Eval.Threshold != 0 {
		return new(n.Recipe.Eval.Threshold)
	}
	if point := calibratedThreshold(n.Manifest); point != nil {
		return &point.Threshold
	}
	return nil
}

// ThresholdOf returns the threshold of a checkpoint, or nil if it has none. As in Network.Threshold, eval.threshold takes precedence
// unless it is 0. Only a threshold that the checkpoint's own validation has calibrated comes with rates.
func ThresholdOf(m checkpoint.Manifest) *retrieval.OperatingPoint {
	// The text names the recipe in errors, which are ignored here.
	if r, err := recipe.ParseStored("recipe of a checkpoint", []byte(m.Recipe)); err == nil && r.Eval.Threshold != 0 {
		return &retrieval.OperatingPoint{Threshold: r.Eval.Threshold}
	}
	return calibratedThreshold(m)
}

// calibratedThreshold returns the threshold that a checkpoint's own validation has calibrated, or nil.
func calibratedThreshold(m checkpoint.Manifest) *retrieval.OperatingPoint {
	point := new(retrieval.OperatingPoint)
	if json.Unmarshal([]byte(m.Extra[thresholdKey]), point) != nil {
		return nil
	}
	return point
}

// OwnData reports whether the images at a path should be read and split with the settings of the model's run, whose recipe is r. It
// reads them with those settings, and looks for classes that the model was trained on. If the model's classes are unknown, it suffices
// that the images can be read, and that no class is in both splits. datasets opens the images, and keeps them open until the
// caller closes it.
func OwnData(ctx context.Context, m checkpoint.Manifest, r *recipe.Recipe, path string, datasets *split.Opener) bool {
	// A reading says how the labels are found, and the protocol how the images are split.
	if isDefaultReading(r.Data.Reading()) && r.Data.Protocol == recipe.ProtocolAuto {
		return false // The run has only default settings, so there are none to take over.
	}
	set, err := datasets.Whole(ctx, path, r)
	if err != nil {
		return false
	}
	if classes := ClassesOf(m); classes != nil {
		// The model of step 0 has trained on none of its run's classes, so any images that can be read count. Pool has all labelled images.
		return m.Step == 0 || len(classes.Among(set.Pool().Classes)) > 0
	}
	return len(set.ClassesInBoth()) == 0
}

// isDefaultReading reports whether a reading leaves it to the dataset's files how their labels are found.
func isDefaultReading(r dataset.Reading) bool {
	return r == dataset.Reading{Layout: dataset.LayoutAuto}
}

// Reading returns how to read the images at a path for this model. A reading that the user has asked for takes precedence. halves
// says that the model's run has trained on the first half of these images' classes, and tested on the second.
func (n *Network) Reading(ctx context.Context, path string, asked dataset.Reading) (_ dataset.Reading, halves bool) {
	var datasets split.Opener
	defer datasets.Close()
	// A published model, which is a pretrained or an exported one, lends no settings.
	if n.Published || !OwnData(ctx, n.Manifest, n.Recipe, path, &datasets) {
		return asked, false
	}
	if isDefaultReading(asked) {
		asked = n.Recipe.Data.Reading()
	}
	return asked, split.Halves(n.Recipe)
}
