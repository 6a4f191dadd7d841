package recipe

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/recipes"
)

func TestTheHeadSearchGrowsWithTheDataset(t *testing.T) {
	for _, c := range []struct {
		classes   int
		set, want string
	}{
		{511, "", "multi_similarity 16x4"},
		{512, "", "supcon 128x2"},
		{512, "model.search=none", "multi_similarity 16x4"},
		{512, "loss.params.gamma=40", "multi_similarity 128x2"},
		{512, "loss.form=arcface batch.images=4", "arcface 128x4"},
	} {
		set := append(strings.Fields(c.set), "data.protocol=known")
		r, _, _, err := Resolve("features", set, world{classes: c.classes, aspect: 1}.facts(t))
		require.NoError(t, err, c.set)
		require.Equal(t, c.want, fmt.Sprintf("%s %dx%d", r.Loss.Form, r.Batch.Classes, r.Batch.Images), c.set)
	}
}

func TestTheBatchOfFineTuningFollowsTheDataset(t *testing.T) {
	const usual = "16x4, 10 epochs at 1e-05"
	for _, c := range []struct {
		classes, images int
		set, want       string
	}{
		{511, 3, "", usual},
		{512, 3, "", "32x2, 10 epochs at 1e-05"},
		{512, 4, "", usual},
		{100, 4000, "", usual},
		{30000, 2, "", "32x2, 10 epochs at 1e-05"},
		{3000, 3, "batch.images=4", usual},
		{3000, 3, "train.epochs=5", "32x2, 5 epochs at 1e-05"},
		{3000, 3, "batch.classes=512", "512x2, 10 epochs at 4e-05"},
		{3000, 3, "model.pretrained=a/resnet", "32x2, 10 epochs at 0.0004"},
		{3000, 3, `model.pretrained=""`, "16x4, 10 epochs at 0.001"},
	} {
		set := append(strings.Fields(c.set), "data.protocol=known")
		r, _, _, err := Resolve("finetune", set, world{classes: c.classes, images: c.images, aspect: 1}.facts(t))
		require.NoError(t, err, c.set)
		got := fmt.Sprintf("%dx%d, %d epochs at %.3g", r.Batch.Classes, r.Batch.Images, r.Train.Epochs, r.peakLR()*r.Optimizer.BackboneLRScale)
		require.Equal(t, c.want, got, c)
	}
}

// A recipe that reproduces a result must not move with the size of its dataset.
func TestOnlyTheRecipesForOwnImagesFollowTheDataset(t *testing.T) {
	var followers []string
	for _, name := range recipes.Names() {
		known := world{classes: 5000, images: 3, aspect: 1}.facts(t)
		large, _, _, err := Resolve(name, nil, known)
		require.NoError(t, err, name)
		known.ClassSizes = nil
		unknown, _, _, err := Resolve(name, nil, known)
		require.NoError(t, err, name)
		if len(Differences(unknown, large)) > 0 {
			followers = append(followers, name)
		}
	}
	require.ElementsMatch(t, []string{"features", "finetune"}, followers)
}

func TestImagesThatCannotBeCountedGetANote(t *testing.T) {
	known := world{}.facts(t)
	known.Images = func(*Recipe) (ImageFacts, error) { return ImageFacts{Path: "/volume/photos"}, nil }
	notes := func(name string) map[string]string {
		files, err := load(name)
		require.NoError(t, err)
		s, err := input{files: files, facts: known}.resolve()
		require.NoError(t, err)
		return s.notes()
	}
	require.Equal(t, uncountedTuning, notes("finetune")["batch.images"])
	require.Empty(t, notes("finetune")["batch.classes"])
	require.Equal(t, uncountedSearch, notes("features")["batch.classes"])
}
