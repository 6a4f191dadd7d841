package command

import (
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/internal/runner/kube"
	"github.com/metrixml/metrix/internal/testenv"
)

// refusal runs a command that must end with a usage error, and returns its text.
func refusal(t *testing.T, args ...string) string {
	t.Helper()
	_, _, code, err := execute(NewMetrix(), args...)
	require.Equal(t, cli.ExitUsage, code, "%v: %v", args, err)
	return err.Error()
}

// Each command that reuses or combines results runs twice, and the dataset changes in between. No stale result comes back unremarked,
// and a dataset that was only moved or packed is accepted.
func TestEveryCommandNoticesChangedData(t *testing.T) {
	testenv.Long(t)
	for _, layout := range []struct{ name, train, test string }{{"drawn", "", ""}, {"given", "train/", "test/"}} {
		t.Run(layout.name, func(t *testing.T) {
			w := newWorkspace(t)
			inFolder(t)
			photos := func(dir string) string {
				tiled(t, dir+"/"+layout.train+"c%02d/%d.png", 0, 16, 0, 6)
				tiled(t, dir+"/"+layout.test+"c%02d/%d.png", 16, 20, 0, 6)
				return dir + "/" + layout.train
			}
			photos("photos")
			photos("moved")
			says(t, "data", "pack", "photos", "pack")
			tiles(t, photos("added")+"c00/new.png", 0, 9)
			require.NoError(t, os.Remove(photos("removed")+"c00/0.png"))
			require.NoError(t, os.Rename(photos("relabelled")+"c00/0.png", "relabelled/"+layout.train+"c01/new.png"))
			tiles(t, photos("replaced")+"c00/0.png", 0, 9)
			changes := []string{"added", "removed", "relabelled", "replaced"}

			set := []string{"--set=train.steps=2", "--set=data.refit=no", "--set=workers=1"}
			command := func(name, data string, more ...string) []string {
				return slices.Concat([]string{name, w.recipe, "--data", data}, set, more)
			}
			sweep := func(data string) []string { return command("sweep", data, "--seeds=1", "--out=runs") }
			resume := func(data string) []string {
				return command("train", data, "--set=seed=1", "--out=runs/tiny-s1", "--resume")
			}
			c := startByHand(t, w, 1)
			worker := func(data string) (string, error) {
				args := slices.Concat([]string{"--nats", c.url, "--recipe", w.recipe, "--data", data, "--out=jobs/tiny", "--threads=1"}, set)
				text, err := program(t, "worker", args...).CombinedOutput()
				return string(text), err
			}
			plan := func(data string) ([]kube.Planned, error) {
				order := kube.Order{Paths: []string{w.recipe}, Data: data, Out: "jobs", Set: []string{"train.steps=2", "data.refit=no"}}
				return order.Plan(t.Context(), job.Request{})
			}

			require.NotContains(t, says(t, sweep("photos")...), "Nothing was trained")
			text, err := worker("photos")
			require.NoError(t, err, text)
			for _, same := range []string{"moved", "pack"} {
				require.Contains(t, says(t, sweep(same)...), "Nothing was trained", same)
				require.Contains(t, says(t, resume(same)...), "Nothing was trained", same)
				text, err := worker(same)
				require.NoError(t, err, text)
				require.Contains(t, text, "nothing is trained", same)
				planned, err := plan(same)
				require.NoError(t, err)
				require.True(t, planned[0].Finished, same)
			}
			for _, change := range changes {
				want := "1 image was " + change
				require.Contains(t, refusal(t, sweep(change)...), want)
				if change == "added" && layout.name == "drawn" {
					require.Regexp(t, "(?s)added since the run began.*Nothing was trained", says(t, resume(change)...))
				} else {
					require.Contains(t, refusal(t, resume(change)...), want)
				}
				text, err := worker(change)
				require.Error(t, err, text)
				require.Contains(t, text, want)
				_, err = plan(change)
				require.ErrorContains(t, err, want)
			}
			_, err = Library{Recipe: w.recipe, Data: "replaced", Out: "runs/tiny-s1", Resume: true, Set: []string{"train.steps=2", "data.refit=no", "seed=1"}}.Train(t.Context())
			require.ErrorContains(t, err, "1 image was replaced")

			says(t, command("train", "replaced", "--set=seed=2", "--out=other")...)
			require.Len(t, answers[report.Table](t, "compare", "runs/tiny-s1", "jobs/tiny").Rows, 1, "seeds 1 and 3 on the same data")
			require.Regexp(t, "(?s)dataset +#1 +#2\n.*other: its dataset differs from that of tiny-s1: 1 image was replaced", says(t, "compare", "runs/tiny-s1", "other"))

			if layout.name == "drawn" { // a given split is not inherited, and eval takes it as it is
				require.Contains(t, says(t, command("train", "relabelled", "--from=runs/tiny-s1", "--out=next")...), "since the earlier run, 1 image was relabelled")
				require.Contains(t, says(t, "eval", "runs/tiny-s1", "removed"), "Since that run, 1 image was removed")
				require.NotContains(t, says(t, "eval", "runs/tiny-s1", "pack"), "Since that run")
			}

			require.NoError(t, os.Remove("runs/tiny-s1/split.json")) // Runs of the first releases lack this file.
			require.Contains(t, says(t, sweep("removed")...), "has not recorded its images")
			require.Contains(t, says(t, "compare", "runs/tiny-s1", "other"), "has not recorded its images")
		})
	}
}

func TestQueriesWithACopyInTheGalleryAreCounted(t *testing.T) {
	w := newWorkspace(t)
	inFolder(t)
	tiled(t, "photos/train/c%02d/%d.png", 0, 8, 0, 3)
	tiled(t, "photos/gallery/c%02d/%d.png", 8, 12, 0, 3)
	tiled(t, "photos/query/c%02d/q%d.png", 8, 12, 2, 4)
	const want = "4 of the 8 queries have an identical file in the gallery"
	require.Contains(t, says(t, "train", w.recipe, "--data=photos", "--set=train.steps=1", "--workers=1", "--out=run"), want)
	require.Contains(t, says(t, "eval", "run", "photos"), want)
	says(t, "embed", "run", "photos", "--out=all.npy")
	says(t, "embed", "run", "photos/query", "--out=query.npy")
	says(t, "embed", "run", "photos/gallery", "--out=gallery.npy")
	for _, files := range [][]string{{"--embeddings=all.npy"}, {"--embeddings=query.npy", "--gallery=gallery.npy"}} {
		_, warnings, _, err := execute(NewMetrix(), append([]string{"eval"}, files...)...)
		require.NoError(t, err)
		require.Contains(t, warnings, want)
	}

	tiled(t, "unrelated/c%02d/%d.png", 0, 4, 10, 13)
	note := answers[evalReport](t, "eval", "run", "unrelated").Note
	require.Contains(t, note, "named like training classes of the model; no scored query is identical to a training file, but resized")
	require.NotContains(t, note, "too high")
}

func TestAPathBehindResumeGetsAdvice(t *testing.T) {
	w := newWorkspace(t)
	t.Chdir(t.TempDir())
	require.NoError(t, os.MkdirAll("run/checkpoints/step-00000005", 0o755))
	for _, form := range [][]string{{"--resume", "run"}, {"--resume", "run/checkpoints/step-00000005"}, {"--resume=run"}} {
		require.Contains(t, refusal(t, append([]string{"train", w.recipe}, form...)...), "use --resume --out run to continue")
	}
}
