package command

import (
	"encoding/json"
	"fmt"
	"image"
	"image/png"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/embeddings/audit"
	"github.com/metrixml/metrix/internal/embeddings/serve"
	"github.com/metrixml/metrix/internal/models/trained"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/testenv"
)

// tiles writes an image of 4 x 4 tiles whose colours follow from its class, under a light that follows from its number.
func tiles(t *testing.T, file string, class, number int) {
	t.Helper()
	motif, own := random.Of(1, random.Test, uint64(class)), random.Of(2, random.Test, uint64(class), uint64(number))
	var colours [48]byte
	light := own.IntN(120)
	for i := range colours {
		colours[i] = byte(motif.IntN(2)*100 + light + own.IntN(30))
	}
	img := image.NewRGBA(image.Rect(0, 0, 16, 16))
	for i := range 256 {
		copy(img.Pix[4*i:], append(slices.Clone(colours[3*(i/64*4+i%16/4):][:3]), 255))
	}
	require.NoError(t, os.MkdirAll(filepath.Dir(file), 0o755))
	f, err := os.Create(file)
	require.NoError(t, err)
	require.NoError(t, png.Encode(f, img))
	require.NoError(t, f.Close())
}

// tiled writes the images [lo, hi) of the classes [first, end) to the files that a format names by class and number.
func tiled(t *testing.T, format string, first, end, lo, hi int) {
	for class := first; class < end; class++ {
		for number := lo; number < hi; number++ {
			tiles(t, fmt.Sprintf(format, class, number), class, number)
		}
	}
}

// inFolder makes a test work in a folder and with a cache of its own.
func inFolder(t *testing.T) {
	trains(t)
	t.Chdir(t.TempDir())
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
}

var (
	brief        = []string{"--set=engine.name=gorgonia", "--set=train.steps=6"}
	tinyBackbone = append([]string{"--set=model={arch: conv4, width: 8, head: residual, features: keep, search: auto}", "--set=data.size=16", "--set=data.resize=16"}, brief...)
)

func says(t *testing.T, args ...string) string {
	t.Helper()
	out, errs, _, err := execute(NewMetrix(), args...)
	require.NoError(t, err, errs)
	return out
}

func answers[T any](t *testing.T, args ...string) (v T) {
	t.Helper()
	require.NoError(t, json.Unmarshal([]byte(says(t, append(args, "--json")...)), &v))
	return v
}

func TestKnownClassesFromTrainingToAnAnswer(t *testing.T) {
	inFolder(t)
	tiled(t, "shop/data/train/all/c%02d/%d.png", 0, 12, 0, 8)
	tiled(t, "shop/data/test/all/c%02d/%d.png", 0, 12, 8, 11)
	text := says(t, append([]string{"train", "shop", "--out", "run"}, tinyBackbone...)...)
	require.Contains(t, text, "132 images of 12 classes (all/c00, all/c03, all/c06, all/c09, ...), layout nested")
	require.Contains(t, text, "36 new images of 12 known classes, of the test split, in a gallery of 96")
	require.Contains(t, text, "This is the final model, fitted on all 96 training images.")
	require.Regexp(t, `queries +SE\(R@1\).*\n.*\n +chosen: .* 36 `, text)

	result, err := rundir.ReadResult("run")
	require.NoError(t, err)
	e := answers[evalReport](t, "eval", "run", "shop", "--far", "0.05", "--engine", "gorgonia")
	require.Equal(t, result.Final.Metrics.Recall, e.Metrics.Recall)
	require.InDelta(t, result.Final.Metrics.MAPAtR, e.Metrics.MAPAtR, 1e-6)
	require.Equal(t, result.Final.Threshold.Threshold, e.Threshold.Threshold)
	require.Len(t, e.TARAtFAR, 1)
	require.LessOrEqual(t, e.TARAtFAR[0].Pairs.FAR, 0.05)
	require.Greater(t, e.TARAtFAR[0].Pairs.TAR, 0.5)

	says(t, "embed", "run", "shop/data/train", "--out", "index.npy")
	tiles(t, "stranger.png", 99, 0)
	known := "shop/data/test/all/c04/9.png"
	found := answers[serve.Results](t, "search", "run", "--index", "index.npy", known, "stranger.png").Results
	require.Equal(t, "c04", *found[0].Prediction.Class)
	require.Nil(t, found[1].Prediction.Class)
	require.Contains(t, says(t, "search", "run", "--index", "index.npy", known, "--threshold", "1"), "unknown (the nearest class, c04,")

	s := startSite(t, "run", "--index", "index.npy")
	photo, err := os.ReadFile("stranger.png")
	require.NoError(t, err)
	for query, unknown := range map[string]bool{"": true, "?threshold=-1": false} {
		var got serve.Results
		require.Equal(t, http.StatusOK, s.call(t, http.MethodPost, "/v1/search"+query, photo, &got))
		require.Equal(t, unknown, got.Results[0].Prediction.Class == nil)
	}
	require.Equal(t, http.StatusBadRequest, s.call(t, http.MethodPost, "/v1/search?threshold=NaN", photo, new(any)))
}

