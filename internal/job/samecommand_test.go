package job

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"image"
	"image/png"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/recipe"
)

// Each rule of samecommand.go has a test here or in ownrun_test.go that fails without it.

// begin stores the run of a request, as if its workers had met.
func begin(t *testing.T, q Request, set ...string) *Job {
	t.Helper()
	j, _ := auto(t, q, set...)
	require.False(t, j.Resume)
	return j
}

// finish marks a run as finished after all its steps.
func finish(t *testing.T, j *Job) {
	t.Helper()
	require.NoError(t, os.WriteFile(rundir.ResultFile(j.Out), fmt.Appendf(nil, `{"finished": true, "steps": %d}`, j.Needs.Steps), 0o666))
}

// compared returns how a command differs from the one that began a run.
func compared(ctx context.Context, q Request, begun *Job, set ...string) (string, error) {
	q.Set = slices.Concat(q.Set, set)
	q.Purpose = DryRun
	q.Datasets = new(split.Opener)
	defer q.Datasets.Close()
	p := newPreparation(q)
	if err := p.takeImages(ctx); err != nil {
		return "", err
	}
	return p.differenceFrom(ctx, begun.Out, begun.Recipe)
}

func differenceOf(t *testing.T, q Request, begun *Job, set ...string) string {
	t.Helper()
	difference, err := compared(t.Context(), q, begun, set...)
	require.NoError(t, err)
	return difference
}

// rewritePhotos gives every file of the dataset other contents, under its name.
func rewritePhotos(t *testing.T, contents func(file string) []byte) {
	files, err := filepath.Glob("photos/*/*")
	require.NoError(t, err)
	for _, file := range files {
		require.NoError(t, os.WriteFile(file, contents(file), 0o644))
	}
}

// imagesOfWidth returns contents for rewritePhotos: distinct images that are 8 pixels high.
func imagesOfWidth(t *testing.T, width int) func(string) []byte {
	return func(file string) []byte {
		img := image.NewGray(image.Rect(0, 0, width, 8))
		copy(img.Pix, file)
		var encoded bytes.Buffer
		require.NoError(t, png.Encode(&encoded, img))
		return encoded.Bytes()
	}
}

// A run does not record the facts that it began with. So each of them needs a scenario, or a reason why it needs none.
func TestEveryFactIsVariedOrKnown(t *testing.T) {
	handled := map[string]string{
		"From": "the command's", "Settled": "follows from a name", "Chosen": "no rule sees it", "Moved": "only for a resume",
		"Begun": "only for a resume", "Earlier": "the run itself", "ClassSizes": "otherRuns", "Supers": "otherRuns", "Parent": "otherRuns",
		"Model": "otherModels", "WeightScale": "otherModels", "Turbo": "otherMachines", "GPU": "otherMachines",
		"FastBF16": "otherMachines", "Images": "checkReadable", "AspectRatios": "isUnknown",
	}
	for field := range reflect.TypeFor[recipe.Facts]().Fields() {
		require.Contains(t, handled, field.Name)
	}
}

func TestOtherContentsUnderTheSameNamesAreAnotherDatasetForAFinishedRun(t *testing.T) {
	q := unnamed(t)
	j := begin(t, q)
	rewritePhotos(t, func(file string) []byte { return []byte("new " + file) })
	require.Empty(t, differenceOf(t, q, j), "the workers of an unfinished run compare them")
	finish(t, j)
	require.Equal(t, "the dataset has none of its images", differenceOf(t, q, j))
}

func TestAnotherDatasetIsNamedAndNotTheKeysThatFollowFromIt(t *testing.T) {
	q := unnamed(t)
	j := begin(t, q)
	require.NoError(t, os.RemoveAll("photos"))
	photos(t, "pqrstuvwxy")
	require.Equal(t, "the dataset has none of its images", differenceOf(t, q, j, "seed=2"))
}

func TestARunWhoseTwinAloneHasBegunKnowsItsDataset(t *testing.T) {
	q := unnamed(t)
	j := begin(t, q)
	require.NoError(t, split.Store(rundir.Twin(j.Out), j.Split))
	require.NoError(t, os.Remove(filepath.Join(j.Out, "split.json")))
	require.NoError(t, os.RemoveAll("photos"))
	photos(t, "pqrstuvwxy")
	require.NotEmpty(t, differenceOf(t, q, j))

	require.NoError(t, os.RemoveAll(rundir.Twin(j.Out)))
	require.Empty(t, differenceOf(t, q, j), "a run without an inventory may have had any")
}

