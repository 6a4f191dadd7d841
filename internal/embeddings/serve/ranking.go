package serve

import (
	"math"
	"slices"
	"sort"

	"github.com/metrixml/metrix/retrieval"
)

// ranking keeps the k best of the rows that it is offered. In a tie, the row that was offered first ranks higher.
type ranking struct {
	k     int
	floor float32              // score that a row must beat
	near  []retrieval.Neighbor // the best rows so far, the best first

	// groups is the column to group by, or nil. Only the best row with each value is kept. Rows without a value are not grouped.
	groups *column
	best   map[int32]float32 // the scores in near, by group
}

func newRanking(k int, groups *column) ranking {
	r := ranking{k: k, floor: float32(math.Inf(-1)), groups: groups}
	if k == 0 {
		r.floor = float32(math.Inf(1))
	}
	if groups != nil {
		r.best = map[int32]float32{}
	}
	return r
}

// offer adds a row if it is among the k best so far.
func (r *ranking) offer(n retrieval.Neighbor) {
	if !(n.Score > r.floor) { // This also rejects NaN.
		return
	}
	if r.groups != nil {
		if bestOfGroup := r.replaceInGroup(n); !bestOfGroup {
			return
		}
	}
	at := sort.Search(len(r.near), func(i int) bool { return n.Score > r.near[i].Score })
	r.near = slices.Insert(r.near, at, n)
	if len(r.near) > r.k && r.groups != nil { // The last row drops out, and its group with it.
		delete(r.best, r.groups.codes[r.near[r.k].Index])
	}
	if len(r.near) >= r.k {
		r.near = r.near[:r.k]
		r.floor = r.near[r.k-1].Score
	}
}

// replaceInGroup reports whether a row is the best of its group so far, and then removes the group's previous row.
func (r *ranking) replaceInGroup(n retrieval.Neighbor) bool {
	group := r.groups.codes[n.Index]
	if group == r.groups.blank {
		return true
	}
	best, listed := r.best[group]
	if listed && n.Score <= best {
		return false
	}
	if listed {
		r.near = slices.DeleteFunc(r.near, func(old retrieval.Neighbor) bool { return r.groups.codes[old.Index] == group })
	}
	r.best[group] = n.Score
	return true
}

// merge offers r the rows of another ranking, which covers later rows of the index.
func (r *ranking) merge(later *ranking) {
	for _, n := range later.near {
		r.offer(n)
	}
}
