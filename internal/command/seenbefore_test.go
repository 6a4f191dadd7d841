package command

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/testenv"
)

func TestADrawnTestScoresNoImageOfTheInitialModel(t *testing.T) {
	w := newWorkspace(t)
	inFolder(t)
	tiled(t, "photos/c%02d/%d.png", 0, 24, 0, 5)
	train := []string{"train", w.recipe, "--data=photos", "--set=train.steps=1", "--set=data.refit=no"}
	says(t, append(train, "--protocol=all", "--workers=1", "--out=parent")...)
	says(t, "export", "parent", "--out=parent.safetensors")
	tiled(t, "photos/c%02d/%d.png", 0, 24, 5, 10)

	// The protocol new holds out whole classes. Half of the images of each are new to the parent.
	fresh := answers[trainReport](t, append(train, "--protocol=new", "--workers=1", "--out=fresh")...)
	want := fresh.Test.Queries / 2
	for out, args := range map[string][]string{
		"run":      append(train[:len(train):len(train)], "--from=parent", "--workers=2"),
		"exported": append(train[:len(train):len(train)], "--from=parent.safetensors", "--workers=1"),
		"head":     {"train", "features", "--data=photos", "--from=parent", "--workers=1", "--set=model.search=whitening"},
	} {
		child := answers[trainReport](t, append(args, "--protocol=new", "--out", out)...)
		require.Equal(t, want, child.Test.Queries, out)
		require.Contains(t, strings.Join(child.Tested.Warnings, " "), "test queries, and these are not scored", out)
		require.Contains(t, strings.Join(child.Tested.Warnings, " "), "validation queries, and these are not scored", out)
		require.NotContains(t, strings.Join(child.Tested.Warnings, " "), "too high", out)
		e := answers[evalReport](t, "eval", out, "photos", "--engine=gorgonia")
		require.Equal(t, want, e.Metrics.Queries, out)
		require.InDelta(t, child.Test.MAPAtR, e.Metrics.MAPAtR, 1e-6, out)
	}
}

func TestARunHasNoScoreIfItsInitialModelHasSeenTheTest(t *testing.T) {
	w := newWorkspace(t)
	inFolder(t)
	tiled(t, "photos/train/c%02d/%d.png", 0, 24, 0, 6)
	tiled(t, "photos/test/c%02d/%d.png", 24, 28, 0, 4)
	says(t, "train", w.recipe, "--data=photos", "--set=train.steps=1", "--protocol=all", "--workers=1", "--out=parent")
	for out, args := range map[string][]string{
		"given": {w.recipe, "--data=photos", "--set=train.steps=2"},
		"drawn": {w.recipe, "--data=photos/train", "--set=train.steps=2"},
		"head":  {"features", "--data=photos/train", "--set=model.search=whitening"},
	} {
		args = append([]string{"train", "--from=parent", "--protocol=auto", "--workers=1", "--out", out}, args...)
		require.Contains(t, says(t, append(args, "--dry-run")...), scoring.TestSeenClause, out)
		require.Contains(t, says(t, args...), scoring.TestSeenClause, out)
		resumed := answers[trainReport](t, append(args, "--resume")...)
		require.Nil(t, resumed.Test, out)
		require.Empty(t, resumed.Summary.Scores, out)
		result, err := rundir.ReadResult(out)
		require.NoError(t, err)
		require.True(t, result.Finished, out)
		require.True(t, result.IsTestSeen(), out)
		require.NotEqual(t, scoring.OnTest, result.Final.Images, out)
		require.Contains(t, refusal(t, "eval", out, "photos"), "the model was fitted on every query", out)
	}
	table := says(t, "compare", "given", "drawn")
	require.Contains(t, table, scoring.TestSeenClause)
	require.Contains(t, table, "No run has scores.")
}

