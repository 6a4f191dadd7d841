package ranking

import (
	"context"
	"fmt"
	"slices"

	"github.com/metrixml/metrix/internal/engine/gpurank"
	"github.com/metrixml/metrix/internal/numeric/ranks"
	"github.com/metrixml/metrix/retrieval"
)

// A search (search.go) is one worker's share of an evaluation. It ranks its queries in blocks, with the steps of this file:
//
//  1. findMatches scores the matches of each query on the host, and puts a window around each.
//  2. takeTallies notes how many rows a device has counted above and in each window.
//  3. settle scores the rows in the windows on the host, and stores the results of the queries whose windows are all known.
//  4. For the other queries, a second pass calls takeSimilarities and then settle again. It leaves out the crowded ones.
//
// A row is here an embedding of the gallery, s.gallery, unless it is query.row. s.rowsByLabel lists these rows by label, and s.shape.Gallery is
// their number. s.margin is the most by which a device's similarity may differ from the host's. "Other rows" are those that are no matches.
// A window is open while the host does not know which rows it has.

// query is the state of one query's ranking. Its matches are the gallery rows of its class that it may find.
type query struct {
	row     int32    // index in search.queries
	matches int      // number of its matches
	windows []window // one for each match that can still count, nearest first
	crowded bool     // its windows have too many rows, so the host ranks it
	done    bool     // settle stores its result, and later passes leave it out
}

// window is the range of similarities around a match in which a device's rounding could put a row on the wrong side of the match.
type window struct {
	ranks.Match         // the match's Row, and its Score on the host
	ahead       int32   // other rows that are known to rank before the match
	near        []int32 // rows in the window that the host has yet to score
	rowsUnknown bool    // the rows in the window are not known yet
}

// ends returns the lowest and the highest similarity in a window.
func (s *search) ends(w window) (lower, upper float32) { return w.Score - s.margin, w.Score + s.margin }

// mostNear bounds the rows that the host scores for a query. Each costs the host as much as some 30 rows of its own search.
func (s *search) mostNear() int { return max(64, s.shape.Gallery/64) }

// rowsOf returns the indices of some queries in search.queries.
func rowsOf(queries []query) []int32 {
	rows := make([]int32, len(queries))
	for i, q := range queries {
		rows[i] = q.row
	}
	return rows
}

// scoredTogether is the number of queries that the host's kernels multiply with a row at once.
const scoredTogether = 16

// score computes similarities on the host. For each query, list appends the gallery rows to score, and visit is then called with
// each of these rows and its similarity, in that order. list is called once for each query.
func (s *search) score(ctx context.Context, block []query, list func(q *query, rows []int32) []int32, visit func(q *query, row int32, score float32)) error {
	var rows []int32                       // the lists of the queries in group, one after the other
	var distinct []int32                   // rows, sorted and without repetitions
	var scores []float32                   // for each row in distinct, its similarity with each query in group
	rowEnds := make([]int, scoredTogether) // where each query's list ends in rows
	for group := range slices.Chunk(block, scoredTogether) {
		rows = rows[:0]
		for i := range group {
			rows = list(&group[i], rows)
			rowEnds[i] = len(rows)
		}
		if len(rows) == 0 { // Scan would take an empty list for all rows.
			continue
		}
		distinct = append(distinct[:0], rows...) // Neighbouring queries are often of one class, and share rows.
		slices.Sort(distinct)
		distinct = slices.Compact(distinct)
		scores = scores[:0]
		// Scan calls the function for each row in distinct, with that row's similarities to all queries of the group.
		err := retrieval.Scan(ctx, s.queries.Select(rowsOf(group)), s.gallery, distinct, func(_ int, ofRow []float32) { scores = append(scores, ofRow...) })
		if err != nil {
			return err
		}
		first := 0
		for i := range group {
			for _, row := range rows[first:rowEnds[i]] {
				at, _ := slices.BinarySearch(distinct, row)
				visit(&group[i], row, scores[at*len(group)+i])
			}
			first = rowEnds[i]
		}
	}
	return nil
}

// findMatches gives the queries their windows, nearest first, and counts their matches.
func (s *search) findMatches(ctx context.Context, block []query) error {
	listMatches := func(q *query, rows []int32) []int32 {
		for _, row := range s.rowsByLabel[s.queries.Labels[q.row]] {
			// A row is excluded if it is the query itself, belongs to its group, or is of another episode.
			if !retrieval.Excluded(&s.queries, &s.gallery, q.row, row) {
				rows = append(rows, row)
				q.matches++
			}
		}
		q.windows = make([]window, 0, q.matches)
		return rows
	}
	err := s.score(ctx, block, listMatches, func(q *query, row int32, score float32) {
		q.windows = append(q.windows, window{Match: ranks.Match{Score: score, Row: row}})
	})
	for _, q := range block {
		slices.SortFunc(q.windows, func(a, b window) int { return ranks.Compare(a.Match, b.Match) })
	}
	return err
}