func TestMissingDataIsNamed(t *testing.T) {
	q := unnamed(t)
	j := begin(t, q)
	q.Data = "unmounted"
	_, err := compared(t.Context(), q, j)
	require.ErrorContains(t, err, "unmounted")
}

func TestImagesThatAreNotAtHandAreNotCompared(t *testing.T) {
	q := unnamed(t)
	j := begin(t, q, "batch.classes=4", "data.decoder=go", "data.fit=squeeze")
	q.Data = ""
	require.Contains(t, differenceOf(t, q, j, "batch.classes=4", "data.decoder=go"), "data.fit is crop instead of squeeze")
}

func TestAtMostThreeKeysAreNamed(t *testing.T) {
	q := unnamed(t)
	difference := differenceOf(t, q, begin(t, q), "seed=2", "model.dim=8", "mix.alpha=3", "optimizer.eps=0.1")
	require.Equal(t, 3, strings.Count(difference, "instead of"))
	require.True(t, strings.HasSuffix(difference, ", and more"), difference)
}

func TestAnInvalidCommandIsAnErrorAndNoDifference(t *testing.T) {
	q := unnamed(t)
	_, err := compared(t.Context(), q, begin(t, q), "batch.shards=7", "batch.classes=4", "batch.micro=3")
	require.ErrorContains(t, err, "batch.")
}

