package semi

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/testenv"
)

func TestTheLabelledPartDependsOnEachOfItsKeys(t *testing.T) {
	labelled := func(seed, classes, size int, fraction float64) [][]int {
		all := make([][]int, classes)
		for image := range classes * size {
			all[image/size] = append(all[image/size], image)
		}
		s, err := SplitLabels(uint64(seed), fraction, 2, all)
		require.NoError(t, err)
		return s.Classes
	}
	t.Run("classes", func(t *testing.T) {
		testenv.DependsOnEachKey(t, "seed", func(k map[string]int) any { return labelled(k["seed"], 40, 2, 0.5) })
	})
	t.Run("images of a class", func(t *testing.T) {
		testenv.DependsOnEachKey(t, "seed class", func(k map[string]int) any {
			var places []int
			for _, image := range labelled(k["seed"], 3, 40, 0.5)[k["class"]] {
				places = append(places, image%40)
			}
			return places
		})
	})
}
