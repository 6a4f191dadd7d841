// Package trained opens the models that commands take, and embeds images with them. A model is the checkpoint of a run, or it
// is "published": a pretrained model, or one that metrix export has written. The caller chooses the engine.
//
// A Network describes a model, whether it comes from a checkpoint, an export or the Hub. recipe.RoleOf says which keys belong to that
// description. So a new key of model or data is inherited by --from, exported and compared without a further list.
//
// A head search is a run that chooses a head for a frozen backbone by validation. A refit trains the tested model again with the
// held-out images included. A head search keeps its earlier heads, from before the refit and before validation, in its checkpoint.
package trained

import (
	"context"
	"fmt"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/models/hub"
	"github.com/metrixml/metrix/internal/models/pretrained"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/retrieval"
)

// Network describes a model, whether it is a checkpoint, an export or a published one. Recipe has its architecture, its head and its
// preprocessing (recipe.RoleOf), the method Threshold its threshold for "unknown", and ClassesOf(Manifest) what it was trained on. The
// recipe of a pretrained network adds no head: its features are the embedding.
type Network struct {
	Path     string              // local path of the checkpoint, or the name of the published network with its commit
	Manifest checkpoint.Manifest // the description of the checkpoint; describe makes one for a published model
	Recipe   *recipe.Recipe
	Record   *split.Record // the images that the model was fitted on, if recorded; for a checkpoint, Open leaves it to ReadRecord

	Published  bool // the model is a pretrained one or an export, not a checkpoint
	FromExport bool // metrix export has written the model, which also counts as Published

	files  *pretrained.Network // the files of a published model; nil for a checkpoint
	export *recipe.Recipe      // recipe of the run that was exported, or nil
	origin *pretrained.Origin  // identifies the model that an export was made from, whose indexes it may search; nil if unknown

	// An index, which is a file of embeddings, records a hash of its model's preprocessing. The next fields affect that hash.
	anyDecoder     bool    // the hash leaves out the JPEG decoder, see preprocessingHash
	lacksTurbo     bool    // Go's JPEG decoder stands in for libjpeg-turbo, which this machine lacks
	hashesTurbo    bool    // the model lacksTurbo, but has adopted an index that names that decoder
	chosenFit      string  // whether images are cropped or squeezed to the input's size; see SetFit
	defaultFraming framing // the model's default framing; zero until another fit is tried

	head      string            // if not empty, this earlier head of the checkpoint replaces the final one
	address   string            // where the checkpoint is; equals Path unless it is in an object store
	amendment scoring.Amendment // settings stored after training; without a file, the checkpoint's own
}

// Open opens the model that a user has named: a published network (see pretrained.Find), or a folder of metrix (see
// rundir.FindCheckpoint). The files of either are checked. progress may be nil.
func Open(ctx context.Context, name string, progress hub.Progress) (*Network, error) {
	n, err := find(ctx, name, progress) // This only locates the model, and says whether it is published.
	if err != nil {
		return nil, err
	}
	if n.Published {
		return n, n.describe(ctx, progress)
	}
	if err := n.readManifest(); err != nil { // This verifies the files, and sets Manifest and Recipe.
		return nil, err
	}
	if err := n.readAmendment(ctx, name); err != nil { // This applies the settings that were stored after training.
		return nil, err
	}
	return n, nil
}

