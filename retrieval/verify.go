package retrieval

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
)

// bins is the number of bins of the histograms of pair similarities, which divide [-1, 1] evenly.
const bins = 1 << 14

// Verification has the similarities from which the true and false accept rates (TAR, FAR) of a threshold follow, for two tasks:
//
//   - Pairs (1:1 verification): a pair of a query and a gallery row is accepted if its similarity is at least the threshold. TAR is
//     the accepted share of the same-class pairs, and FAR the accepted share of the other pairs.
//   - Searches (1:N open-set identification): a query gets the class of its nearest row if their similarity is at least the
//     threshold. TAR is the share of queries that get their own class. FAR is the share that would get some class if their own
//     were not in the gallery.
//
// A match of a query is a gallery row of its class. PairsAt serves the first task, and Searches and SearchesAt the second.
type Verification struct {
	// Genuine has, for each query with a match, the similarity of its nearest row, or -Inf if that row is of another class. Impostor
	// has, for each query, the similarity of its nearest row of another class, or -Inf if there is none. Genuine skips the queries
	// without a match, so the two are not indexed alike.
	Genuine, Impostor []float32

	same, other []int64 // histograms of the same-class pairs and of the other pairs
}

// OperatingPoint is a threshold with its true and false accept rates, in [0, 1].
type OperatingPoint struct {
	Threshold float64 `json:"threshold"`
	TAR       float64 `json:"tar"`
	FAR       float64 `json:"far"`
}

// binOf returns the histogram bin of a similarity.
func binOf(similarity float32) int { return min(max(int((similarity+1)*(bins/2)), 0), bins-1) }

// Verify compares all queries with the gallery. As in Evaluate, a row is left out for a query if both have the same ID or group,
// or different episodes (Excluded).
func Verify(ctx context.Context, queries, gallery Rows, opt Options) (*Verification, error) {
	if err := checkLabelled(queries, gallery, 0, queries.Len()); err != nil { // The range of queries is all of them.
		return nil, err
	}
	n, noScore := queries.Len(), float32(math.Inf(-1))
	opt = opt.fill(n) // fill sets the defaults, such as the size of a block.
	v := &Verification{same: make([]int64, bins), other: make([]int64, bins), Impostor: slices.Repeat([]float32{noScore}, n)}
	// nearestMatch has, for each query, the similarity of its nearest row of the same class.
	nearestMatch := slices.Clone(v.Impostor)
	var histogramLock sync.Mutex
	// Blocks of queries run in parallel. Each writes only its own queries' elements, and counts in histograms of its own, which it
	// adds to v's at its end.
	err := opt.blocks(ctx, n, opt.queryBlock, func(lo, hi int) {
		same, other := make([]int64, bins), make([]int64, bins)
		// sweep calls the function for each gallery row, with its similarities to the queries [lo, hi).
		newScorer(opt, queries, consecutive(lo, hi)).sweep(ctx, gallery.X, func(row int, scores []float32) {
			for k, s := range scores {
				q, bin := lo+k, binOf(s)
				if Excluded(&queries, &gallery, int32(q), int32(row)) {
					continue
				}
				if queries.Labels[q] == gallery.Labels[row] {
					nearestMatch[q] = max(nearestMatch[q], s)
					same[bin]++
				} else {
					v.Impostor[q] = max(v.Impostor[q], s)
					other[bin]++
				}
			}
		})
		opt.Progress(hi - lo)
		histogramLock.Lock()
		defer histogramLock.Unlock()
		for bin := range bins {
			v.same[bin] += same[bin]
			v.other[bin] += other[bin]
		}
	})
	if err != nil {
		return nil, fmt.Errorf("retrieval: verify %d queries: %w", n, err)
	}
	// A query whose match is not nearer than every impostor is wrong at any threshold. A query without a match is left out.
	for q, s := range nearestMatch {
		if s > v.Impostor[q] {
			v.Genuine = append(v.Genuine, s)
		} else if s != noScore {
			v.Genuine = append(v.Genuine, noScore)
		}
	}
	return v, nil
}

// PairsAt returns the lowest threshold, in steps of one bin, 1/8192, at which the FAR of pairs is at most maxFAR.
func (v *Verification) PairsAt(maxFAR float64) OperatingPoint {
	var samePairs, otherPairs float64
	for bin := range v.same {
		samePairs += float64(v.same[bin])
		otherPairs += float64(v.other[bin])
	}
	// The threshold goes down bin by bin, as long as few enough pairs of other classes are accepted.
	var trueAccepts, falseAccepts float64
	bin := len(v.same)
	for bin > 0 && falseAccepts+float64(v.other[bin-1]) <= maxFAR*otherPairs {
		bin--
		trueAccepts += float64(v.same[bin])
		falseAccepts += float64(v.other[bin])
	}
	// The threshold is the lower edge of the last accepted bin. Without pairs of a kind, its rate is 0.
	return OperatingPoint{Threshold: float64(bin)/(bins/2) - 1, TAR: trueAccepts / max(samePairs, 1), FAR: falseAccepts / max(otherPairs, 1)}
}

// Searches returns the rates of searches with a threshold.
func (v *Verification) Searches(threshold float64) OperatingPoint {
	acceptedShare := func(scores []float32) float64 {
		accepted := 0
		for _, s := range scores {
			if float64(s) >= threshold {
				accepted++
			}
		}
		return float64(accepted) / float64(max(len(scores), 1))
	}
	return OperatingPoint{Threshold: threshold, TAR: acceptedShare(v.Genuine), FAR: acceptedShare(v.Impostor)}
}

// SearchesAt returns the lowest threshold at which the FAR of searches is at most maxFAR.
func (v *Verification) SearchesAt(maxFAR float64) OperatingPoint {
	sorted := descending(v.Impostor)
	allowed := int(maxFAR * float64(len(v.Impostor))) // the number of impostors that may be accepted
	if allowed >= len(sorted) {
		return v.Searches(-1) // All impostors may be accepted, and -1 is the lowest similarity.
	}
	// The threshold lies just above the highest impostor that must be rejected. The 2 only tells Nextafter32 to go upwards.
	return v.Searches(max(-1, float64(math.Nextafter32(sorted[allowed], 2))))
}

// descending returns a sorted copy of x, the largest first.
func descending(x []float32) []float32 {
	return slices.SortedFunc(slices.Values(x), func(a, b float32) int { return cmp.Compare(b, a) })
}
