package command

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/results/rundir"
)

// searchedHead runs a head search on a tiny backbone.
func searchedHead(t *testing.T, data, out string) string {
	t.Helper()
	return says(t, append([]string{"train", data, "--out", out, "--workers=1"}, tinyBackbone...)...)
}

func TestEvalScoresOnlyWhatTheModelWasNotFittedOn(t *testing.T) {
	inFolder(t)
	tiled(t, "photos/c%02d/%d.png", 0, 12, 0, 6)
	searchedHead(t, "photos", "run")
	result, err := rundir.ReadResult("run")
	require.NoError(t, err)
	for _, flags := range [][]string{nil, {"--split=test"}, {"--geometry"}} {
		e := answers[evalReport](t, append([]string{"eval", "run", "photos", "--engine=gorgonia"}, flags...)...)
		require.Equal(t, result.Test.Queries, e.Metrics.Queries, flags)
		require.InDelta(t, result.Test.MAPAtR, e.Metrics.MAPAtR, 1e-6, flags)
		require.Contains(t, e.Note, "from before the refit", flags)
	}
	require.Equal(t, 72, answers[evalReport](t, "eval", "run", "photos", "--split=all").Metrics.Queries)

	tiled(t, "some/c%02d/%d.png", 0, 3, 0, 4)
	require.Contains(t, refusal(t, "eval", "run", "some"), "the model was fitted on every query")
	says(t, "embed", "run", "photos", "--out=photos.npy")
	for _, args := range [][]string{
		{"eval", "--embeddings=photos.npy"},
		{"eval", "run", "photos", "--index=photos.npy"},
		{"eval", "run", "photos", "--index=photos.npy", "--calibrate"},
	} {
		require.Contains(t, refusal(t, args...), "the model was fitted on every query", args)
	}
	require.Equal(t, 72, answers[embeddingsReport](t, "eval", "--embeddings=photos.npy", "--split=all").Metrics.Queries)
	require.Equal(t, result.Test.Queries, answers[evalReport](t, "eval", "--checkpoint", "run", "--data", "photos").Metrics.Queries)
	tiled(t, "some/c%02d/%d.png", 0, 3, 6, 8)
	e := answers[evalReport](t, "eval", "run", "some")
	require.Equal(t, [2]int{6, 18}, [2]int{e.Metrics.Queries, e.Images})
	require.Contains(t, e.Note, "fitted on 12 of the 18 queries")
	require.NotContains(t, e.Note, "before the refit")

	says(t, "embed", "run", "some", "--out=some.npy")
	stored := answers[embeddingsReport](t, "eval", "--embeddings=some.npy", "--recall=1")
	require.Equal(t, e.Metrics.MAPAtR, stored.Metrics.MAPAtR)
	require.Contains(t, stored.Note, "fitted on 12 of the 18 queries")
	require.NotContains(t, stored.Note, "too high")
	require.Equal(t, 6, answers[indexReport](t, "eval", "run", "some", "--index=some.npy").Metrics.Queries)
	require.Equal(t, 18, answers[indexReport](t, "eval", "run", "some", "--index=some.npy", "--split=all").Metrics.Queries)
}

func TestIdenticalFilesCountInNoScore(t *testing.T) {
	w := newWorkspace(t)
	inFolder(t)
	tiled(t, "photos/train/c%02d/%d.png", 0, 8, 0, 8)
	tiled(t, "photos/train/c%02d/%d.png", 20, 28, 0, 8)
	tiled(t, "photos/test/c%02d/%d.png", 8, 12, 0, 3)
	tiled(t, "photos/test/c%02d/trained%d.png", 0, 2, 0, 1)
	tiled(t, "photos/test/c%02d/%d.png", 12, 14, 0, 1) // These have nothing to find but their copies.
	tiled(t, "photos/test/c%02d/again%d.png", 12, 14, 0, 1)
	const want = "2 of the 18 queries have an identical training file"
	require.Contains(t, searchedHead(t, "photos", "head"), want)
	require.Contains(t, says(t, "train", w.recipe, "--data=photos", "--set=train.steps=1", "--workers=2", "--set=data.validation=0.25", "--out=full"), want)
	require.Contains(t, says(t, "train", w.recipe, "--data=photos", "--set=train.steps=1", "--workers=2", "--out=plain"), want)
	for _, run := range []string{"head", "full", "plain"} {
		result, err := rundir.ReadResult(run)
		require.NoError(t, err)
		require.Equal(t, 12, result.Test.Queries, run)
		e := answers[evalReport](t, "eval", run, "photos")
		require.Equal(t, 12, e.Metrics.Queries, run)
		require.Contains(t, e.Note, want)
		require.Contains(t, e.Note, "4 of the 16 queries have an identical file in the gallery")
	}
	says(t, "embed", "head", "photos", "--out=all.npy")
	require.Equal(t, 12, answers[embeddingsReport](t, "eval", "--embeddings=all.npy").Metrics.Queries)
	require.Contains(t, answers[indexReport](t, "eval", "head", "photos", "--index=all.npy").Note, want)
}

