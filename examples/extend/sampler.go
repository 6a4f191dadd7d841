package main

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/metrixml/metrix/run"
	"github.com/metrixml/metrix/sampler"
)

// byDataset draws each class of a batch from a dataset of a combined pack, with the given odds. Other datasets have the weight 1.
func byDataset(weights map[string]int) sampler.Rule {
	return sampler.Rule{Name: "by_dataset", Build: func(classes []sampler.Class) (sampler.Chooser, error) {
		members := map[string][]int{}
		for i, class := range classes {
			name, _, _ := strings.Cut(class.Name, "/")
			members[name] = append(members[name], i)
		}
		var urn [][]int // each dataset as often as its weight
		for _, name := range slices.Sorted(maps.Keys(members)) {
			for range max(weights[name], 1) {
				urn = append(urn, members[name])
			}
		}
		return func(seed uint64, step run.Step, n int) (chosen []int) {
			random := rand.New(rand.NewPCG(seed, uint64(step)))
			for try := 0; len(chosen) < n && try < 1000*n; try++ {
				from := urn[random.IntN(len(urn))]
				class := from[random.IntN(len(from))]
				if !slices.Contains(chosen, class) {
					chosen = append(chosen, class)
				}
			}
			return chosen
		}, nil
	}}
}
