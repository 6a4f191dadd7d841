package split

import (
	"fmt"
	"image"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/recipe"
)

// split has the classes from first on, with so many images each.
func split(name string, first int, images ...int) *dataset.Split {
	s := &dataset.Split{}
	for c, n := range images {
		s.Classes = append(s.Classes, fmt.Sprintf("c%02d", first+c))
		for i := range n {
			s.Images = append(s.Images, dataset.Image{Path: fmt.Sprint(name, c, "/", i), Class: c})
		}
	}
	return s
}

func asking(protocol string, seed uint64) *recipe.Recipe {
	r := recipe.Default()
	r.Data.Protocol, r.Seed = protocol, seed
	return r
}

func unsplit(images ...int) *dataset.Set {
	half := len(images) / 2
	return &dataset.Set{Train: split("a", 0, images[:half]...), Test: split("b", half, images[half:]...), Halved: true}
}

func (p *Plan) classes(images []int) []string { return p.Pool.Select(images).Classes }

// For sets of any shape, nothing that is scored is trained on, and nothing that is tested chooses.
func TestHeldOutImagesDoNotLeak(t *testing.T) {
	testenv.Long(t)
	for seed := range uint64(200) {
		d := random.Of(seed, random.Test)
		images := []int{2, 3}
		for range d.IntN(30) {
			images = append(images, 1+d.IntN(9))
		}
		asked := []string{recipe.ProtocolAuto, recipe.ProtocolKnown, recipe.ProtocolNew}[seed%3]
		p, err := New(unsplit(images...), asking(asked, seed))
		if err != nil {
			require.ErrorContains(t, err, "too few to hold out new ones")
			require.Equal(t, recipe.ProtocolNew, asked)
			continue
		}
		require.Len(t, p.Final, len(p.Pool.Images), "the delivered model has all")
		require.NotEmpty(t, p.Test.Queries)
		folds := slices.Concat(p.Validation, p.OpenSet())
		for _, f := range folds {
			require.Subset(t, p.Test.Train, slices.Concat(f.Train, f.Queries, f.Gallery))
		}
		for _, f := range append(folds, p.Test) {
			trained, gallery := p.classes(f.Train), p.Pool.Select(f.Gallery)
			require.GreaterOrEqual(t, len(trained), 2)
			for k, q := range f.Queries {
				class := p.Pool.Classes[p.Pool.Images[q].Class]
				require.NotContains(t, f.Train, q)
				require.Equal(t, k < f.Known, slices.Contains(trained, class))
				others := len(gallery.ByClass()[slices.Index(gallery.Classes, class)])
				require.True(t, others > 1 || !slices.Contains(f.Gallery, q), "each query has a match")
			}
		}
	}
}

func TestAFifthIsHeldOutByTheSeed(t *testing.T) {
	set := unsplit(slices.Repeat([]int{10}, 20)...)
	for asked, want := range map[string][3]int{recipe.ProtocolKnown: {40, 0, 160}, recipe.ProtocolNew: {0, 40, 40}, recipe.ProtocolBoth: {32, 40, 168}} {
		p, err := New(set, asking(asked, 1))
		require.NoError(t, err)
		require.Equal(t, want, [3]int{p.Test.Known, len(p.Test.Queries) - p.Test.Known, len(p.Test.Gallery)}, asked)
		require.Equal(t, asked, p.Protocol)
		require.Len(t, p.Validation, 4)
		same, _ := New(set, asking(asked, 1))
		other, _ := New(set, asking(asked, 2))
		require.Equal(t, p.Test, same.Test)
		require.NotEqual(t, p.Test, other.Test)
	}
}

func TestGivenSplitsDecideTheJob(t *testing.T) {
	train := split("train", 0, 4, 4, 4, 4)
	for first, want := range map[int]string{0: recipe.ProtocolKnown, 2: recipe.ProtocolBoth, 4: recipe.ProtocolNew} {
		p, err := New(&dataset.Set{Train: train, Test: split("test", first, 2, 2, 2, 2)}, asking(recipe.ProtocolAuto, 1))
		require.NoError(t, err)
		require.Equal(t, want, p.Protocol)
		require.True(t, p.Given)
		require.Equal(t, span(0, 16), p.Final, "the test split is never trained on")
		require.Equal(t, span(16, 24), p.Test.Queries)
		require.Equal(t, map[int][]int{0: span(0, 16), 2: append(span(0, 16), span(20, 24)...), 4: span(16, 24)}[first], p.Test.Gallery)
	}
	known := &dataset.Set{Train: train, Test: split("test", 0, 2, 2, 2, 2)}
	p, err := New(known, asking(recipe.ProtocolHalves, 1))
	require.NoError(t, err)
	require.Equal(t, Fold{Train: span(0, 8), Queries: span(20, 24), Gallery: span(8, 16), isGiven: true}, p.Test)

	known.Layout = dataset.LayoutSOP
	_, err = New(known, asking(recipe.ProtocolAuto, 1))
	require.ErrorContains(t, err, "has classes in both splits (4, such as c00)")
}

