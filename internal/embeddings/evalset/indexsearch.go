package evalset

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/internal/storage/vfs"
	"github.com/metrixml/metrix/retrieval"
)

// Queries are searched in an index as stored embeddings are in a gallery. Each dataset has its own numbers for cameras and
// groups, so cameras and groups are compared by name.

// Search holds the embeddings of the readable queries and of an index's labelled images, with the same class numbers in both.
// No query finds its own file, its group, or an image of its class from its camera.
type Search struct {
	Queries, Gallery retrieval.Rows
	Known            int  // number of queries, at the start, whose classes the index has
	Cameras          bool // the rows have cameras
}

// Search returns the search of the queries in an index, given their embeddings. The vectors of the index are overwritten.
func (q *Queries) Search(ctx context.Context, embedded retrieval.Rows, index *vectors.Set, threads int) (s Search, err error) {
	// The gallery numbers its classes first, and the queries add the classes that the index lacks.
	classes := classNumbers{}
	gallery := q.labelledRows(index, classes)
	queries, known := q.readableRows(embedded, classes)
	if queries.rows.Len() == 0 {
		return s, nothingToScore("no query can be read", "`metrix data verify` lists broken images")
	}
	// test is a split of the queries followed by the gallery. withIDs derives from it the IDs by which rows are hidden from each other.
	test, sums := testOf(queries.all(), gallery.all(), len(classes))
	// Files with the same contents are linked, so that a query does not find its own copy in the index.
	test.Identical = split.IdenticalInAnyClass(sums)
	s = Search{Known: known, Cameras: q.indexRelations != nil && test.HasCameras()}
	s.Queries, s.Gallery = withIDs(test, queries.rows, gallery.rows)
	// Impostors are scored even without a match, so only a search without any must have a query that can find its class.
	if known == queries.rows.Len() {
		err = checkScorable(test, "search in the index")
	}
	// A published benchmark is scored as it is, without a warning about near-identical images.
	if err != nil || q.published {
		return s, err
	}
	warning, err := nearCopies(ctx, q.Network, test, s.Queries, s.Gallery, threads)
	q.warn(warning)
	return s, err
}

// labelledRows returns the labelled rows of an index. It compacts their vectors in place, and so overwrites index.X.
func (q *Queries) labelledRows(index *vectors.Set, classes classNumbers) *storedRows {
	s := &storedRows{rows: retrieval.Rows{X: index.X[:0], Dim: index.Dim}, table: index.Table}
	for row, label := range index.Labels {
		if label == "" {
			continue
		}
		s.tableRows = append(s.tableRows, row)
		s.rows.X = append(s.rows.X, index.X[row*index.Dim:][:index.Dim]...)
		s.rows.Labels = append(s.rows.Labels, classes.of(label))
		if len(index.Contents) > 0 {
			s.sums = append(s.sums, contentSum(&index.Table, row))
		}
	}
	s.relations = pick(q.indexRelations, s.tableRows)
	return s
}

// readableRows returns the queries whose images can be read, and how many of them are of classes that the index has.
func (q *Queries) readableRows(embedded retrieval.Rows, classes classNumbers) (s *storedRows, known int) {
	s = &storedRows{rows: retrieval.Rows{Dim: embedded.Dim}}
	for i, im := range q.Split.Images {
		// Lost returns the error of an image that could not be read while it was embedded.
		if q.Lost(i) != nil {
			continue
		}
		if i < q.Known {
			known++
		}
		s.tableRows = append(s.tableRows, i)
		s.rows.X = append(s.rows.X, embedded.X[i*embedded.Dim:][:embedded.Dim]...)
		s.rows.Labels = append(s.rows.Labels, classes.of(disk.Text(q.Classes[im.Class])))
	}
	s.sums = pick(q.sums, s.tableRows)
	s.relations = pick(q.relations, s.tableRows)
	return s, known
}

// readRelations reads the cameras and groups of an index. If it has any, those of the queries are read from the path data.
func (q *Queries) readRelations(ctx context.Context, data string, index *vectors.Table) error {
	// indexLostRelations says that the indexed images had cameras or groups which the index does not store.
	indexRelations, indexLostRelations := relationsOf(index)
	if indexRelations == nil && !indexLostRelations {
		return nil
	}
	set := q.Set
	// A set that was opened for training (openRecorded) lacks the table's other columns, such as camera, so it is opened again.
	if q.recorded || q.Name == splitVal {
		all, err := openScorable(ctx, q.reading, data)
		if err != nil {
			return err
		}
		defer all.Close()
		set = all
	}
	t, keys := tableOf(set)
	// The queries are described as an index, so that relationsOf finds their cameras and groups by the same rules. If their paths
	// were not read with a pattern, the index's pattern is applied to them.
	t.Reading = &vectors.Reading{Label: q.reading.Label, Pattern: cmp.Or(set.Origin().Pattern, sourceOf(index).Pattern)}
	t.Restricted = index.Restricted
	setRelations, _ := relationsOf(t)
	if indexLostRelations && (setRelations != nil || q.HasCameras()) {
		return errors.New("the images of the index have cameras or groups that it does not hold, so the scores would be too high; " +
			"embed their folder or their table")
	}
	byKey := map[string]relation{}
	for row, r := range setRelations {
		byKey[keys[row]] = r
	}
	for i := range q.Split.Images {
		q.relations = append(q.relations, byKey[keyOf(set, q.Split, i)])
	}
	q.indexRelations = indexRelations
	return nil
}

// tableOf describes the images of a set as an index does, and returns the key of each image (see keyOf).
func tableOf(set *dataset.Set) (t *vectors.Table, keys []string) {
	t = new(vectors.Table)
	for _, s := range []*dataset.Split{set.Train, set.Test, cmp.Or(set.Rest, new(dataset.Split))} {
		for i, im := range s.Images {
			t.Append(vectors.Row{Path: filepath.ToSlash(s.File(i)), Label: s.Classes[im.Class], Columns: s.Columns(i)})
			keys = append(keys, keyOf(set, s, i))
		}
	}
	return t, keys
}

// keyOf identifies an image however its set was opened. A pack's paths begin with different folders depending on how it is opened,
// so there the key has only the file's name and its stamp, which is a stored hash.
func keyOf(set *dataset.Set, s *dataset.Split, i int) string {
	if set.Layout != dataset.LayoutPack {
		return vfs.Abs(s.File(i)) + s.Images[i].Box.String()
	}
	stamp, _ := s.Stamp(i) // A broken image is not scored.
	return filepath.Base(s.File(i)) + stamp
}
