package scoring

import (
	"maps"
	"slices"

	"github.com/metrixml/metrix/retrieval"
)

// DatasetScores are the scores of the queries of one dataset, in a pack of several.
type DatasetScores struct {
	Name    string            `json:"name"`
	Metrics retrieval.Metrics `json:"metrics"`
}

// ByDataset sums up the results of each dataset's queries, sorted by name. It is nil if the queries name no dataset.
func ByDataset(results []retrieval.Result, queries retrieval.Rows, datasetOf func(query int) string, recall []int) (all []DatasetScores) {
	places := map[string][]int32{}
	for q, result := range results {
		if name := datasetOf(q); name != "" && result.Valid {
			places[name] = append(places[name], int32(q))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(places)) {
		var own []retrieval.Result
		for _, q := range places[name] {
			own = append(own, results[q])
		}
		all = append(all, DatasetScores{name, summarize(own, queries.Select(places[name]), 0, recall)})
	}
	return all
}