func TestHalvesOnlyWhereAskedFor(t *testing.T) {
	p, err := New(unsplit(3, 3, 3, 3), asking(recipe.ProtocolHalves, 1))
	require.NoError(t, err)
	require.Equal(t, []string{"c00", "c01"}, p.classes(p.Final))
	require.Equal(t, []string{"c02", "c03"}, p.classes(p.Test.Queries))
}

func TestTooFewImagesIsSaidOnlyWhenItIsTrue(t *testing.T) {
	_, err := New(unsplit(1, 1, 1, 1), asking(recipe.ProtocolAuto, 1))
	require.ErrorContains(t, err, "too few images to learn from: each of its 4 classes")
	p, err := New(unsplit(50, 50), asking(recipe.ProtocolAuto, 1))
	require.NoError(t, err)
	require.Equal(t, recipe.ProtocolKnown, p.Protocol, "cats and dogs have no class to spare")
}

// Whatever relates images, and also if a group has several classes, no query has a training image of its class and group.
func TestRelatedImagesStayOnOneSide(t *testing.T) {
	for name, relate := range map[string]func(im *dataset.Image, shot int, sum *uint64){
		"column":         func(im *dataset.Image, shot int, _ *uint64) { im.Group = shot },
		"shared videos":  func(im *dataset.Image, shot int, _ *uint64) { im.Group = 1 + shot%17 },
		"roboflow":       func(im *dataset.Image, shot int, _ *uint64) { im.Path = fmt.Sprintf("%d_jpg.rf.%x.jpg", shot, im.Path) },
		"equal contents": func(_ *dataset.Image, shot int, sum *uint64) { *sum = uint64(shot) },
		"boxes": func(im *dataset.Image, shot int, _ *uint64) {
			im.Path, im.Box = fmt.Sprint(shot), image.Rect(0, 0, 2, 2)
		},
	} {
		for seed := range uint64(12) {
			set, sums := unsplit(slices.Repeat([]int{18}, 10)...), make([]uint64, 180)
			for i := range 180 {
				relate(&[]*dataset.Split{set.Train, set.Test}[i/90].Images[i%90], 1+i/3, &sums[i])
			}
			p, err := New(set, asking([]string{recipe.ProtocolAuto, recipe.ProtocolKnown, recipe.ProtocolNew}[seed%3], seed))
			require.NoError(t, err)
			p = p.WithSums(sums)
			require.Len(t, p.Grouped, 1, name)
			for _, f := range slices.Concat(p.Validation, p.OpenSet(), []Fold{p.Test}) {
				require.NotEmpty(t, f.Queries)
				for _, q := range f.Queries {
					require.False(t, slices.ContainsFunc(f.Train, func(i int) bool { return i/3 == q/3 }), name)
				}
			}
			again, err := p.WithRoles(p.Groups, p.Roles())
			require.NoError(t, err)
			require.Equal(t, p, again, "a stored split is the same plan")
		}
	}
}

func TestGroupsThatAreClassesAreIgnoredAndSaidSo(t *testing.T) {
	set := unsplit(6, 6, 6, 6)
	for _, s := range []*dataset.Split{set.Train, set.Test} {
		for i := range s.Images {
			s.Images[i].Group = 1 + s.Images[i].Class
		}
	}
	p, err := New(set, asking(recipe.ProtocolKnown, 1))
	require.NoError(t, err)
	require.Empty(t, p.Grouped)
	require.Len(t, p.Ungrouped, 1)
	require.NotEmpty(t, p.Test.Queries)
}

