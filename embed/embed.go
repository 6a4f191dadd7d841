// Package embed turns images into vectors of unit length. The vectors of similar images have a large dot product.
//
//	e, err := embed.Open(ctx, "facebook/dinov2-small")
//	if err != nil { ... }
//	defer e.Close()
//	vectors, err := e.Embed(images)
//
// The vectors are the same that `metrix embed` writes.
package embed

import (
	"context"
	"errors"
	"fmt"
	"image"
	"slices"

	"github.com/metrixml/metrix/internal/devices"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/internal/models/trained"
	"github.com/metrixml/metrix/internal/numeric/processors"
	"github.com/metrixml/metrix/retrieval"
)

// Embedder is an open network. It is safe for concurrent use; calls wait for each other.
type Embedder struct {
	network   *trained.Network // describes the model, with its recipe and its threshold
	encoder   *trained.Encoder // has the weights, and computes on the engines
	engines   []engine.Engine  // one for each copy of the network; the Embedder closes them
	notes     notes            // what Notes returns
	idleToken chan struct{}    // holds a token while no call is embedding; unlike a mutex, it lets a context end the wait
}

// Open opens a network. For a run of metrix, network is the folder of the run or of a checkpoint. For a pretrained model, it is
// the name on huggingface.co, the folder or the file of weights. Folders can be in an object store, s3://BUCKET/FOLDER. Remote files
// are downloaded and cached, as Hugging Face's libraries do. The Embedder uses the GPUs that work, or else all cores.
func Open(ctx context.Context, network string) (*Embedder, error) {
	var openNotes notes
	opened, err := trained.Open(ctx, network, &openNotes)
	if err != nil {
		return nil, err
	}
	// A pretrained model without a run gets the precision that a new run of it would have on this machine's CPU. The empty
	// name leaves the recipe's engine as it is.
	if opened.HasNoRun() {
		devices.UseDefaultPrecision(opened.Recipe, "")
	}
	threads := processors.Cores()
	// The name "auto" asks for the fastest engine that works here.
	engines, placement, err := devices.OpenAll(opened.Recipe, "auto", threads)
	if err != nil {
		return nil, err
	}
	// The note about the chosen devices, such as why GPUs are not used, joins those about the network.
	if note := placement.Note(); note != "" {
		openNotes.Note(note)
	}
	if placement.WhyF32 != "" {
		openNotes.Note(placement.String())
	}
	e := &Embedder{network: opened, engines: engines, notes: openNotes, idleToken: make(chan struct{}, 1)}
	e.idleToken <- struct{}{}
	e.encoder, err = opened.Encoder(engines, threads)
	if err != nil {
		return nil, errors.Join(err, devices.CloseAll(engines))
	}
	return e, nil
}

// Notes returns what the command metrix prints when it opens the network, such as that the preprocessing of a pretrained model
// had to be guessed, or why GPUs are not used. Show them to whoever has chosen the model.
func (e *Embedder) Notes() []string { return slices.Clone(e.notes) }

// notes collects the remarks for the user while a network is opened. It implements hub.Progress, which trained.Open reports to.
type notes []string

// Note keeps a remark.
func (n *notes) Note(text string) { *n = append(*n, text) }

// Arrived ignores the progress of a download.
func (*notes) Arrived(string, int64, int64) {}

// Dim is the number of values of a vector.
func (e *Embedder) Dim() int { return e.encoder.Dim }

// Decode decodes an image file as the network expects it. It applies the orientation that the camera has recorded, and puts
// transparent pixels over white, or over black if the image would then be blank. Go's image.Decode does neither.
func (e *Embedder) Decode(file []byte) (image.Image, error) {
	img, err := e.encoder.Decode(file)
	if err != nil {
		return nil, err // A nil *image.RGBA would make an image.Image that is not nil.
	}
	return img, nil
}

// Embed returns a vector for each image. Images are cropped and resized as the network expects them.
func (e *Embedder) Embed(images []image.Image) ([][]float32, error) {
	return e.EmbedContext(context.Background(), images)
}

// Predict predicts the class of each query from a gallery with labels, by the model's rule, as `metrix search` does. It returns the
// nearest row of that class, with the similarity of the class as its score. Each call prepares the gallery anew, so give it many queries.
func (e *Embedder) Predict(ctx context.Context, queries, gallery retrieval.Rows) ([]retrieval.Neighbor, error) {
	if queries.Dim != e.Dim() || gallery.Dim != e.Dim() || gallery.Len() == 0 || len(gallery.Labels) != gallery.Len() {
		return nil, fmt.Errorf("embed: queries and gallery need rows of %d values, and the gallery at least one row, each with a label", e.Dim())
	}
	// Prediction names the rule: the class of the nearest image, or one that weighs several near images.
	classifier := evaluate.NewClassifier(gallery, e.network.Recipe.Eval.Prediction)
	// IDs, groups and episodes would hide rows of the gallery from a query, but here every row counts.
	queries.IDs, queries.Groups, queries.Episodes = nil, nil, nil
	// Each query in [0, Len) gets as many nearest rows as the rule needs, nearest first.
	neighborsByQuery, err := retrieval.Search(ctx, queries, gallery, 0, queries.Len(), classifier.Candidates(), retrieval.Options{})
	if err != nil {
		return nil, err
	}
	chosen := make([]retrieval.Neighbor, len(neighborsByQuery))
	for q, neighbors := range neighborsByQuery {
		if len(neighbors) == 0 {
			return nil, fmt.Errorf("embed: query %d or the gallery holds NaN", q)
		}
		chosen[q] = classifier.Choose(queries.X[q*queries.Dim:][:queries.Dim], neighbors, nil) // The nil leaves no row out.
	}
	return chosen, nil
}

// Threshold returns the score of Predict below which the class of an image is unknown, if the model has one. With the rule "nearest"
// (eval.prediction), that score is the similarity of the nearest neighbour.
func (e *Embedder) Threshold() (similarity float64, ok bool) {
	if t := e.network.Threshold(); t != nil {
		return *t, true
	}
	return 0, false
}

// EmbedContext is like Embed, but stops and returns the error of ctx if ctx ends first.
func (e *Embedder) EmbedContext(ctx context.Context, images []image.Image) ([][]float32, error) {
	for i, img := range images {
		if img == nil || img.Bounds().Empty() {
			return nil, fmt.Errorf("embed: image %d has no pixels", i)
		}
	}
	select {
	case <-e.idleToken:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	defer func() { e.idleToken <- struct{}{} }()
	// The delivery says how a decoded image is stored before the transform, such as shrunk to a fixed shorter side. Its seed only
	// chooses replacements for broken training images, so 0 will do.
	dim, delivery := e.Dim(), e.network.Recipe.Data.Delivery(0)
	values, vectors := make([]float32, len(images)*dim), make([][]float32, len(images))
	err := e.encoder.Embed(ctx, values, len(images), func(_ context.Context, pixels []float32, i int) error {
		// Eval resizes, crops and normalises without augmentation. All of the encoder's embedders have the same transform.
		e.encoder.Embedders[0].Transform.Eval(pixels, delivery.Convert(images[i]))
		return nil
	})
	// The vectors share one array. Their capacity is limited, so that appending to one cannot overwrite the next.
	for i := range vectors {
		vectors[i] = values[i*dim : (i+1)*dim : (i+1)*dim]
	}
	return vectors, err
}

// Close frees the network and the GPUs. Nothing may be embedded afterwards.
func (e *Embedder) Close() error {
	return errors.Join(e.encoder.Close(), devices.CloseAll(e.engines))
}
