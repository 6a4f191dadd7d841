package headsearch

import (
	"context"
	"math"
	"slices"

	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/retrieval"
)

// The score of a head on a fold is a row of sumWidth sums, so that workers can exchange it. Its first half is for the queries of known
// classes, and its second half for those of new classes. These are the positions in each half.
const (
	sumQueries = iota // the number of queries
	sumHits           // the number of queries whose nearest neighbour is of their class
	sumAP             // the sum of their average precisions at R
	halfWidth

	sumWidth = 2 * halfWidth
)

// Embed returns the embeddings that a head gives the images of a fold, in the order of Plan.Split.
func (s *Search) Embed(ctx context.Context, h Head, f split.Fold) (retrieval.Rows, error) {
	return s.embedIn(ctx, h, s.Dim, f)
}

// embedIn is Embed for a head with dim outputs.
func (s *Search) embedIn(ctx context.Context, h Head, dim int, f split.Fold) (retrieval.Rows, error) {
	images, _ := f.Scored()
	rows := evaluate.RowsOf(s.Plan.Split(f), dim)
	x, err := h.Apply(ctx, s.featuresOfAll(images, h.Inputs(dim)), dim)
	metrix.Normalize(rows.X, x, dim)
	return rows, err
}

// embed is like Embed, but divides the embeddings into the fold's queries and its gallery.
func (s *Search) embed(ctx context.Context, h Head, f split.Fold) (queries, gallery retrieval.Rows, err error) {
	rows, err := s.Embed(ctx, h, f)
	queries, gallery = evaluate.Queries(s.Plan.Split(f), rows)
	return queries, gallery, err
}

// score writes the sumWidth sums of a head with dim outputs on a fold to dst.
func (s *Search) score(ctx context.Context, dst []float32, h Head, dim int, f split.Fold) error {
	rows, err := s.embedIn(ctx, h, dim, f)
	if err != nil {
		return err
	}
	queries, gallery := evaluate.Queries(s.Plan.Split(f), rows)
	return scoreRows(ctx, dst, queries, gallery, f.Known)
}

// scoreRows writes the sumWidth sums of some queries to dst. known is the number of leading queries that are of known classes.
func scoreRows(ctx context.Context, dst []float32, queries, gallery retrieval.Rows, known int) error {
	results, err := retrieval.Evaluate(ctx, queries, gallery, 0, queries.Len(), threadsOf(ctx))
	for q, r := range results {
		sums := dst
		if q >= known {
			sums = dst[halfWidth:] // the half for new classes
		}
		// A query counts only if it is valid: the gallery has a match for it. FirstHit is the rank of its first match, from 1, or else 0.
		if r.Valid {
			sums[sumQueries]++
			sums[sumAP] += r.AP
		}
		if r.FirstHit == 1 {
			sums[sumHits]++
		}
	}
	return err
}

// tally gives candidates their mean scores over all folds. sums has the sums of all candidates, fold after fold.
func tally(all []scoring.Candidate, sums []float32) {
	for k := range all {
		for half, t := range []*scoring.Tally{&all[k].Known, &all[k].New} {
			for foldSums := range slices.Chunk(sums, len(all)*sumWidth) {
				own := foldSums[k*sumWidth+half*halfWidth:]
				t.Queries += int(own[sumQueries])
				t.RecallAt1 += float64(own[sumHits])
				t.MAPAtR += float64(own[sumAP])
			}
			// The sums become means.
			t.RecallAt1 /= float64(max(t.Queries, 1))
			t.MAPAtR /= float64(max(t.Queries, 1))
		}
	}
}

// best returns the index of the candidate with the highest merit. A tie goes to the first, which is the simplest. The merit is the sum
// of Recall@1 and MAP@R, less a standard error for a trained head. A candidate that is clearly worse than base, the pretrained model,
// ranks below all that are not.
func (s *Search) best(all []scoring.Candidate, base scoring.Candidate) (at int) {
	merit := func(c scoring.Candidate) float64 {
		isTrained := c.Steps > 0
		// Merit subtracts Jobs.Margin, the largest possible standard error, if its first argument is true.
		if c.InnerBlocks && isTrained {
			const withMargin = false
			return c.Merit(withMargin, base.Jobs) - recallError(c.Jobs)
		}
		return c.Merit(isTrained, base.Jobs)
	}
	for i, c := range all {
		if merit(c) > merit(all[at]) {
			at = i
		}
	}
	return at
}

// recallError is the standard error of a Recall@1, plus one query. It takes the place of Jobs.Margin with inner blocks, whose whitening
// often validates so close to 100 % that no trained head could lead by that margin.
func recallError(j scoring.Jobs) float64 {
	queries := float64(max(j.Known.Queries+j.New.Queries, 1))
	// This is the recall over both kinds of query. The outer conversions round each product, so that no processor fuses it with the sum.
	recall := (float64(j.Known.RecallAt1*float64(j.Known.Queries)) + float64(j.New.RecallAt1*float64(j.New.Queries))) / queries
	return math.Sqrt(max(0, recall*(1-recall))/queries) + 1/queries
}

// choose is best among the candidates that the run can deliver: with OnlyInner, those with inner blocks. It returns an index in all.
func (s *Search) choose(all []scoring.Candidate, base scoring.Candidate) int {
	var indices []int
	var allowed []scoring.Candidate
	for i, c := range all {
		if c.InnerBlocks || !s.OnlyInner {
			indices = append(indices, i)
			allowed = append(allowed, c)
		}
	}
	return indices[s.best(allowed, base)]
}