// describe gives a published network the Recipe and the Manifest that a checkpoint would have.
func (n *Network) describe(ctx context.Context, progress hub.Progress) (err error) {
	files := n.files
	n.Recipe, err = files.Recipe(ctx)
	if err != nil {
		return fmt.Errorf("no checkpoint, and no pretrained model that metrix can use: %w", err)
	}
	// An export that preprocesses images as its run does (HasRunPixels) keeps that run's JPEG decoder, unless it is libjpeg-turbo and this
	// machine lacks it. Any other published model gets the best decoder of this machine.
	switch decoder := &n.Recipe.Data.Decoder; {
	case !files.HasRunPixels():
		*decoder = bestDecoder()
		n.lacksTurbo = *decoder != dataset.DecoderTurbo
	case *decoder == dataset.DecoderTurbo && !dataset.HasTurbo():
		*decoder = dataset.DecoderGo
		n.lacksTurbo = true
		if progress != nil {
			progress.Note(files.Name + ": its run decodes JPEG files with libjpeg-turbo, which is not installed here, so their embeddings differ slightly from the run's.")
		}
	}
	// Exported returns the recipe of the exported run, and Export the whole description of the export. Both are nil for other models.
	n.Path, n.FromExport = files.Name, files.Exported() != nil
	if n.FromExport {
		n.export, n.origin = files.Exported(), files.Export().Origin
		n.Record = recordOf(files.Export())
	}
	// An export that can search the indexes of its run must hash the decoder, as those indexes do.
	standsForRun := n.origin != nil && files.HasRunPixels()
	n.anyDecoder = !standsForRun
	n.Manifest = checkpoint.Manifest{
		Run: n.Recipe.Name, Recipe: string(n.Recipe.Canonical()), RecipeHash: n.Recipe.Hash(),
		Files: map[string]checkpoint.File{"model.safetensors": {SHA256: files.SHA256}},
		Extra: provenanceOf(files.Export()), // what an export has kept about its training
	}
	return nil
}

// Fill sets the parameters and statistics of a network that Recipe.NewNetwork has made. It also checks the origin of an export.
func (n *Network) Fill(network *model.Network, params, buffers []float32) error {
	if !n.Published {
		return loadWithHead(n.Path, n.head, network, params, buffers)
	}
	if n.Recipe.Model.LoRA > 0 { // The model is an export that has kept its LoRA adapters apart from the weights.
		return n.fillUnmerged(network, params, buffers)
	}
	if _, err := begin(n.Recipe.Model, n.files, network, params, buffers, ""); err != nil {
		return err
	}
	// An export whose tensors were changed afterwards loses its origin. The nil says that there are no unmerged LoRA tensors.
	n.checkOrigin(params, buffers, nil)
	return nil
}

// EmbedSplit embeds a whole split, with a replica on each engine, which it opens and closes.
func (n *Network) EmbedSplit(ctx context.Context, engines []engine.Engine, split *dataset.Split, threads int) (retrieval.Rows, error) {
	e, err := n.Encoder(engines, threads)
	if err != nil {
		return retrieval.Rows{}, err
	}
	defer e.Close()
	return e.EmbedSplit(ctx, split)
}

// EmbedSplit embeds a whole split. The result has a row for each image, with its label.
func (e *Encoder) EmbedSplit(ctx context.Context, split *dataset.Split) (retrieval.Rows, error) {
	rows := evaluate.RowsOf(split, e.Dim) // rows.X is the room for the embeddings.
	// An image that occurs twice, as a query and in the gallery, is embedded once if its batch does not matter. Expand then copies the
	// embeddings to all rows.
	distinct := evaluate.Every(split)
	if e.BatchInvariant {
		distinct = evaluate.DistinctOf(split)
	}
	err := e.embedImages(ctx, rows.X, split, distinct.Images)
	distinct.Expand(rows.X, e.Dim)
	return rows, err
}

// embedImages writes the embeddings of some images to the beginning of dst.
func (e *Encoder) embedImages(ctx context.Context, dst []float32, split *dataset.Split, images []int) error {
	// An Embedder is one replica of the network. A single one takes all images, and several share them in blocks [lo, hi).
	if len(e.Embedders) == 1 {
		return e.Embedders[0].EmbedShare(ctx, dst[:len(images)*e.Dim], split, images)
	}
	reportEmbedded := progress.Begin(ctx, "images embedded", len(images))
	return e.Blocks(ctx, len(images), func(ctx context.Context, embedder *evaluate.Embedder, lo, hi int) error {
		defer reportEmbedded(hi - lo)
		return embedder.EmbedImages(ctx, dst[lo*e.Dim:hi*e.Dim], split, images[lo:hi])
	})
}

// Delivery says how a dataset's images are decoded for the network of a recipe. The images of a raw pack are decoded already,
// so the result names the decoder that the pack was made with, whichever the recipe has.
func Delivery(r *recipe.Recipe, set *dataset.Set) dataset.Delivery {
	d := r.Data.Delivery(r.Seed)
	if packing, raw := set.Packed(); raw {
		d.Decoder = packing.Decoder
	}
	return d
}
