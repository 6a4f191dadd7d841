// Package evalset finds the queries and the gallery that are scored outside of a run: among the images of a data set, or in files
// of embeddings.
package evalset

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/metrixml/metrix/checkpoint"
	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/engine"
	"github.com/metrixml/metrix/internal/networks/trained"
	"github.com/metrixml/metrix/internal/training/evaluate"
	"github.com/metrixml/metrix/retrieval"
)

// What --split takes.
const (
	splitTest  = "test"
	splitTrain = "train"
	SplitAll   = "all"
)

// Images are what eval measures: a split, or all images of a set together.
type Images struct {
	Name, Root, Note string
	splits           []*dataset.Split
}

// Choose opens a data set and chooses the images to evaluate. With geometry, its training split will be embedded, too.
func Choose(n *trained.Network, data, layout, split string, geometry bool) (*dataset.Set, Images, error) {
	if !slices.Contains([]string{"", splitTest, splitTrain, SplitAll}, split) {
		return nil, Images{}, fmt.Errorf("--split is %q; it must be test, train or all", split)
	}
	set, err := dataset.Open(data, layout)
	if err != nil { // perhaps for nothing but a missing split
		all, other := dataset.OpenImages(data, layout)
		if other != nil || len(all.Train.Classes)+len(all.Test.Classes) < 2 || split != "" && split != SplitAll || geometry {
			return nil, Images{}, err
		}
		set, split = all, SplitAll
	}
	if set, err = set.With(n.Recipe.Data.Delivery(n.Recipe.Seed)); err != nil {
		return nil, Images{}, err
	}
	c := Images{Name: split, Root: set.Root}
	if c.Name == "" {
		c.Name, c.Note = unseen(set, n, geometry)
	}
	switch c.Name {
	case splitTest:
		c.splits, c.Root = []*dataset.Split{set.Test}, set.Test.Root
	case splitTrain:
		c.splits, c.Root = []*dataset.Split{set.Train}, set.Train.Root
	case SplitAll:
		if geometry {
			return nil, Images{}, errors.New("--geometry compares the test split with the training split: leave out --split all")
		}
		c.splits = []*dataset.Split{set.Train, set.Test}
		if set.Rest != nil {
			c.splits = append(c.splits, set.Rest)
		}
	}
	return set, c, nil
}

// unseen chooses what the network was not trained on. Where the set does not say, the classes of the checkpoint do.
func unseen(set *dataset.Set, n *trained.Network, geometry bool) (split, note string) {
	if !set.Halved || geometry {
		return splitTest, ""
	}
	m, r, train := n.Manifest, n.Recipe, set.Train
	if r.Data.Validation > 0 {
		if held, err := set.HoldOut(r.Data.Validation); err == nil {
			train = held.Train
		}
	}
	trainedOn := m.Extra[checkpoint.TrainedOn]
	switch {
	case trainedOn == train.ClassDigest():
		return splitTest, ""
	case n.Published: // by others, from other images
	case m.Step > 0 && trainedOn == "" || r.Model.Parent != "": // of an earlier version, or begun from another run
		return splitTest, "Only half of the classes, which training on this folder leaves out, are scored; --split all scores all."
	}
	return SplitAll, "The network was not trained on these classes, so all are scored; --split test takes the half that training on this folder leaves out."
}

// Embed embeds the images, and returns their rows, those that are queries, and those that they are compared with.
func (c Images) Embed(ctx context.Context, eng engine.Engine, n *trained.Network, threads int) (rows, queries, gallery retrieval.Rows, err error) {
	if len(c.splits) == 1 {
		if rows, err = n.EmbedSplit(ctx, eng, c.splits[0], threads); err == nil {
			queries, gallery = evaluate.Queries(c.splits[0], rows)
		}
		return rows, queries, gallery, err
	}
	classes := classNumbers{}
	for _, split := range c.splits {
		part, err := n.EmbedSplit(ctx, eng, split, threads)
		if err != nil {
			return rows, queries, gallery, err
		}
		rows.Dim = part.Dim
		for i, label := range part.Labels {
			if name := split.Classes[label]; name != "" && !evaluate.IsZero(part.X[i*part.Dim:(i+1)*part.Dim]) {
				rows.X = append(rows.X, part.X[i*part.Dim:(i+1)*part.Dim]...)
				rows.Labels, rows.IDs = append(rows.Labels, classes.of(name)), append(rows.IDs, int64(len(rows.IDs)))
			}
		}
	}
	return rows, rows, rows, nil
}

// classNumbers numbers classes by their names, in the order in which they come.
type classNumbers map[string]int32

func (c classNumbers) of(name string) int32 {
	n, ok := c[name]
	if !ok {
		n = int32(len(c))
		c[name] = n
	}
	return n
}