func TestTestSplitsThatGiveNoScoreAreRefused(t *testing.T) {
	oneCamera := split("b", 2, 2, 2)
	for i := range oneCamera.Images {
		oneCamera.Images[i].Camera = 1
	}
	for _, test := range []*dataset.Split{split("b", 2, 5), split("b", 2, 1, 1, 1), oneCamera} {
		_, err := New(&dataset.Set{Train: split("a", 0, 4, 4), Test: test}, asking(recipe.ProtocolAuto, 1))
		require.ErrorContains(t, err, "gives no score")
	}
}

func TestPoolingGivenSplitsIsNoted(t *testing.T) {
	set := &dataset.Set{Train: split("a", 0, 4, 4, 4, 4, 4), Test: split("b", 0, 4, 4, 4, 4, 4)}
	for asked, notes := range map[string]int{recipe.ProtocolAuto: 0, recipe.ProtocolNew: 1} {
		p, err := New(set, asking(asked, 1))
		require.NoError(t, err)
		require.Len(t, p.Notes(), notes)
	}
}

func TestValidationIsTheFractionOfTheTrainingData(t *testing.T) {
	sizes := slices.Repeat([]int{8}, 100)
	for _, share := range []float64{0.1, 0.25, 0.4, 0.7, 0.85} {
		for _, asked := range []string{recipe.ProtocolKnown, recipe.ProtocolNew, recipe.ProtocolBoth, recipe.ProtocolAuto} {
			r, set := asking(asked, 1), unsplit(sizes...)
			r.Data.Validation, set.Halved = share, asked != recipe.ProtocolAuto // which keeps given splits
			p, err := New(set, r)
			require.NoError(t, err)
			divided, err := p.Divide()
			require.NoError(t, err)
			require.InDelta(t, share, float64(len(p.Validation[0].Queries))/float64(len(p.Test.Train)), 0.03, asked)
			require.Equal(t, divided.Train.Images, p.Pool.Select(p.Validation[0].Train).Images, asked)
		}
	}
}

func TestClassesOfOneRecordingAreHeldOutTogether(t *testing.T) {
	for seed := range uint64(30) {
		set := unsplit(slices.Repeat([]int{12}, 20)...)
		for half, s := range []*dataset.Split{set.Train, set.Test} {
			for i, im := range s.Images {
				s.Images[i].Group = 1 + 1000*half + 10*(im.Class/2) + i%12/2
			}
		}
		r := asking([]string{recipe.ProtocolAuto, recipe.ProtocolNew, recipe.ProtocolBoth}[seed%3], seed)
		r.Data.Validation, set.Halved = 0.3, seed%3 > 0
		p, err := New(set, r)
		require.NoError(t, err)
		_, err = p.Divide()
		require.NoError(t, err)
		roles := p.Roles()
		require.Contains(t, roles, Validates)
		for i, role := range roles {
			require.Equal(t, roles[p.Groups[i]], role, "seed %d, image %d", seed, i)
		}
	}
}

func TestASplitWhoseMatchesAreInTheQuerysGroupIsRefused(t *testing.T) {
	for _, grouped := range []string{"val", "test"} {
		table := "path,label,split,group\n"
		for i := range 12 {
			part := []string{"train", "val", "test"}[i/4]
			group := fmt.Sprint(i)
			if part == grouped {
				group = fmt.Sprint("shoot", i/2)
			}
			table += fmt.Sprintf("%d.jpg,%d,%s,%s\n", i, i/2, part, group)
		}
		file := filepath.Join(t.TempDir(), "rows.csv")
		require.NoError(t, os.WriteFile(file, []byte(table), 0o666))
		r := asking(recipe.ProtocolAuto, 1)
		_, _, err := new(Opener).Open(t.Context(), Source{Data: file}, r)
		require.ErrorContains(t, err, "no image of the "+grouped)
	}
}

func TestADrawnSplitWithOneCameraForEachClassIsRefused(t *testing.T) {
	set := &dataset.Set{Train: split("a", 0, 4, 4, 4), Test: split("b", 3, 4, 4, 4), Halved: true}
	for _, half := range []*dataset.Split{set.Train, set.Test} {
		for i, im := range half.Images {
			half.Images[i].Camera = 1 + im.Class
		}
	}
	r := asking(recipe.ProtocolAuto, 1)
	p, err := New(set, r)
	require.NoError(t, err)
	require.ErrorContains(t, p.checkScorableWithGroups(), "another camera")
}
