package recipe

import (
	"fmt"
	"math"
	"regexp"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/internal/testenv"
)

// onGPUsWith are the facts of a run on GPUs, whose training classes have these sizes.
func onGPUsWith(t *testing.T, sizes []int) Facts {
	known := world{aspect: 1, gpus: true}.facts(t)
	known.ClassSizes = func(*Recipe) ([]int, error) { return sizes, nil }
	return known
}

func equalClasses(classes, images int) []int { return slices.Repeat([]int{images}, classes) }

func TestBatchGPUsSizesTheBatch(t *testing.T) {
	for _, c := range []struct {
		recipe          string
		classes, images int // the size of the dataset
		set             []string
		want            [3]int // classes, images and shards of the batch
	}{
		{"finetune", 1000, 10, []string{"batch.gpus=8"}, [3]int{128, 4, 8}},
		{"finetune", 1000, 10, []string{"batch.gpus=1"}, [3]int{16, 4, 1}},
		{"finetune", 1000, 2, []string{"batch.gpus=8"}, [3]int{256, 2, 8}},
		{"finetune", 31, 28, []string{"batch.gpus=4"}, [3]int{28, 9, 4}},
		{"finetune", 31, 28, []string{"batch.gpus=8"}, [3]int{24, 21, 8}},
		{"finetune", 31, 12, []string{"batch.gpus=8"}, [3]int{24, 12, 8}},
		{"finetune", 5, 500, []string{"batch.gpus=8"}, [3]int{5, 64, 5}},
		{"finetune", 1000, 10, []string{"batch.gpus=8", "batch.classes=64"}, [3]int{64, 8, 8}},
		{"finetune", 1000, 10, []string{"batch.gpus=8", "batch.classes=256"}, [3]int{256, 4, 16}},
		{"finetune", 1000, 10, []string{"batch.gpus=8", "batch.images=2"}, [3]int{256, 2, 8}},
		{"finetune", 1000, 10, []string{"batch.gpus=8", "batch.shards=16"}, [3]int{128, 4, 16}},
		{"finetune", 1000, 10, []string{"batch.gpus=8", "batch.micro=16"}, [3]int{128, 4, 32}},
		{"finetune", 31, 28, []string{"batch.gpus=4", "batch.classes=64"}, [3]int{28, 9, 4}},
		{"features", 1000, 10, []string{"batch.gpus=8"}, [3]int{128, 2, 8}},
		{"sop/multi_similarity_baseline", 11318, 5, []string{"batch.gpus=8"}, [3]int{104, 5, 8}},
		{"sop/multi_similarity_baseline", 8, 80, []string{"batch.gpus=8"}, [3]int{8, 16, 2}},
		{"sop/metrix_8gpu", 11318, 5, []string{"batch.gpus=8"}, [3]int{200, 5, 8}},
		{"sop/metrix_8gpu", 11318, 5, []string{"batch.gpus=16"}, [3]int{400, 5, 16}},
		{"sop/vit_l14_8gpu", 11318, 5, []string{"batch.gpus=32"}, [3]int{512, 1, 32}},
		{"sop/proxy_anchor_baseline", 11318, 5, []string{"batch.classes=180", "batch.images=1"}, [3]int{180, 1, 6}},
		{"sop/proxy_anchor_baseline", 11318, 5, []string{"batch.classes=9"}, [3]int{9, 5, 1}},
	} {
		r, _, _, err := Resolve(c.recipe, c.set, onGPUsWith(t, equalClasses(c.classes, c.images)))
		require.NoError(t, err, c)
		require.Equal(t, c.want, [3]int{r.Batch.Classes, r.Batch.Images, r.Batch.Shards}, c)
	}
}

// The key only chooses other keys. So the scaling rules follow, and the resolved recipe is the same run on any hardware.
func TestASizedBatchIsThatOfItsKeys(t *testing.T) {
	known := onGPUsWith(t, equalClasses(1000, 10))
	sized, _, _, err := Resolve("finetune", []string{"batch.gpus=8"}, known)
	require.NoError(t, err)
	stated, _, _, err := Resolve("finetune", []string{"batch.classes=128"}, known)
	require.NoError(t, err)
	require.Equal(t, stated.Hash(), sized.Hash())
	require.InDelta(t, math.Sqrt(8)*sized.Optimizer.LR, sized.peakLR(), 1e-12)

	read, err := Parse("recipe.yaml", sized.Canonical(), []string{"workers=3"})
	require.NoError(t, err)
	require.Equal(t, sized.Hash(), read.Hash())
	require.Equal(t, 8, read.Batch.GPUs)
}

