package semi

import (
	"cmp"
	"slices"
)

// triplet says that row anchor should be nearer to positive than to negative.
type triplet struct{ anchor, positive, negative int32 }

// mine returns the triplets of all rows, ordered by anchor. The k neighbours of an anchor are sorted
// by their affinity to it, highest first, ties nearer first; the first half are positives, the last
// half negatives, and the i-th of each make a triplet:
//
//	neighbours by affinity   n1 n2 n3 n4      (k = 4; of an odd k the middle one is left out)
//	triplets                 (a, n1, n3) (a, n2, n4)
//
// A triplet is left out if its two affinities are equal, as where no label has reached. It is also left out if labels
// contradict it: its positive is known to be of another class, or its negative of the anchor's class. With
// signed, a triplet is kept only if its positive has an affinity above 0 and its negative an affinity below 0.
func (a *affinities) mine(neighbors [][]int32, signed bool) (out []triplet) {
	affinity := make([]float64, len(a.labels)) // affinity of the anchor to each neighbour
	for anchor, near := range neighbors {
		near = slices.Clone(near)
		for _, j := range near {
			affinity[j] = a.between(anchor, int(j))
		}
		slices.SortStableFunc(near, func(i, j int32) int { return cmp.Compare(affinity[j], affinity[i]) })
		half := len(near) / 2
		for i, negative := range near[len(near)-half:] {
			t := triplet{int32(anchor), near[i], negative}
			p, n := affinity[t.positive], affinity[t.negative]
			if p > n && !a.contradicts(t) && (!signed || p > 0 && n < 0) {
				out = append(out, t)
			}
		}
	}
	return out
}

// contradicts reports whether the known labels contradict the triplet t.
func (a *affinities) contradicts(t triplet) bool {
	anchor, positive, negative := a.labels[t.anchor], a.labels[t.positive], a.labels[t.negative]
	return anchor >= 0 && (positive >= 0 && positive != anchor || negative == anchor)
}