func TestARunScoresNoQueryThatItsInitialModelWasFittedOn(t *testing.T) {
	w := newWorkspace(t)
	inFolder(t)
	tiled(t, "earlier/c%02d/%d.png", 8, 12, 0, 2)
	tiled(t, "earlier/c%02d/%d.png", 20, 28, 0, 2)
	searchedHead(t, "earlier", "parent")
	tiled(t, "photos/train/c%02d/%d.png", 30, 46, 0, 4)
	tiled(t, "photos/test/c%02d/%d.png", 8, 12, 0, 5)
	const want = "fitted on 8 of the 20 test queries, and these are not scored"
	search := []string{"train", "features", "--data=photos", "--workers=1", "--set=model.search=whitening"}
	again := answers[trainReport](t, append(search, "--from=parent", "--out=again")...)
	require.Equal(t, 20, again.Test.Queries, "a head search replaces the only part that has seen the images")
	says(t, "train", w.recipe, "--data=earlier", "--protocol=all", "--set=train.steps=1", "--workers=1", "--out=small")
	require.Contains(t, says(t, append(search, "--from=small", "--out=head")...), want)
	child := []string{"train", w.recipe, "--data=photos", "--from=small", "--protocol=auto", "--set=train.steps=1", "--workers=2"}
	require.Contains(t, says(t, append(child, "--out=plain")...), want)
	tiled(t, "photos/val/c%02d/%d.png", 20, 24, 0, 3)
	require.Contains(t, says(t, append(child, "--out=few")...), "trained on 8 of the 12 validation images", "four queries cannot select a model")
	tiled(t, "photos/val/c%02d/%d.png", 20, 24, 3, 4)
	require.Contains(t, says(t, append(child, "--out=validated")...), "fitted on 8 of the 16 validation queries")
	validated, err := rundir.ReadResult("validated")
	require.NoError(t, err)
	require.Equal(t, 8, validated.Best.Metrics.Queries)
	for _, run := range []string{"head", "plain", "validated"} {
		result, err := rundir.ReadResult(run)
		require.NoError(t, err)
		require.Equal(t, 12, result.Test.Queries, run)
		says(t, "embed", run, "photos", "--out="+run+".npy")
		require.Equal(t, 12, answers[embeddingsReport](t, "eval", "--embeddings="+run+".npy").Metrics.Queries, run)
		e := answers[evalReport](t, "eval", run, "photos", "--engine=gorgonia")
		require.Equal(t, 12, e.Metrics.Queries, run)
		require.InDelta(t, result.Test.MAPAtR, e.Metrics.MAPAtR, 1e-6, run)
	}
}

func TestNearCopiesOfTrainingImagesAreCountedBesideAGallery(t *testing.T) {
	w := newWorkspace(t)
	inFolder(t)
	tiled(t, "photos/train/c%02d/%d.png", 0, 16, 0, 4)
	tiled(t, "photos/query/c%02d/%d.png", 0, 16, 4, 5)
	tiled(t, "photos/gallery/c%02d/%d.png", 0, 16, 5, 7)
	original, err := os.ReadFile("photos/train/c03/0.png")
	require.NoError(t, err)
	require.NoError(t, os.WriteFile("photos/query/c03/identical.png", original, 0o666))
	require.NoError(t, os.WriteFile("photos/query/c03/saved.png", append(original, 0), 0o666))
	const want = "1 of the 17 test queries have a near-identical or related training image"
	require.Contains(t, says(t, "train", w.recipe, "--data=photos", "--set=train.steps=1", "--workers=2", "--out=run"), want)
	require.Contains(t, answers[evalReport](t, "eval", "run", "photos").Note, want)
}

func TestTheTestOfNewClassesIsPairedWithTheRunsEvaluations(t *testing.T) {
	w := newWorkspace(t)
	inFolder(t)
	tiled(t, "photos/train/c%02d/%d.png", 0, 16, 0, 4)
	tiled(t, "photos/test/c%02d/%d.png", 16, 20, 0, 3)
	says(t, "train", w.recipe, "--data=photos", "--set=train.steps=1", "--workers=1", "--out=run")
	evaluated, err := rundir.ReadQueries("run", rundir.EvaluatedQueries, 1)
	require.NoError(t, err)
	tested, err := rundir.ReadQueries("run", rundir.TestedQueries, 1)
	require.NoError(t, err)
	require.True(t, tested.SameSearch(evaluated))
	evaluated.Digest = "of other images"
	require.False(t, tested.SameSearch(evaluated))
}