func TestAFolderWithoutSplitsIsValidatedTestedAndRefitted(t *testing.T) {
	testenv.Long(t)
	inFolder(t)
	tiled(t, "photos/%[2]d-of-%02[1]d.png", 0, 20, 0, 6)
	train := append([]string{"train", "photos", "--pattern", `of-(\d+)`}, tinyBackbone...)
	first := answers[trainReport](t, append(train, "--out", "first")...)
	require.Equal(t, 24, first.Final.New.Queries)
	require.Positive(t, first.Final.Known.Queries)
	require.False(t, first.Final.Chosen().Worse(first.Final.Candidates[0].Jobs))
	require.Equal(t, first.ParameterHash, answers[trainReport](t, append(train, "--out", "first", "--resume", "--workers", "2")...).ParameterHash)
	require.Contains(t, answers[evalReport](t, "eval", "first", "photos", "--split", "all").Note, "was trained on 20 of these 20 classes", "it is read with the run's pattern")

	says(t, "data", "pack", "photos", "pack", "--pattern", `of-(\d+)`, "--side", "0")
	require.Equal(t, first.ParameterHash, answers[trainReport](t, append([]string{"train", "pack", "--out", "packed"}, tinyBackbone...)...).ParameterHash)

	out, errs, _, err := execute(NewMetrix(), append([]string{"train", "photos", "--from", "first", "--out", "second", "--json", "--set=train.steps=1"}, brief[0])...)
	require.NoError(t, err, errs)
	require.NotContains(t, errs, "can be too high", "it begins with the head before the refit")
	var second trainReport
	require.NoError(t, json.Unmarshal([]byte(out), &second))
	require.Equal(t, first.Final.New.Queries, second.TestNew.Queries, "the same images test")
	_, errs, _, err = execute(NewMetrix(), append([]string{"train", "photos", "--from", "first", "--out", "third", "--json", "--set=seed=2", "--set=data.refit=no"}, brief...)...)
	require.NoError(t, err, errs)
	require.Contains(t, errs, "held out by the earlier run", "whatever the seed")
	_, errs, _, err = execute(NewMetrix(), append([]string{"train", "photos", "--from", "first", "--out", "fourth", "--json", "--pattern", `of-(\d+)`, "--protocol=new", "--set=data.refit=no"}, brief...)...)
	require.NoError(t, err, errs)
	require.Contains(t, errs, "validation images, so their scores")
}

// A run of all layers holds images out, and a second one trains what is delivered on all of them.
func TestAllLayersAreRefitted(t *testing.T) {
	w := newWorkspace(t)
	inFolder(t)
	tiled(t, "photos/c%02d/%d.png", 0, 20, 0, 6)
	w.data = "photos"
	delivered := func() *trained.Network {
		n, err := trained.Open(t.Context(), "run", nil)
		require.NoError(t, err)
		return n
	}
	r := w.train(t, "--out", "run", "--workers", "1", "--protocol", "new")
	require.EqualValues(t, 34, r.Refit.Steps, "as many epochs of 120 images as 20 steps are of 72")
	require.Equal(t, 24, r.Test.Queries)
	require.EqualValues(t, 34, delivered().Manifest.Step)
	require.Len(t, trained.ClassesOf(delivered().Manifest), 20)
	require.Equal(t, r.Best.Threshold.Threshold, *delivered().Threshold())
	require.Equal(t, r.Refit.ParameterHash, w.train(t, "--out", "run", "--resume", "--protocol", "new").Refit.ParameterHash)

	require.Nil(t, w.train(t, "--out", "run", "--resume", "--set=data.refit=no").Refit)
	require.EqualValues(t, 20, delivered().Manifest.Step)
}

