package split

import (
	"testing"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/recipe"
)

func TestHeldOutImagesDependOnEachOfTheirKeys(t *testing.T) {
	const classes, size = 32, 32
	heldOut := func(k map[string]int, protocol string) []int {
		p := &Plan{Pool: &dataset.Split{Classes: make([]string, classes)}, recipe: &recipe.Recipe{Seed: uint64(k["seed"])}}
		var images []int
		for i := range classes * size {
			p.Pool.Images = append(p.Pool.Images, dataset.Image{Class: i / size})
			p.Groups = append(p.Groups, int32(i))
			images = append(images, i)
		}
		return p.deal(images, protocol, oneOf(2), uint64(k["level"]))[0]
	}
	t.Run("new classes", func(t *testing.T) {
		testenv.DependsOnEachKey(t, "seed level", func(k map[string]int) any { return heldOut(k, recipe.ProtocolNew) })
	})
	t.Run("images of a known class", func(t *testing.T) {
		testenv.DependsOnEachKey(t, "seed level class", func(k map[string]int) any {
			var places []int
			for _, image := range heldOut(k, recipe.ProtocolKnown) {
				if image/size == k["class"] {
					places = append(places, image%size)
				}
			}
			return places
		})
	})
}

func TestTheSampleOfHeldOutImagesDependsOnTheSeed(t *testing.T) {
	testenv.DependsOnEachKey(t, "seed", func(k map[string]int) any {
		const images = 20
		p := &Plan{Pool: &dataset.Split{Images: make([]dataset.Image, images)}, recipe: &recipe.Recipe{Seed: uint64(k["seed"])}}
		f := Fold{Known: images}
		for i := range images {
			p.Groups = append(p.Groups, int32(i))
			f.Queries = append(f.Queries, i)
		}
		known, _ := p.units(f)
		return known
	})
}