func TestEvalAndAnIndexAgreeOnCamerasGroupsAndRefusals(t *testing.T) {
	inFolder(t)
	tiled(t, "photos/c%02d/%d.png", 0, 6, 0, 6)
	searchedHead(t, "photos", "run")
	tiled(t, "new/c%02d/%d.png", 20, 24, 0, 4)
	// table writes a row for each new image, whose cells follow from its class and its number.
	table := func(name, header string, cells func(class, number int) string) string {
		text := "path," + header + "\n"
		for i := range 16 {
			text += fmt.Sprintf("new/c%02d/%d.png,%s\n", 20+i/4, i%4, cells(i/4, i%4))
		}
		require.NoError(t, os.WriteFile(name, []byte(text), 0o666))
		says(t, "embed", "run", name, "--out", name+".npy")
		return name
	}
	for _, column := range []string{"tracklet", "camid"} {
		file := table(column+".csv", "label,"+column, func(class, number int) string { return fmt.Sprintf("%d,%d", class, 2*class+min(class, number/2)) })
		e := answers[evalReport](t, "eval", "run", file, "--recall=1")
		require.Equal(t, 12, e.Metrics.Queries, "the first class has one %s", column)
		require.Contains(t, says(t, "eval", "run", file), "no other one has their class outside their camera or group")
		require.Equal(t, e.Metrics, answers[embeddingsReport](t, "eval", "--embeddings", file+".npy", "--recall=1").Metrics)
		require.Equal(t, e.Metrics.MAPAtR, answers[indexReport](t, "eval", "run", file, "--index", file+".npy").Metrics.MAPAtR)
	}
	alone := table("alone.csv", "label", func(class, number int) string { return fmt.Sprint(class + 4*max(0, class+number-5)) })
	require.Contains(t, says(t, "eval", "run", alone), "no other one has their class\n")
	part := func(number int) string { return []string{"query", "gallery"}[min(number, 1)] }
	for want, cells := range map[string]func(class, number int) string{
		"has a single class":  func(_, number int) string { return fmt.Sprintf("7,%s,%d", part(number), number) },
		"share no label":      func(class, number int) string { return fmt.Sprintf("%s%d,%[1]s,%[3]d", part(number), class, number) },
		"from another camera": func(class, number int) string { return fmt.Sprintf("%d,%s,%[1]d", class, part(number)) },
	} {
		file := table(fmt.Sprint(len(want), ".csv"), "label,split,camera", cells)
		require.Contains(t, refusal(t, "eval", "run", file), want)
		require.Contains(t, refusal(t, "eval", "--embeddings", file+".npy"), want)
	}

	tiled(t, "own/train/c%02d/%d.png", 20, 24, 0, 3)
	tiled(t, "own/query/c%02d/%d.png", 20, 24, 3, 4)
	tiled(t, "own/gallery/c%02d/%d.png", 20, 24, 4, 6)
	require.Contains(t, answers[evalReport](t, "eval", "run", "own").Gallery, "the 8 gallery images")
}

func TestAPackKeepsItsGroupsForAnIndex(t *testing.T) {
	inFolder(t)
	tiled(t, "photos/c%02d/%d.png", 0, 6, 0, 6)
	searchedHead(t, "photos", "run")
	tiled(t, "new/c%02d/a%d.png", 20, 24, 0, 2)
	tiled(t, "new/c%02d/b%d.png", 20, 22, 2, 4)
	says(t, "data", "pack", "new", "named", `--pattern=^(?P<group>(?P<label>[^/]+)/[ab])`)
	text := "file_name,label,group\n"
	files, err := filepath.Glob("new/*/*")
	require.NoError(t, err)
	for _, file := range files {
		text += file[len("new/"):] + "," + file[len("new/"):len("new/c20")] + "," + file[:len("new/c20/a")] + "\n"
	}
	require.NoError(t, os.WriteFile("new/metadata.csv", []byte(text), 0o666))
	says(t, "data", "pack", "new", "listed")
	for _, pack := range []string{"named", "listed"} {
		says(t, "embed", "run", pack, "--out", pack+".npy")
		for _, args := range [][]string{{"run", pack}, {"--embeddings", pack + ".npy"}, {"run", pack, "--index", pack + ".npy", "--split=all"}} {
			require.Equal(t, 8, answers[scores](t, append([]string{"eval"}, args...)...).Metrics.Queries, "two classes have a single group: %v", args)
		}
	}
}

func TestEvalSaysIfTheTestImagesSelectedTheCheckpoint(t *testing.T) {
	w := newWorkspace(t)
	inFolder(t)
	tiled(t, "photos/train/c%02d/%d.png", 0, 16, 0, 6)
	tiled(t, "photos/test/c%02d/%d.png", 16, 20, 0, 4)
	for key, selects := range map[string]bool{"yes": true, "no": false} {
		says(t, "train", w.recipe, "--data=photos", "--out", key, "--workers=1", "--set=train.steps=2", "--set=eval.select_on_test="+key)
		note := answers[evalReport](t, "eval", key, "photos").Note
		require.Equal(t, selects, strings.Contains(note, "test images selected"), note)
	}
}
