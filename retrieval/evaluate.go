package retrieval

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"math"
	"slices"

	"github.com/metrixml/metrix/internal/numeric/ranks"
)

// Result is what the search found for one query. A match is a gallery row of the query's class, and R is the number of matches.
type Result struct {
	// FirstHit is the exact rank of the first match, from 1; 0 if Valid is false.
	FirstHit int32
	// AP is the average precision of the top R; its mean over queries is MAP@R. In [0, 1].
	AP float32
	// RPrecision is the share of matches in the top R. In [0, 1].
	RPrecision float32
	// FullAP is the average precision over the whole ranking, whose mean is mAP; 0 without Options.MAP.
	FullAP float32
	// Valid is false if the gallery has no match for the query.
	Valid bool
}

// Evaluate searches the gallery for the queries [lo, hi) and returns their results in that order.
// For self-retrieval pass the same Rows, with IDs, twice. It refuses rows that are not finite, and
// stops early with ctx's error.
func Evaluate(ctx context.Context, queries, gallery Rows, lo, hi int, opt Options) ([]Result, error) {
	if err := checkLabelled(queries, gallery, lo, hi); err != nil {
		return nil, err
	}
	if err := errors.Join(queries.checkFinite("query"), gallery.checkFinite("gallery")); err != nil {
		return nil, err
	}
	opt = opt.fill(hi - lo) // sets the defaults, among them the sizes of the blocks of queries and of gallery rows
	// Re-ranking replaces each similarity by a score that also depends on the neighbours of both rows (rerank.go).
	var reranked *reranking
	if opt.Rerank && lo < hi {
		var err error
		reranked, err = newReranking(ctx, queries, gallery, opt)
		if err != nil {
			return nil, err
		}
		// Re-ranking stores a value for each query of a block and each gallery row, so blocks stay small. lanes is the number of queries
		// that the kernel scores at once.
		opt.queryBlock = min(opt.queryBlock, 2*lanes)
	}
	e := evaluation{queries: queries, gallery: gallery, classes: maps.Collect(groups(gallery.Labels)), reranked: reranked, opt: opt}
	// Queries of a class go into the same blocks, so that a block has few matches to look up.
	e.order = byLabel(queries.Labels[lo:hi])
	for i := range e.order {
		e.order[i] += int32(lo) // byLabel has counted from lo.
	}
	out := make([]Result, hi-lo)
	var err error
	// isSymmetric requires that query i is gallery row i, and that the matches of all queries fit in memory together.
	if !opt.Rerank && hi-lo == queries.Len() && isSymmetric(queries, gallery, e.classes) {
		err = e.runSymmetric(ctx, out)
	} else {
		err = e.run(ctx, out, lo)
	}
	if err != nil {
		return nil, fmt.Errorf("retrieval: evaluate queries [%d, %d): %w", lo, hi, err)
	}
	return out, nil
}

// evaluation holds what the blocks of queries of one call of Evaluate share.
type evaluation struct {
	queries, gallery Rows
	order            []int32           // indices of the queries to evaluate, sorted by label
	classes          map[int32][]int32 // the gallery rows of each label
	reranked         *reranking        // nil without re-ranking
	opt              Options
}

// newRanker returns the ranker of the queries order[first:last]. It has scored and sorted their matches, but counted no other row yet.
func (e *evaluation) newRanker(first, last int) *ranker {
	block := e.order[first:last]
	r := &ranker{
		queries: e.queries, gallery: e.gallery, block: block, scorer: newScorer(e.opt, e.queries, block),
		tracks: make([]track, len(block)), floors: make([]float32, len(block)),
	}
	if e.reranked != nil {
		r.rescore = e.reranked.rescore(block)
	}
	r.begin(e.classes)
	return r
}