// takeTallies notes a device's counts for a query, and drops the matches that no score needs.
// tallies has an entry for each window: the number of rows above it and in it, and the first and the last row in it. So the rows
// of a window are known if there are at most two.
func (s *search) takeTallies(q *query, tallies []gpurank.Tally) error {
	nearCount := 0 // number of rows in all windows
	for i, t := range tallies[:len(q.windows)] {
		if !s.isPossible(t) {
			return fmt.Errorf("the GPU's counts for query %d are impossible", q.row)
		}
		// The full MAP is the mean average precision over the whole ranking.
		// Without the full MAP, the scores need only the first match and the matches among the first q.matches ranks.
		bestRank := 1 + i + int(t.Above) // i matches and t.Above other rows come first.
		if !s.opt.MAP && i > 0 && bestRank > q.matches {
			q.windows = q.windows[:i]
			break
		}
		nearCount += int(t.Near)
		w := &q.windows[i]
		w.ahead = t.Above
		w.rowsUnknown = t.Near > 2
		if !w.rowsUnknown && t.Near > 0 {
			w.near = []int32{t.First, t.Last}[:t.Near]
		}
	}
	q.crowded = nearCount > s.mostNear()
	return nil
}

// isPossible reports whether a tally fits the gallery.
func (s *search) isPossible(t gpurank.Tally) bool {
	n := int32(s.shape.Gallery)
	countsFit := t.Above >= 0 && t.Near >= 0 && t.Near <= n-t.Above
	endsInGallery := t.First >= 0 && t.First <= t.Last && t.Last < n
	hasRoomForNear := t.Last-t.First >= t.Near-1 // The range from First to Last has at least Near rows.
	return countsFit && (t.Near == 0 || endsInGallery && hasRoomForNear)
}

// takeSimilarities finds the rows in a query's open windows. It counts the rows above these windows again, since a device may round
// differently at another position in a block.
func (s *search) takeSimilarities(q *query, similarities []float32) {
	for i := range q.windows {
		if w := &q.windows[i]; w.rowsUnknown {
			lower, upper := s.ends(*w)
			w.ahead, w.near = countOnHost(similarities, lower, upper)
			w.rowsUnknown = false
		}
	}
}

// countOnHost counts the similarities above a window, and lists the rows in the window. The two comparisons become numbers, so
// that only a row in the window takes a branch that is hard to predict.
func countOnHost(similarities []float32, lower, upper float32) (above int32, near []int32) {
	for row, similarity := range similarities {
		var over, reaches int32
		if similarity > upper {
			over = 1
		}
		if similarity >= lower {
			reaches = 1
		}
		above += over
		if reaches != over { // The similarity is from lower to upper.
			near = append(near, int32(row))
		}
	}
	return above, near
}

// settle finishes the queries of a block that have no open window: it scores the rows in their windows, and stores their results.
func (s *search) settle(ctx context.Context, block []query) error {
	for i := range block {
		q := &block[i]
		q.done = !q.crowded && !slices.ContainsFunc(q.windows, func(w window) bool { return w.rowsUnknown })
		// If more than half of all queries are crowded, the devices save little, and the search is given up.
		if q.crowded {
			crowdedQueries := s.numCrowded.Add(1) // the count over all blocks, which run concurrently
			if 2*crowdedQueries > int64(len(s.results)) {
				return errCrowded
			}
		}
	}
	listNear := func(q *query, rows []int32) []int32 {
		if !q.done {
			return rows
		}
		for i := range q.windows {
			rows = append(rows, q.windows[i].near...)
		}
		return rows
	}
	// The rows are visited in the order in which listNear has listed them, so each belongs to the first window that still has rows.
	err := s.score(ctx, block, listNear, func(q *query, row int32, score float32) {
		w := &q.windows[slices.IndexFunc(q.windows, func(w window) bool { return len(w.near) > 0 })]
		w.near = w.near[1:]
		if w.Follows(row, score) { // The row ranks before the match.
			w.ahead++
		}
	})
	if err != nil {
		return err
	}
	settledCount := 0
	for i := range block {
		if q := &block[i]; q.done {
			s.results[int(q.row)-s.lo] = q.result(s.opt.MAP) // s.lo is the first query of the share.
			q.windows = nil
			settledCount++
		}
	}
	s.opt.Progress(settledCount) // This adds to the number of finished queries that the user sees.
	return nil
}

// result converts the settled windows into the query's scores. fullMAP is Options.MAP.
func (q *query) result(fullMAP bool) retrieval.Result {
	// between[i] counts the other rows between match i-1 and match i.
	between := make([]int32, len(q.windows))
	var aheadOfPrevious int32
	for i, w := range q.windows {
		between[i] = w.ahead - aheadOfPrevious
		aheadOfPrevious = w.ahead
	}
	// Measure computes the recall and the precisions from these gaps.
	return retrieval.Result(ranks.Measure(between, q.matches, fullMAP))
}