func TestReidentificationWithNonSquareImages(t *testing.T) {
	inFolder(t)
	for camera := range 2 {
		tiled(t, fmt.Sprint("market/bounding_box_train/%04d_c", camera, "s1_%d.png"), 1, 9, 2*camera, 2*camera+2)
		tiled(t, fmt.Sprint("market/bounding_box_test/%04d_c", camera, "s1_%d.png"), 9, 14-camera, 2*camera, 2*camera+2)
	}
	tiled(t, "market/query/%04d_c0s1_%d.png", 9, 14, 5, 6)
	tiles(t, "market/bounding_box_test/-1_c1s1_1.png", 9, 5) // junk, which would be nearest
	train := append([]string{"train", "market1501", "--data", "market", "--set=model={arch: vit4, width: 16}", "--set=data.size=64", "--set=data.width=16", "--set=data.resize=64"}, brief...)
	r := answers[trainReport](t, append(train, "--out", "run", "--set=batch={classes: 8, shards: 2}", "--workers", "2")...)
	require.Equal(t, [2]int{4, 1}, [2]int{r.Final.Metrics.Queries, r.Final.Metrics.Skipped}, "one person was seen by one camera only")
	require.Greater(t, r.Final.Metrics.MAP, r.Final.Metrics.MAPAtR-1e-9)
	require.Equal(t, r.Best.Metrics, answers[evalReport](t, "eval", "run", "market", "--engine", "gorgonia").Metrics)

	says(t, "embed", "run", "market", "--out", "market.npy")
	stored := answers[embeddingsReport](t, "eval", "--embeddings", "market.npy").Metrics
	require.Equal(t, [2]int{4, 1}, [2]int{stored.Queries, stored.Skipped}, "the names of the files have the cameras")

	on := answers[trainReport](t, append(train, "--out", "on", "--from", "run")...)
	require.Equal(t, r.Best.Metrics, on.Untrained.Metrics, "8 x 2 position embeddings are no 4 x 4")
	_, _, _, err := execute(NewMetrix(), append(train, "--out", "other", "--from", "run", "--set=data.width=32")...)
	require.ErrorContains(t, err, "set data.size to 64 and data.width to 16")
}

func TestQueriesAndAGalleryNeedNoTrainingImages(t *testing.T) {
	network, _ := savedNetwork(t)
	t.Chdir(t.TempDir())
	tiled(t, "set/query/%d/%d.png", 0, 3, 0, 2)
	tiled(t, "set/gallery/%d/%d.png", 0, 5, 2, 5)
	set, err := dataset.OpenImages("set", "auto")
	require.NoError(t, err)
	table, err := set.Table(&dataset.Report{})
	require.NoError(t, err)
	for _, data := range []string{"set", writeFile(t, string(table))} {
		require.Equal(t, 6, answers[evalReport](t, "eval", network, data).Metrics.Queries)
		require.Equal(t, 21, answers[evalReport](t, "eval", network, data, "--split", "all").Metrics.Queries)
	}
}

func TestAuditComparesWithAllClassesOfAFolderWithoutSplits(t *testing.T) {
	inFolder(t)
	tiled(t, "photos/c%d/%d.png", 0, 6, 0, 10)
	says(t, append([]string{"train", "photos", "--out", "run"}, tinyBackbone...)...)
	tiles(t, "photos/c0/stray.png", 5, 20)
	worst := answers[audit.Report](t, "audit", "run", "photos", "--out", "audit").Suspects[0]
	require.Equal(t, [2]string{"c0", "c5"}, [2]string{worst.Class, worst.Like})
	clean, err := dataset.Open("audit/clean.csv", "auto")
	require.NoError(t, err)
	require.True(t, clean.Halved, "the table has no splits either")

	tiled(t, "others/c%d/%d.png", 0, 6, 10, 14)
	for data, seen := range map[string]bool{"photos": true, "others": false} {
		_, warnings, _, err := execute(NewMetrix(), "audit", "run", data, "--out", "audit-"+data)
		require.NoError(t, err)
		require.Equal(t, seen, strings.Contains(warnings, "memorised"), data)
	}
}

func TestTheSmallestFoldersTrain(t *testing.T) {
	inFolder(t)
	for _, classes := range []int{2, 3} {
		dir := fmt.Sprint("photos", classes)
		tiled(t, dir+"/c%d/%d.png", 0, classes, 0, 1)
		tiles(t, dir+"/c0/1.png", 0, 1)
		if classes == 3 {
			tiled(t, dir+"/c%d/%d.png", 0, classes, 1, 2)
		}
		require.Contains(t, says(t, append([]string{"train", dir}, tinyBackbone...)...), "pretrained")
	}
}