// run compares each block of queries with the whole gallery. The result of query i goes to out[i-lo]. opt.blocks runs the
// blocks in parallel, and opt.Progress is told how many further queries are done.
func (e *evaluation) run(ctx context.Context, out []Result, lo int) error {
	return e.opt.blocks(ctx, len(e.order), e.opt.queryBlock, func(first, last int) {
		r := e.newRanker(first, last)
		r.sweep(ctx)
		for q, i := range r.block {
			out[int(i)-lo] = r.tracks[q].result()
		}
		e.opt.Progress(len(r.block))
	})
}

// runSymmetric is run for queries that are the whole gallery, where each similarity serves two queries. It first finds the
// matches of all queries, and sweepSymmetric then counts the other rows.
func (e *evaluation) runSymmetric(ctx context.Context, out []Result) error {
	tracks := make([]track, len(out))
	err := e.opt.blocks(ctx, len(e.order), e.opt.queryBlock, func(first, last int) {
		r := e.newRanker(first, last)
		for q, i := range r.block {
			tracks[i] = r.tracks[q]
		}
	})
	if err != nil {
		return err
	}
	if err := sweepSymmetric(ctx, e.queries, e.gallery, tracks, e.opt); err != nil {
		return err
	}
	for i := range tracks {
		out[i] = tracks[i].result()
	}
	return nil
}

// byLabel returns the indices of labels, sorted by label, then by index.
func byLabel[T cmp.Ordered](labels []T) []int32 {
	order := consecutive(0, len(labels))
	slices.SortStableFunc(order, func(a, b int32) int { return cmp.Compare(labels[a], labels[b]) })
	return order
}

// groups yields the labels in ascending order, each with its indices.
func groups[T cmp.Ordered](labels []T) iter.Seq2[T, []int32] {
	return func(yield func(T, []int32) bool) {
		for order := byLabel(labels); len(order) > 0; {
			label, n := labels[order[0]], 1
			for n < len(order) && labels[order[n]] == label {
				n++
			}
			if !yield(label, order[:n:n]) {
				return
			}
			order = order[n:]
		}
	}
}

// track follows the ranks of one query's matches, the gallery rows of its class, while the gallery streams by.
// The gallery is never sorted: only the matches are, and every other row is counted in the gap between two of them.
type track struct {
	matches        []ranks.Match // nearest first
	rowsInGap      []int32       // rowsInGap[i] counts the other rows between match i-1 and match i
	live           int           // number of matches that can still count: the first, and the matches within rank R
	rowsInLiveGaps int           // sum of rowsInGap[:live]
	full           bool          // all matches count, as mAP needs
}

// begin sorts the matches, which must be complete, and makes all of them live.
func (t *track) begin() {
	slices.SortFunc(t.matches, ranks.Compare)
	t.live = len(t.matches)
	t.rowsInGap = make([]int32, t.live)
}

// floor is the score of the last live match. A row with a lower score changes no rank that counts. Without matches, no row does.
func (t *track) floor() float32 {
	if t.live == 0 {
		return float32(math.Inf(1))
	}
	return t.matches[t.live-1].Score
}

// count records a gallery row that is not a match. Rows may come in any order.
func (t *track) count(index int32, score float32) {
	behind, end := 0, t.live // Bisection finds the first live match that ranks behind the row, or t.live if there is none.
	for behind < end {
		mid := (behind + end) / 2
		if t.matches[mid].Follows(index, score) {
			end = mid
		} else {
			behind = mid + 1
		}
	}
	if behind == t.live {
		return
	}
	t.rowsInGap[behind]++
	t.rowsInLiveGaps++
	// The last live match has the rank live+rowsInLiveGaps. Once that exceeds R, the match no longer counts. The first match always
	// stays, for FirstHit.
	for !t.full && t.live > 1 && t.live+t.rowsInLiveGaps > len(t.matches) {
		t.live--
		t.rowsInLiveGaps -= int(t.rowsInGap[t.live])
	}
}

// result computes the query's scores from the counts. ranks.Scores must have the same fields as Result.
func (t *track) result() Result {
	return Result(ranks.Measure(t.rowsInGap[:t.live], len(t.matches), t.full))
}

