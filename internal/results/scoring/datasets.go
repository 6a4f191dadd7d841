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

// ByDataset summarises the results of each dataset's queries, sorted by name. It returns nil if the queries name no dataset.
func ByDataset(results []retrieval.Result, queries retrieval.Rows, datasetOf func(query int) string, recall []int) (all []DatasetScores) {
	indices := map[string][]int32{}
	for q, result := range results {
		if name := datasetOf(q); name != "" && result.Valid {
			indices[name] = append(indices[name], int32(q))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(indices)) {
		var own []retrieval.Result
		for _, q := range indices[name] {
			own = append(own, results[q])
		}
		all = append(all, DatasetScores{name, summarize(own, queries.Select(indices[name]), 0, recall)})
	}
	return all
}
