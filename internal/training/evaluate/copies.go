package evaluate

import (
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/split"
	"github.com/metrixml/metrix/retrieval"
)

// Copies warns of queries that find a copy of themselves in the gallery: another row of their class with the same contents. It is empty if
// there are none. The sums identify the contents of the rows, and are 0 where these are unknown. A row that has the ID or lacks the
// episode of a query does not count, as the query is not compared with it.
func Copies(queries, gallery retrieval.Rows, querySums, gallerySums []uint64) string {
	type contents struct {
		sum            uint64
		label, episode int32
	}
	of := func(rows retrieval.Rows, sums []uint64, i int) contents {
		c := contents{sum: sums[i], label: rows.Labels[i]}
		if len(rows.Episodes) > 0 {
			c.episode = rows.Episodes[i]
		}
		return c
	}
	places := map[contents][]int{}
	for g, sum := range gallerySums {
		if sum != 0 {
			c := of(gallery, gallerySums, g)
			places[c] = append(places[c], g)
		}
	}
	copied := 0
	for q := range querySums {
		compared := func(g int) bool { return queries.IDs == nil || gallery.IDs == nil || queries.IDs[q] != gallery.IDs[g] }
		if slices.ContainsFunc(places[of(queries, querySums, q)], compared) {
			copied++
		}
	}
	if copied == 0 {
		return ""
	}
	return fmt.Sprintf("%d of the %d queries have an identical file in the gallery and find themselves, so the scores are too high; "+
		"`metrix data verify` lists the copies", copied, len(querySums))
}

// CopiesIn is Copies for a test split, given the sums of its files.
func CopiesIn(test *dataset.Split, sums []uint64) string {
	sums = slices.Clone(sums)
	for i, im := range test.Images {
		if sums[i] != 0 && !im.Box.Empty() { // the boxes of one file are different images
			sums[i] ^= uint64(crc32.ChecksumIEEE([]byte(im.Box.String())))
		}
	}
	rows := RowsOf(test, 1) // only their labels, IDs and episodes are used
	queries, gallery := Part(rows, 0, test.Queries()), Part(rows, test.Gallery(), rows.Len())
	return Copies(queries, gallery, sums[:test.Queries()], sums[test.Gallery():])
}

// copiesInTest is Copies for the test of a run. Copies among the training images have a warning of their own.
func copiesInTest(plan *split.Plan) []string {
	known := plan.KnownSums()
	if known == nil {
		return nil
	}
	images, _ := plan.Test.Scored()
	roles := plan.Roles()
	sums := make([]uint64, len(images))
	for k, i := range images {
		if roles[i] == split.Tests {
			sums[k] = known[i]
		}
	}
	if text := CopiesIn(plan.Split(plan.Test), sums); text != "" {
		return []string{text}
	}
	return nil
}