// ranker evaluates a block of queries sorted by label, on one goroutine. q is a query's position in the block, and block[q] its index
// among all queries. row is an index into the gallery.
type ranker struct {
	queries, gallery Rows
	block            []int32 // indices of the block's queries
	scorer           *scorer // computes the similarities of the block's queries with gallery rows, and has the options
	tracks           []track // a track for each query of the block
	// floors caches track.floor of each query, so that most rows cost a single comparison.
	floors  []float32
	rescore func(q, row int, similarity float32) float32 // returns the score after re-ranking; nil without re-ranking
}

// begin gives the tracks their matches; classes lists the gallery rows of each label.
func (r *ranker) begin(classes map[int32][]int32) {
	// The queries [first, last) have the same label, and so the same matches.
	for first := 0; first < len(r.block); {
		label := r.queries.Labels[r.block[first]]
		last := first
		for last < len(r.block) && r.queries.Labels[r.block[last]] == label {
			last++
		}
		r.findMatches(first, last, classes[label])
		first = last
	}
	for q := range r.tracks {
		r.tracks[q].full = r.scorer.opt.MAP
		r.tracks[q].begin()
		r.floors[q] = r.tracks[q].floor()
	}
}

// sweep scores every gallery row against all queries of the block, and counts it in their tracks. It ends early if ctx does.
func (r *ranker) sweep(ctx context.Context) {
	r.scorer.sweep(ctx, r.gallery.X, func(row int, scores []float32) {
		if r.rescore != nil {
			for q, similarity := range scores {
				scores[q] = r.rescore(q, row, similarity)
			}
		}
		r.countRow(0, row, scores)
	})
}

// countRow records the scores of a gallery row for some queries of the block: scores[q] is that of query first+q.
func (r *ranker) countRow(first, row int, scores []float32) {
	for q, floor := range r.floors[first:][:len(scores)] {
		if scores[q] >= floor {
			r.countForQuery(first+q, row, scores[q])
		}
	}
}

// findMatches scores the rows of a class for the queries [first, last) of the block, and adds them to their matches.
func (r *ranker) findMatches(first, last int, rows []int32) {
	for chunk := range slices.Chunk(rows, r.scorer.opt.galleryBlock) {
		// scores has scorer.width values for each row of the chunk, one for each query of the block. The next call overwrites them.
		scores := r.scorer.scoreRows(r.gallery, chunk)
		for j, row := range chunk {
			for q := first; q < last; q++ {
				if !Excluded(&r.queries, &r.gallery, r.block[q], row) {
					m := ranks.Match{Score: scores[j*r.scorer.width+q], Row: row}
					if r.rescore != nil {
						m.Score = r.rescore(q, int(row), m.Score)
					}
					r.tracks[q].matches = append(r.tracks[q].matches, m)
				}
			}
		}
	}
}

// countForQuery records a gallery row for query q of the block, unless the row is a match or is excluded for the query.
func (r *ranker) countForQuery(q, row int, score float32) {
	i := r.block[q]
	if r.queries.Labels[i] == r.gallery.Labels[row] || Excluded(&r.queries, &r.gallery, i, int32(row)) {
		return
	}
	r.tracks[q].count(int32(row), score)
	r.floors[q] = r.tracks[q].floor()
}

// Excluded reports whether a gallery row is left out for a query: both have the same ID or group, or different episodes. query and
// row must be valid indices into their sets.
func Excluded(queries, gallery *Rows, query, row int32) bool {
	return queries.IDs != nil && gallery.IDs != nil && queries.IDs[query] == gallery.IDs[row] ||
		queries.Groups != nil && gallery.Groups != nil && queries.Groups[query] == gallery.Groups[row] ||
		queries.Episodes != nil && gallery.Episodes != nil && queries.Episodes[query] != gallery.Episodes[row]
}
