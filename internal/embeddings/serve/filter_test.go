package serve

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/retrieval"
)

// catalogue has random vectors whose values are multiples of 1 / levels, so that few levels give equal scores.
func catalogue(rows, dim, classes, levels int) *vectors.Set {
	set := &vectors.Set{Dim: dim, X: make([]float32, rows*dim)}
	set.Columns = map[string][]string{"percent": make([]string, rows), "stock": make([]string, rows), "a=b": make([]string, rows)}
	set.Paths, set.Labels, set.Splits = make([]string, rows), make([]string, rows), make([]string, rows)
	r := random.Of(1, random.Test)
	below := func(n int) int { return int(r.Float64() * float64(n)) }
	for i := range set.X {
		set.X[i] = float32(below(levels)-levels/2) / float32(levels)
	}
	for row := range rows {
		set.Paths[row] = fmt.Sprint(row)
		if below(10) > 0 {
			set.Labels[row] = fmt.Sprint("c", below(classes))
		}
		set.Columns["percent"][row] = fmt.Sprintf("%02d", below(100))
		set.Columns["stock"][row] = []string{"yes", "yes", "no", ""}[below(4)]
		set.Columns["a=b"][row] = []string{"x=y", "z"}[below(2)]
	}
	return set
}

// percents are filters that so many rows in a hundred pass.
func percents(n int) (filters []string) {
	for i := range n {
		filters = append(filters, fmt.Sprintf("percent=%02d", i))
	}
	return filters
}

// plainHits is the reference: it ranks all rows, and then drops those that a query does not want.
func plainHits(t *testing.T, set *vectors.Set, vector []float32, q Query) (hits []retrieval.Neighbor) {
	near, err := retrieval.Search(t.Context(), retrieval.Rows{X: vector, Dim: set.Dim}, retrieval.Rows{X: set.X, Dim: set.Dim}, 0, 1, set.Len(), retrieval.Options{Threads: 1})
	require.NoError(t, err)
	seen := map[string]bool{}
	for _, n := range near[0] {
		passes := len(q.Classes) == 0 || slices.Contains(q.Classes, set.Labels[n.Index])
		for name, values := range set.Columns {
			named := slices.ContainsFunc(q.Filters, func(f string) bool { return strings.HasPrefix(f, name+"=") })
			passes = passes && (!named || slices.Contains(q.Filters, name+"="+values[n.Index]))
		}
		group := ""
		if q.GroupBy == "class" {
			group = set.Labels[n.Index]
		} else if q.GroupBy != "" {
			group = set.Columns[q.GroupBy][n.Index]
		}
		if passes && len(hits) < q.Top && (group == "" || !seen[group]) {
			hits = append(hits, n)
			seen[group] = true
		}
	}
	return hits
}

func TestFiltersAndGroupsAreThoseOfAPlainSearch(t *testing.T) {
	set := catalogue(3*leastRowsPerThread, 4, 40, 5)
	index := NewIndex(set, evaluate.Nearest)
	var all []search
	var want [][]retrieval.Neighbor
	for _, q := range []Query{
		{}, {Classes: []string{"c3", "c1", "c3"}}, {Filters: percents(3)}, {Filters: percents(90)}, {Filters: []string{"stock="}}, {Filters: []string{"percent=7"}},
		{Classes: []string{"c1", "c2"}, Filters: []string{"stock=yes", "a=b=x=y"}}, {Filters: append(percents(50), "stock=no", "stock=yes")},
	} {
		for i, group := range []string{"", "class", "stock", "percent"} {
			q.GroupBy, q.Top = group, []int{10, 60, 1, 7}[(i+len(q.Filters))%4]
			p, err := index.plan(q)
			require.NoError(t, err)
			vector := set.X[len(all)*set.Dim:][:set.Dim]
			all = append(all, search{index, vector, p})
			want = append(want, plainHits(t, set, vector, q))
		}
	}
	for _, threads := range []int{1, 3} {
		together, err := index.answer(t.Context(), all, threads)
		require.NoError(t, err)
		for i := range all {
			alone, err := index.answer(t.Context(), all[i:i+1], threads)
			require.NoError(t, err)
			require.Equal(t, index.hits(want[i]), alone[0].Hits, "search %d, %d threads", i, threads)
			require.Equal(t, alone[0], together[i], "search %d, %d threads", i, threads)
		}
	}
}

