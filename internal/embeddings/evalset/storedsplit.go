package evalset

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/retrieval"
)

// Stored embeddings are scored as their images are: they become a dataset.Split without files. An index is a file of
// metrix embed, which a vectors.Table holds. The type storedRows has the rows of an index, or of another program's file.
//
// In a storedRows, rows has the embeddings and their class numbers, and names what the predictions call each row. The other fields are
// set only for an index: table is its whole table, tableRows the index of each row in that, sums the content hashes, and trainingSums
// those of its training images.

// relation names the camera and the group of a row. Both may be empty.
type relation struct{ camera, group string }

// sourceOf returns how the images of an index were read. If they were embedded from a pack, it describes the dataset that was packed.
// Found is the layout that the images had, and Pattern the pattern that took their labels from their file names.
func sourceOf(t *vectors.Table) vectors.Reading {
	source := *cmp.Or(t.Reading, new(vectors.Reading))
	if t.Packed != nil {
		source.Found = t.Packed.Found
		source.Pattern = cmp.Or(t.Packed.Pattern, source.Pattern)
	}
	return source
}

// relationsOf returns the camera and the group of each row of an index, from its columns and its paths. The list is nil if no row
// has either. lost says that the images had cameras, groups or episodes which the index does not store.
func relationsOf(t *vectors.Table) (all []relation, lost bool) {
	source := sourceOf(t)
	// relations.Of finds them in a row's columns, or by the pattern in its path. With Restricted, it also looks for cameras in file names.
	relations := dataset.Reading{Pattern: source.Pattern, Label: source.Label}.Relations(t.ColumnNames(), t.Restricted)
	for i := range t.Len() {
		camera, group := relations.Of(t.Paths[i], t.Labels[i], func(column string) string { return t.Columns[column][i] })
		if camera+group == "" {
			continue
		}
		if all == nil {
			all = make([]relation, t.Len())
		}
		all[i] = relation{camera, group}
	}
	// Restricted says that the images had such relations when they were embedded.
	return all, all == nil && t.Restricted
}

// selection is a subset of a file's rows. at has their indices, in ascending order.
type selection struct {
	*storedRows
	at []int
}

// embeddings returns the embeddings of the selected rows. They are not copied if the rows are consecutive. There must be at least one.
func (s selection) embeddings() retrieval.Rows {
	all := s.rows
	// Part and Select carry IDs along. These are placeholders, which withIDs replaces.
	all.IDs = make([]int64, all.Len())
	if first, last := s.at[0], s.at[len(s.at)-1]; last-first+1 == len(s.at) {
		return evaluate.Part(all, first, last+1)
	}
	var rows []int32
	for _, i := range s.at {
		rows = append(rows, int32(i))
	}
	return all.Select(rows)
}

// testOf returns the queries and their gallery as a split, and the content hash of each of its images. A hash is 0 if it is unknown.
// classes is the number of classes, which get no names.
func testOf(queries, gallery selection, classes int) (*dataset.Split, []uint64) {
	test := &dataset.Split{Classes: make([]string, classes)}
	parts := []selection{queries}
	// If the queries are the gallery, the split has each row once, and QueryImages stays 0.
	queriesAreGallery := queries.storedRows == gallery.storedRows && slices.Equal(queries.at, gallery.at)
	if !queriesAreGallery {
		test.QueryImages = len(queries.at)
		parts = append(parts, gallery)
	}
	// Cameras and groups are numbered in the order of their first appearance. The number 0 means none.
	cameras, groups := map[string]int{"": 0}, map[string]int{"": 0}
	number := func(numbers map[string]int, name string) int {
		if _, has := numbers[name]; !has {
			numbers[name] = len(numbers)
		}
		return numbers[name]
	}
	var sums []uint64
	for _, part := range parts {
		for _, i := range part.at {
			// The paths are made up, and serve only to tell the images apart. A row that is both a query and in the gallery has one path.
			im := dataset.Image{Path: strconv.Itoa(i), Class: int(part.rows.Labels[i])}
			if part.storedRows != queries.storedRows {
				im.Path = "gallery/" + im.Path
			}
			if part.relations != nil {
				im.Camera = number(cameras, part.relations[i].camera)
				im.Group = number(groups, part.relations[i].group)
			}
			var sum uint64
			if part.sums != nil {
				sum = part.sums[i]
			}
			test.Images = append(test.Images, im)
			sums = append(sums, sum)
		}
	}
	// Images of one camera do not find each other, so a single camera would hide every match. A dataset therefore drops it, and the same
	// is done here, unless the dataset had kept its relations when it was embedded (Restricted).
	namedCameras := len(cameras) - 1 // The map also has the empty name.
	keptRelations := queries.table.Restricted || gallery.table.Restricted
	if namedCameras == 1 && !keptRelations {
		for i := range test.Images {
			test.Images[i].Camera = 0
		}
	}
	return test, sums
}