func TestBatchGPUsInTheFirstFile(t *testing.T) {
	for _, w := range worlds()[:4] {
		for _, text := range []string{"model: {pretrained: a/vit}", "name: plain"} {
			own := sceneOf(t, w, map[string]string{"own.yaml": text}, "own.yaml")
			inFile := own.inFirstFile(t, "batch.gpus=4")
			want := own.with("batch.gpus=4").outcome()
			require.Equal(t, want, inFile.outcome(), "%v", inFile)
			decided, _ := inFile.unstated(t)
			for _, setting := range decided {
				require.Equal(t, want, inFile.inFirstFile(t, setting).outcome(), "%v with %s", inFile, setting)
			}
			require.Equal(t, want, inFile.inFirstFile(t, decided...).outcome(), "%v", inFile)
		}
	}
}

func TestARunKeepsItsSizedBatch(t *testing.T) {
	for _, name := range []string{"finetune", "sop/multi_similarity_baseline"} {
		for _, set := range [][]string{{"batch.gpus=4"}, {"batch.gpus=4", "batch.classes=64"}} {
			known := onGPUsWith(t, equalClasses(31, 28))
			begun, _, _, err := Resolve(name, set, known)
			require.NoError(t, err)
			known.Begun = begun
			for _, again := range [][]string{set, nil} {
				resumed, _, _, err := Resolve(name, again, known)
				require.NoError(t, err)
				require.Empty(t, resumed.Changes(begun), "%s %v, resumed with %v", name, set, again)
			}
			_, _, _, err = Resolve(name, []string{"batch.gpus=8"}, known)
			require.ErrorContains(t, err, "batch.gpus is 8 instead of 4, and cannot change")
		}
	}
}

var advisedOverride = regexp.MustCompile(`--set (\S+)`)

// Whatever the data and the GPUs, a user who follows the advice has no idle GPU, and is not advised again.
func TestFollowingTheAdviceUsesAllGPUs(t *testing.T) {
	testenv.Long(t)
	commands := []struct {
		recipe string
		set    []string
	}{
		{"finetune", nil}, {"features", nil}, {"icons", nil}, {"sop/multi_similarity_baseline", nil}, {"sop/metrix_8gpu", nil},
		{"finetune", []string{"batch.classes=64"}}, {"finetune", []string{"batch.classes=10", "batch.images=3"}}, {"finetune", []string{"batch.shards=2"}},
		{"finetune", []string{"batch.micro=32"}}, {"finetune", []string{"batch.gpus=4"}}, {"finetune", []string{"semi.unlabelled=16"}},
	}
	advised, tooSmall := 0, 0
	for seed := range uint64(330) {
		draw := random.Of(seed, 0)
		classes := int(math.Round(2 * math.Pow(10_000, draw.Float64())))
		largest := int(math.Round(math.Pow(400, draw.Float64())))
		sizes := make([]int, classes)
		for i := range sizes {
			sizes[i] = 1 + draw.IntN(largest)
		}
		gpus := 1 + draw.IntN(64>>draw.IntN(4))
		c, known := commands[int(seed)%len(commands)], onGPUsWith(t, sizes)
		what := fmt.Sprintf("%v on %d GPUs, with %d classes of up to %d images", c, gpus, classes, largest)
		count := func(int) int { return gpus }
		fit, err := FitGPUs(c.recipe, c.set, known, count)
		if err != nil { // the recipe's own shards do not fit so few classes
			require.Less(t, classes, 16, "%s: %v", what, err)
			continue
		}
		if fit.Idle == "" {
			continue
		}
		if fit.TooSmall {
			require.NotContains(t, fit.Remedy, "--set", what)
			require.True(t, classes < 4*gpus || classes*largest < 400*gpus, "%s: %s", what, fit.Remedy)
			tooSmall++
			continue
		}
		require.Contains(t, fit.Remedy, fmt.Sprint("--set batch.gpus=", gpus, " "), what)
		set := slices.Clone(c.set)
		for _, match := range advisedOverride.FindAllStringSubmatch(fit.Remedy, -1) {
			set = append(set, match[1])
		}
		r, _, _, err := Resolve(c.recipe, set, known)
		require.NoError(t, err, what)
		require.Zero(t, r.Batch.Shards%gpus, "%s: %s", what, fit.Remedy)
		require.LessOrEqual(t, r.Batch.Classes, classes, what)
		fit, err = FitGPUs(c.recipe, set, known, count)
		require.NoError(t, err, what)
		require.Empty(t, fit.Idle+fit.Remedy, what)
		advised++
	}
	require.Greater(t, advised, 100)
	require.Greater(t, tooSmall, 30)
}

func TestADatasetThatIsTooSmallForItsGPUs(t *testing.T) {
	fit, err := FitGPUs("finetune", nil, onGPUsWith(t, equalClasses(31, 16)), func(int) int { return 64 })
	require.NoError(t, err)
	require.Equal(t, "the dataset is too small to be worth 64 GPUs: its 496 training images of 31 classes are enough for 15", fit.Remedy)
}