func TestOnlyAnInvalidScenarioIsLeftOut(t *testing.T) {
	afterFailure := func(ctx context.Context, failure error) (string, error) {
		hindrances := func(s scenario) ([]string, error) {
			if s.facts.From == "" {
				return nil, failure
			}
			return []string{"seed is 2 instead of 1"}, nil
		}
		scenarios := []scenario{{}, {facts: recipe.Facts{From: "valid"}}}
		return differenceInAll(ctx, slices.Values(scenarios), hindrances, func(string) bool { return false })
	}
	invalid := errors.New("bf16 needs a GPU")
	difference, err := afterFailure(t.Context(), invalid)
	require.NoError(t, err)
	require.Equal(t, "seed is 2 instead of 1", difference)
	for _, failure := range []error{bucket.ErrAway, bucket.ErrRefused} {
		_, err = afterFailure(t.Context(), failure)
		require.ErrorIs(t, err, failure)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err = afterFailure(ctx, invalid)
	require.Error(t, err, "an interruption")
}

func TestARunKeepsTheNameOfItsImages(t *testing.T) {
	q := request(t, "engine.name=gorgonia", "model.pretrained=", "model.arch=conv4", "model.features=train", "model.search=none")
	q.File = "photos"
	q.Data = ""
	j := begin(t, q)
	require.NoError(t, os.Rename("photos", "renamed"))
	q.File = "renamed"
	require.Empty(t, differenceOf(t, q, j))
}

func TestEachKindOfMachineMayHaveBegunARun(t *testing.T) {
	type machine struct{ gpus, bf16 bool }
	machines := []machine{{false, false}, {true, false}, {true, true}}
	on := func(q Request, m machine) Request {
		q.Target = func(*recipe.Recipe) (bool, bool) { return m.gpus, m.bf16 }
		return q
	}
	q := unnamed(t)
	q.Set = []string{"name=r", "batch.classes=8", "batch.images=8", "data.size=224", "model.arch=resnet18"}
	q.Purpose = DryRun
	for _, first := range machines {
		j := prepared(t, on(q, first))
		for _, now := range machines {
			require.Empty(t, differenceOf(t, on(q, now), j), "from %v to %v", first, now)
		}
	}

	// Only the precision depends on bf16 so far, so no recipe shows that a GPU without it is tried.
	p := newPreparation(q)
	p.Begun = recipe.Default()
	var tried, processors []machine
	for _, change := range p.otherMachines() {
		var s scenario
		change(&s)
		if s.facts.GPU != nil {
			gpus, bf16 := s.facts.GPU(nil)
			tried = append(tried, machine{gpus, bf16})
		}
		if s.facts.FastBF16 != nil {
			processors = append(processors, machine{bf16: s.facts.FastBF16(nil)})
		}
	}
	require.Equal(t, machines[1:], tried)
	require.Equal(t, []machine{{false, false}, {false, true}}, processors)
}

func TestWhatGPUsWouldChooseIsAChoiceInARunOnCPUs(t *testing.T) {
	q := unnamed(t)
	q.Set = []string{"name=r"}
	q.Target = func(*recipe.Recipe) (bool, bool) { return false, false }
	j := begin(t, q, "engine.precision=bf16")
	for _, j.Recipe.Engine.Used = range []string{"gorgonia", "onednn"} {
		require.Equal(t, "engine.precision is f32 instead of bf16", differenceOf(t, q, j))
	}
}

func TestARunOnCPUsIsFoundOnAMachineWithGPUs(t *testing.T) {
	q := unnamed(t)
	q.Set = []string{"name=r"}
	q.Target = func(*recipe.Recipe) (bool, bool) { return false, false }
	j := begin(t, q)
	q.Target = func(*recipe.Recipe) (bool, bool) { return true, true }
	require.Empty(t, differenceOf(t, q, j))
}

// pretrainedRun has the settings of a model whose backbone came from elsewhere, and has batch norm.
var pretrainedRun = []string{"model.pretrained=elsewhere.safetensors", "model.norm=batch"}

func fromModel(t *testing.T) Request {
	q := unnamed(t)
	require.NoError(t, os.WriteFile("r.yaml", []byte("mix: {level: embed}\nbatch: {classes: 2}"), 0o644))
	q.From = "model"
	return q
}

func TestWhatADeletedModelDecidedDoesNotCount(t *testing.T) {
	for _, set := range [][]string{{"data.filter=lanczos", "model.pool=max"}, pretrainedRun} {
		q := fromModel(t)
		saveModel(t, "model", 4, 0.1, set...)
		j := begin(t, q)
		require.NoError(t, os.RemoveAll("model"))
		require.Empty(t, differenceOf(t, q, j), set)
		require.Equal(t, "seed is 2 instead of 1", differenceOf(t, q, j, "seed=2"), set)
	}
}

func TestTheKeysOfADeletedModelAndOfItsDataAreUnknown(t *testing.T) {
	q := fromModel(t)
	saveModel(t, "model", 4, 0.1, "data.protocol=halves")
	j := begin(t, q)
	require.Equal(t, "halves", j.Recipe.Data.Protocol)
	require.NoError(t, os.RemoveAll("model"))
	require.Empty(t, differenceOf(t, q, j))
}

func TestWhatADeletedPublishedModelDecidedDoesNotCount(t *testing.T) {
	q := unnamed(t)
	q.File = "features"
	q.From = "./model"
	require.NoError(t, os.Mkdir("model", 0o755))
	require.NoError(t, os.WriteFile("model/model.safetensors", []byte("weights"), 0o644))
	require.NoError(t, os.WriteFile("model/config.json", []byte(`{"architecture": "resnet18"}`), 0o644))
	j := begin(t, q)
	require.NoError(t, os.RemoveAll("model"))
	require.Empty(t, differenceOf(t, q, j))
	require.Empty(t, differenceOf(t, q, j, "model.pool=max"), "no new run could begin, and the resume names the key")
}

func TestARunWithoutTheHashOfItsModelFollowsThatToALaterStep(t *testing.T) {
	q := fromModel(t)
	saveModel(t, "model", 4, 1)
	j := begin(t, q)
	j.Recipe.Model.Parent = ""
	saveModel(t, "model", 8, 2)
	require.Empty(t, differenceOf(t, q, j))
}

func TestTheScaleOfWeightsCountsOnlyWhileItCanBeMeasured(t *testing.T) {
	q := fromModel(t)
	saveModel(t, "model", 4, 0.1, pretrainedRun...)
	measured := begin(t, q)
	require.Equal(t, 0.4, measured.Recipe.Optimizer.BackboneLRScale)
	chosen := begin(t, q, "optimizer.trunk_lr_scale=0.2")
	require.Equal(t, "optimizer.trunk_lr_scale is 0.4 instead of 0.2", differenceOf(t, q, chosen))

	saveModel(t, "model", 8, 0.2, pretrainedRun...)
	require.Empty(t, differenceOf(t, q, measured))
}

func TestWhatFollowedFromTheFirstLengthDoesNotCount(t *testing.T) {
	for _, lengths := range [][2]string{{"train.steps=0", "train.steps=900"}, {"train.steps=600", "train.steps=0"}} {
		q := unnamed(t)
		require.NoError(t, os.WriteFile("r.yaml", []byte("model: {arch: conv4, norm: group}\ndata: {size: 16}\nbatch: {classes: 2}\noptimizer: {average: 0.9}"), 0o644))
		q.Set = append(q.Set, "schedule.name=constant", "batch.classes=4")
		require.Empty(t, differenceOf(t, q, begin(t, q, lengths[0]), lengths[1]), lengths)
	}
}

func TestTheLengthOfACosineScheduleCounts(t *testing.T) {
	q := unnamed(t)
	j := begin(t, q, "schedule.name=cosine")
	require.Equal(t, "train.steps is 7 instead of 0", differenceOf(t, q, j, "schedule.name=cosine", "train.steps=7"))
}

// Such a run is the command's, so that its resume names the images that are missing.
func TestARunWhoseSplitNoLongerFitsIsStillFound(t *testing.T) {
	q := unnamed(t)
	q.Set = append(q.Set, "batch.classes=64") // more than the data has
	j := begin(t, q)
	require.NoError(t, os.Remove("photos/b/x0x.jpg"))
	require.Empty(t, differenceOf(t, q, j))
}

func TestSuperClassesAreCountedAnewIfTheSplitNoLongerFits(t *testing.T) {
	q := unnamed(t)
	q.Data = "table.csv"
	q.Set = append(q.Set, "batch.super_classes=2", "batch.gpus=8", "data.validation=0")
	require.NoError(t, os.WriteFile("r.yaml", []byte("model: {arch: conv4, norm: group}\nmix: {level: none}\nbatch: {classes: 2, images: 2}"), 0o644))
	rows := "path,label,super_class,split\n"
	for n, class := range "bcdefghijk" {
		for i := range 8 {
			rows += fmt.Sprintf("photos/%c/x%dx.jpg,%[1]c,%[3]d,%s\n", class, i, n/7, []string{"train", "test"}[n/8])
		}
	}
	require.NoError(t, os.WriteFile("table.csv", []byte(rows), 0o644))
	j := begin(t, q)
	require.NoError(t, os.Rename("photos/b/x0x.jpg", "photos/b/renamed.jpg"))
	require.NoError(t, os.WriteFile("table.csv", []byte(strings.Replace(rows, "x0x", "renamed", 1)), 0o644))
	require.Empty(t, differenceOf(t, q, j))
}

func TestTheShapesOfChangedImagesAreUnknown(t *testing.T) {
	q := unnamed(t)
	q.Set = append(q.Set, "data.fit=auto")
	rewritePhotos(t, imagesOfWidth(t, 8))
	j := begin(t, q)
	require.Contains(t, differenceOf(t, q, j, "data.fit=squeeze"), "data.fit is squeeze instead of crop")

	wide := imagesOfWidth(t, 24)
	for _, class := range "lmnopqrstuvwxyz" {
		photos(t, string(class))
		files, err := filepath.Glob(fmt.Sprintf("photos/%c/*", class))
		require.NoError(t, err)
		for _, file := range files {
			require.NoError(t, os.WriteFile(file, wide(file), 0o644))
		}
	}
	require.Empty(t, differenceOf(t, q, j))
}

func TestARunWithOlderRulesHadOtherDefaultsButTheSameConstants(t *testing.T) {
	q := unnamed(t)
	j := begin(t, q, "eval.held_out=500", "batch.images=2")
	require.NotEmpty(t, differenceOf(t, q, j))
	j.Recipe.Version = 4
	require.Empty(t, differenceOf(t, q, j))
	require.Empty(t, differenceOf(t, q, j, "version=4"), "the command that began it")
	require.Equal(t, "seed is 2 instead of 1", differenceOf(t, q, j, "seed=2"))
}
