package dryrun

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/recipe"
)

func TestAdviceOnSingleImagesNamesTheirCause(t *testing.T) {
	half := func(name string, sizes []int) *dataset.Split {
		s := &dataset.Split{}
		for class := range 100 {
			s.Classes = append(s.Classes, fmt.Sprint(name, class))
			for i := range sizes[class%len(sizes)] {
				s.Images = append(s.Images, dataset.Image{Path: fmt.Sprint(name, class, "/", i), Class: class})
			}
		}
		return s
	}
	advice := func(protocol string, sizes ...int) string {
		r, err := recipe.Parse("r", []byte("model: {arch: conv4}"), []string{"data.protocol=" + protocol})
		require.NoError(t, err)
		plan, err := split.New(&dataset.Set{Train: half("a", sizes), Test: half("b", sizes), Halved: true}, r)
		require.NoError(t, err)
		set, err := plan.Divide()
		require.NoError(t, err)
		data, train := Describe("", set, plan, r)
		d, err := Of(r, nil, data, train)
		require.NoError(t, err)
		return strings.Join(d.AboutClassSizes(r, train), "\n")
	}
	require.Contains(t, advice("both", 2, 3), "--protocol new")
	require.Empty(t, advice("new", 2, 3))
	require.Contains(t, advice("both", 1, 8), "leave them out")
}