func TestARunThatKeepsARefitPassesOnItsSplit(t *testing.T) {
	testenv.Long(t)
	w := newWorkspace(t)
	inFolder(t)
	tiled(t, "photos/c%02d/%d.png", 0, 24, 0, 8)
	train := func(out string, args ...string) trainReport {
		return answers[trainReport](t, append([]string{"train", w.recipe, "--data=photos", "--protocol=auto", "--out", out}, args...)...)
	}
	first := train("first", "--set=train.steps=30", "--set=data.refit=yes", "--workers=1")
	require.NotNil(t, first.Refit)
	useless := []string{"--set=train.steps=1", "--set=optimizer.lr=1e-9", "--workers=2"}
	second := train("second", append(useless, "--from=first")...)
	// The defaults of these keys depend on whether the parent was trained from scratch.
	further := []string{"--set=train.steps=2", "--set=schedule={name: constant, warmup_epochs: 0}", "--set=optimizer.trunk_lr_scale=1", "--workers=1"}
	direct := train("direct", append(further, "--from=first")...)
	require.NoError(t, os.RemoveAll("first"))
	third := train("third", append(useless, "--from=second")...)
	for out, run := range map[string]trainReport{"second": second, "third": third} {
		require.Zero(t, run.Best.Step, out)
		require.Equal(t, first.Test.Recall, run.Test.Recall, out)
		e := answers[evalReport](t, "eval", out, "photos", "--engine=gorgonia")
		require.InDelta(t, first.Test.MAPAtR, e.Metrics.MAPAtR, 1e-6, out)
		require.Contains(t, e.Note, "from before the refit", out)
	}
	require.Equal(t, direct.ParameterHash, train("last", append(further, "--from=third")...).ParameterHash)
}

func TestEvalSuggestsTrainingOnlyForAPretrainedModel(t *testing.T) {
	inFolder(t)
	writePretrainedNet(t)
	tiled(t, "photos/c%02d/%d.png", 0, 12, 0, 6)
	searchedHead(t, "photos", "run")
	says(t, "export", "run", "--out=model.safetensors")
	for model, next := range map[string]string{"net": "train", "run": "embed", "model.safetensors": "embed"} {
		assert.Regexp(t, `\nnext +metrix `+next, says(t, "eval", model, "photos", "--split=all"), model)
	}
}

func TestAnExportIsNotScoredOnItsTrainingImages(t *testing.T) {
	inFolder(t)
	tiled(t, "photos/c%02d/%d.png", 0, 12, 0, 6)
	searchedHead(t, "photos", "run")
	says(t, "export", "run", "--out=model.safetensors")
	says(t, "export", "model.safetensors", "--out=again.safetensors")
	says(t, "embed", "model.safetensors", "photos", "--out=photos.npy")
	for _, args := range [][]string{
		{"model.safetensors", "photos"},
		{"again.safetensors", "photos"},
		{"model.safetensors", "photos", "--index=photos.npy"},
		{"--embeddings=photos.npy"},
	} {
		require.Contains(t, refusal(t, append([]string{"eval"}, args...)...), "the model was fitted on every query", args)
	}
	again := answers[trainReport](t, "train", "features", "--data=photos", "--from=model.safetensors", "--set=model.search=whitening", "--workers=1")
	require.NotNil(t, again.Test, "a head search replaces the only part that has seen the images")
	require.Equal(t, 72, answers[evalReport](t, "eval", "model.safetensors", "photos", "--split=all").Metrics.Queries)
	tiled(t, "photos/c%02d/%d.png", 0, 12, 6, 7)
	e := answers[evalReport](t, "eval", "model.safetensors", "photos")
	require.Equal(t, 12, e.Metrics.Queries)
	require.NotContains(t, e.Note, "does not record")

	says(t, "export", "run", "--out=model.onnx")
	onnx, err := os.ReadFile("model.onnx")
	require.NoError(t, err)
	require.NotContains(t, string(onnx), "image_hashes")
}