func TestAFilteredPredictionIsThatOfASmallerIndex(t *testing.T) {
	set := catalogue(500, 8, 5, 1000)
	small := &vectors.Set{Dim: set.Dim}
	for row, stock := range set.Columns["stock"] {
		if stock == "no" {
			small.X = append(small.X, set.X[row*set.Dim:][:set.Dim]...)
			small.Labels = append(small.Labels, set.Labels[row])
		}
	}
	small.Paths, small.Splits = small.Labels, small.Labels
	for _, rule := range []string{evaluate.Nearest, evaluate.Blend, evaluate.LocalMean} {
		queries := set.X[:20*set.Dim]
		want, err := NewIndex(small, rule).Search(t.Context(), queries, 1, 1)
		require.NoError(t, err)
		got, err := NewIndex(set, rule).Find(t.Context(), queries, Query{Top: 2, Filters: []string{"stock=no"}, GroupBy: "class"}, 1)
		require.NoError(t, err)
		for q := range want {
			require.Equal(t, want[q].Prediction.Nearest, got[q].Prediction.Nearest, rule)
			require.InDelta(t, want[q].Prediction.Similarity, got[q].Prediction.Similarity, 1e-5, rule)
		}
	}
}

func TestFiltersCompareNormalForms(t *testing.T) {
	const typed, fromAMac = "K\u00e4se", "Ka\u0308se"
	set := catalogue(4, 4, 1, 4)
	set.Labels = []string{fromAMac, typed, "milk", "milk"}
	set.Columns["brand"] = []string{"x", "x", fromAMac, `["y","` + fromAMac + `"]`}
	x := NewIndex(set, "nearest")
	for _, name := range []string{typed, fromAMac} {
		for _, q := range []Query{{Classes: []string{name}}, {Filters: []string{"label=" + name}}, {Filters: []string{"brand=" + name}}} {
			q.Top = 4
			found, err := x.Find(t.Context(), set.X[:4], q, 1)
			require.NoError(t, err)
			require.Len(t, found[0].Hits, 2, q)
		}
	}
	require.Equal(t, []string{typed, "milk"}, x.names)
}

func TestWhatTheIndexLacksIsNamed(t *testing.T) {
	index := NewIndex(catalogue(100, 2, 3, 5), evaluate.Nearest)
	for want, q := range map[string]Query{
		`no class "c9"; its 3 classes include c1, c2`:                  {Classes: []string{"c1", "c9"}},
		`no column "colour"; it has class, path, split, a=b, percent,`: {Filters: []string{"colour=red"}},
		`no column "colour"`:       {GroupBy: "colour"},
		"write it as COLUMN=VALUE": {Filters: []string{"stock"}},
	} {
		_, err := index.plan(q)
		require.ErrorContains(t, err, want)
	}
}

func TestPathAndBoxIdentifyARow(t *testing.T) {
	set := catalogue(4, 2, 3, 5)
	set.Paths = []string{"shelf", "shelf", "one", "whole"}
	set.Boxes = []vectors.Box{{0, 0, 5, 5}, {5, 0, 9, 5}, {1, 1, 2, 2}, {}}
	index := NewIndex(set, evaluate.Nearest)
	for want, q := range map[int]question{1: {path: "shelf", box: &Box{5, 0, 9, 5}}, 2: {path: "one"}, 3: {path: "whole"}, 0: {path: "shelf"}} {
		row, err := index.rowOfImage("0", &q)
		require.NoError(t, err)
		require.Equal(t, want, row)
	}
	_, err := index.rowOf("shelf", nil)
	require.ErrorContains(t, err, "name one, such as box=0,0,5,5")
	_, err = index.rowOf("whole", &Box{1, 1, 2, 2})
	require.ErrorContains(t, err, "has no box 1,1,2,2")
}

// BenchmarkFilters times one query in a million rows on one thread, with filters that leave few or most rows. Each takes turns with the
// query without a filter, and "ratio" compares their processor times.
func BenchmarkFilters(b *testing.B) {
	const dim = 384
	set := catalogue(1_000_000, dim, 50_000, 1000)
	index := NewIndex(set, evaluate.LocalMean)
	processorTime := func(q Query) float64 {
		var before, after syscall.Rusage
		q.Top = DefaultTop
		require.NoError(b, syscall.Getrusage(syscall.RUSAGE_SELF, &before))
		_, err := index.Find(b.Context(), set.X[:dim], q, 1)
		require.NoError(b, errors.Join(err, syscall.Getrusage(syscall.RUSAGE_SELF, &after)))
		return float64(after.Utime.Nano()+after.Stime.Nano()-before.Utime.Nano()-before.Stime.Nano()) / 1e6
	}
	for _, c := range []struct {
		name string
		Query
	}{
		{"classes", Query{Classes: []string{"c1", "c2", "c3"}}}, {"1%", Query{Filters: percents(1)}},
		{"24%", Query{Filters: percents(24)}}, {"26%", Query{Filters: percents(26)}}, {"99%", Query{Filters: percents(99)}},
		{"two columns", Query{Filters: append(percents(50), "stock=yes")}}, {"one per class", Query{GroupBy: "class"}},
	} {
		processorTime(c.Query) // prepares the columns
		b.Run(c.name, func(b *testing.B) {
			var all, filtered float64
			for b.Loop() {
				all += processorTime(Query{})
				filtered += processorTime(c.Query)
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(all/float64(b.N), "unfiltered-ms")
			b.ReportMetric(filtered/all, "ratio")
		})
	}
}