// storedSearch is a search among stored embeddings.
type storedSearch struct {
	queries, gallery selection
	classes          int    // number of classes
	name             string // name is what errors call the search.
	skipsFitted      bool   // the rows that the model was fitted on are not used as queries
	threads          int
}

// arrange returns the embeddings of the queries that are scored and of their gallery. The rows have the IDs that keep related
// images from finding each other. arrange also records in n the names of the rows, and remarks about the scores. n.Network is the
// model that has made the embeddings, or nil if that is unknown.
func (n *Notes) arrange(ctx context.Context, s storedSearch) (queries, gallery retrieval.Rows, err error) {
	q, g := s.queries, s.gallery
	published := dataset.IsPublished(sourceOf(&q.table).Found)
	// exposure has the images that count as seen: the training rows of the file, and the images that the model was fitted on.
	// Queries among them are left out.
	exposure := split.Exposure{Images: q.trainingSums}
	if s.skipsFitted && n.Network != nil {
		record, err := n.Network.ReadRecord()
		if err != nil {
			return queries, gallery, err
		}
		exposure.Fitted = record.SeenWith("") // The empty name stands for the model's own head.
	}
	// An index has one hash for each row, which serves both for the file and for the image. kept.Fitted counts the queries that were left
	// out because the model was fitted on them.
	all := candidates{Fold: split.Fold{Queries: q.at}, sums: q.sums, imageSums: q.sums, published: published}
	kept := all.unseen(exposure)
	if err := kept.check(s.name); err != nil { // No query is left.
		if kept.Fitted > 0 {
			err = fmt.Errorf("%w; `metrix eval --checkpoint RUN --data DATA` scores the images that a run has held out", err)
		}
		return queries, gallery, err
	}
	q.at = kept.Queries
	test, sums := testOf(q, g, s.classes)
	// Identical images must not find each other, but a published benchmark is scored as it is.
	if !published {
		test.Identical = split.Identical(test.Images, sums)
	}
	n.remark(kept.String()) // counts the queries that were left out; an empty remark is ignored
	// If the model's record has recognised some queries, no seen one is left. Otherwise the model may still have seen some.
	if kept.Fitted == 0 {
		n.remark(seenRowsWarning(&q.table, pick(q.tableRows, q.at)))
	}
	n.remark(sentence(evaluate.CopiesIn(test, sums))) // counts the queries with an identical file in the gallery
	n.Cameras = test.HasCameras()
	n.Names = evaluate.Names{Queries: pick(q.names, q.at), Gallery: pick(g.names, g.at)}
	queries, gallery = withIDs(test, q.embeddings(), g.embeddings())
	if err := checkScorable(test, s.name); err != nil {
		return queries, gallery, err
	}
	// Neither a published benchmark nor another program's file is searched for near-identical images.
	isFromOtherProgram := q.maker == nil
	if published || isFromOtherProgram {
		return queries, gallery, nil
	}
	near, err := nearCopies(ctx, n.Network, test, queries, gallery, s.threads)
	n.Remarks = append(n.Remarks, event.Warn("").Each(near)...)
	return queries, gallery, err
}

// withIDs returns the queries and the gallery of a test with the IDs and groups that keep related images from finding each other.
func withIDs(test *dataset.Split, queries, gallery retrieval.Rows) (_, _ retrieval.Rows) {
	relations := evaluate.RelationsOf(test)
	// Give sets the IDs and the groups of some rows to those of a range of the test's images.
	relations.Give(&queries, 0, test.Queries())
	relations.Give(&gallery, test.Gallery(), len(test.Images))
	return queries, gallery
}
