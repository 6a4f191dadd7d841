package local

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/cluster/launch"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/results/claim"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/results/watch"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/internal/storage/disk/disktest"
	"github.com/metrixml/metrix/internal/testenv"
)

// tinyRecipe has validation, a test and a refit. Its rate is constant, so that a resume may change the number of steps.
const tinyRecipe = `
name: tiny
data: {size: 16, resize: 16, validation: 0.3, refit: "yes"}
model: {arch: conv4, width: 8, dim: 8, norm: group}
mix: {level: none}
batch: {classes: 4, images: 2, shards: 1}
optimizer: {lr: 0.01}
schedule: {name: constant}
train: {eval_every_epochs: 0, eval_every_steps: 2, keep: 1}
eval: {recall: [1]}
`

// The traced run has firstSteps, and is then resumed for allSteps.
const firstSteps, allSteps = 2, 4

// envTraced makes the test binary train: it has the folder of the recipe and the images, the output and the steps, one in each line.
const envTraced = "METRIX_TEST_TRACED"

func TestMain(m *testing.M) {
	if arguments := strings.Split(os.Getenv(envTraced), "\n"); len(arguments) == 3 {
		if err := train(context.Background(), arguments[0], arguments[1], arguments[2]); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	os.Exit(testenv.Run(m))
}

type silence struct{}

func (silence) Send(event.Event)                  {}
func (silence) Progress() (launch.Screen, func()) { return nil, func() {} }

// train begins a run, or resumes the one that the output has.
func train(ctx context.Context, inputs, out string, steps any) error {
	q := job.Request{
		File: filepath.Join(inputs, "recipe.yaml"), Data: filepath.Join(inputs, "images"), Out: out, Repeated: true, Workers: 1, Datasets: new(split.Opener),
		Set: []string{fmt.Sprint("train.steps=", steps), "seed=" + cmp.Or(os.Getenv("METRIX_CHAOS_SEED"), "1")},
	}
	defer q.Datasets.Close()
	j, err := job.Prepare(ctx, q)
	if err != nil {
		return err
	}
	_, err = Runner{InProcess: true, Board: new(watch.Board), Settings: launch.Settings{Timeout: launch.Timeout}}.Execute(ctx, nil, j, silence{})
	return cmp.Or(err, j.Close(ctx))
}

// writeInputs returns a folder with the recipe and the images.
func writeInputs(t *testing.T) string {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "recipe.yaml"), []byte(tinyRecipe), 0o644))
	require.NoError(t, dataset.Synth(t.Context(), filepath.Join(dir, "set"), dataset.SynthConfig{Classes: 12, Images: 4, Side: 16, Seed: 1}))
	images, err := dataset.Open(filepath.Join(dir, "set"), "sop")
	require.NoError(t, err)
	for i, image := range images.Train.Images { // a folder of classes has no given split, so that the run has a refit
		folder := filepath.Join(dir, "images", fmt.Sprint(image.Class))
		require.NoError(t, os.MkdirAll(folder, 0o777))
		require.NoError(t, os.Rename(filepath.Join(images.Root, image.Path), filepath.Join(folder, fmt.Sprint(i, path.Ext(image.Path)))))
	}
	return dir
}

// outcome is what a finished run has delivered and reported, without times.
type outcome struct {
	Best      int64
	Models    [2]string // the hashes of the best model, and of the one that other commands take
	Hash      string
	FinalLoss scoring.Loss
	Recall    float64 // recall on the test images
	Log       []string
	Files     []string
}

// outcomeIn reads a finished run, and requires that it has delivered the model that it reports.
func outcomeIn(t *testing.T, scheme, dir string) outcome {
	result, err := rundir.ReadResult(dir)
	require.NoError(t, err)
	require.True(t, result.Finished)
	o := outcome{Best: int64(result.Best.Step), Hash: result.ParameterHash, FinalLoss: result.FinalLoss, Recall: result.TestScores().RecallAt1()}
	for i, folder := range []string{rundir.Best(dir), dir} {
		_, m, _, err := rundir.Checkpoint(scheme + folder)
		require.NoError(t, err)
		require.EqualValues(t, []*scoring.Result{result, result.Refit}[i].Best.Step, m.Step, "the step of the model in %s", folder)
		o.Models[i] = m.Files["model.safetensors"].SHA256
	}
	for _, run := range []string{dir, rundir.Refit(dir)} {
		records, err := rundir.ReadJournal(run)
		require.NoError(t, err)
		for _, r := range records {
			o.Log = append(o.Log, fmt.Sprint(r.Step, r.Loss, r.Evaluation != nil))
		}
	}
	for _, pattern := range []string{"*.json", "refit/*.json", "best/step-*/manifest.json"} {
		found, err := fs.Glob(os.DirFS(dir), pattern)
		require.NoError(t, err)
		o.Files = append(o.Files, found...)
	}
	return o
}

// newestStep is the step of the newest checkpoint in a folder of a state; 0 if there is none.
func newestStep(s disktest.State, folder string) (newest int64) {
	for file := range s {
		if matches, _ := path.Match(folder+"/*/manifest.json", file); matches {
			step, _ := checkpoint.StepOf(path.Base(path.Dir(file)))
			newest = max(newest, step)
		}
	}
	return newest
}

// unread matches the files that no resumed run reads: temporary files, and TensorBoard's files.
var unread = regexp.MustCompile(`(^|/)(\.(new|tmp|old|can-be-written)-|events\.|steps\.jsonl\.next-|cluster\.json)|/$`)

// distinguishing returns what distinguishes a state from others. Only make chaos also resumes states that differ only in unread files.
func distinguishing(s disktest.State) disktest.State {
	if os.Getenv("METRIX_CHAOS_FAULTS") != "" {
		return s
	}
	read := maps.Clone(s)
	maps.DeleteFunc(read, func(file, _ string) bool { return unread.MatchString(file) })
	return read
}

// statesOf trains in another process, and returns every state of the output folder dir, whose address is out.
func statesOf(t *testing.T, inputs, dir, out string, steps int) (states []disktest.State) {
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), fmt.Sprintf("%s=%s\n%s\n%d", envTraced, inputs, out, steps))
	cmd.Stderr = os.Stderr
	inBucket := out != dir
	ignored := func(name string) bool { // the claim of a killed process expires, and an object appears whole
		return name == claim.Dir || name == "logs" || inBucket && (disk.Unfinished(name) || path.Ext(name) == ".attrs")
	}
	disktest.AfterEachWrite(t, cmd, func() {
		s, err := disktest.Read(dir, ignored)
		require.NoError(t, err)
		if inBucket {
			maps.DeleteFunc(s, func(name, _ string) bool { return strings.HasSuffix(name, "/") })
		}
		if n := len(states); n > 0 && maps.Equal(distinguishing(s), distinguishing(states[n-1])) {
			states = states[:n-1]
		}
		states = append(states, s)
	})
	return states
}

// A run is killed after every single write to its output, and resumed. It delivers the model that it reports, and its model and its log
// equal an undisturbed run's. That also holds if the resumed run ends before a best model that the killed run had written.
func TestARunThatIsKilledAfterAnyWrite(t *testing.T) {
	if testing.Short() {
		t.Skip("starts processes")
	}
	inputs := writeInputs(t)
	want := map[int64]outcome{}
	undisturbed := func(steps int64) outcome {
		if _, known := want[steps]; !known {
			dir := t.TempDir()
			require.NoError(t, train(t.Context(), inputs, dir, steps))
			want[steps] = outcomeIn(t, "", dir)
		}
		return want[steps]
	}
	for place, scheme := range map[string]string{"folder": "", "bucket": "file://"} {
		t.Run(place, func(t *testing.T) {
			resume := func(name string, s disktest.State, steps int64) {
				want := undisturbed(steps)
				t.Run(name, func(t *testing.T) {
					t.Parallel()
					dir := s.Restore(t)
					files := slices.Sorted(maps.Keys(s))
					require.NoError(t, train(t.Context(), inputs, scheme+dir, steps), "after %v", files)
					require.Equal(t, want, outcomeIn(t, scheme, dir), "after %v", files)
				})
			}
			dir, shortened := t.TempDir(), 0
			for _, steps := range []int{firstSteps, allSteps} {
				for i, s := range statesOf(t, inputs, dir, scheme+dir, steps) {
					resume(fmt.Sprintf("%d steps, write %d", steps, i), s, int64(steps))
					if saved := newestStep(s, "checkpoints"); saved > 0 && newestStep(s, "best") > saved {
						resume(fmt.Sprintf("%d steps, write %d, shortened", steps, i), s, saved)
						shortened++
					}
				}
			}
			require.Positive(t, shortened, "with this seed, no best model replaces another")
		})
	}
}

// A best model that is gone is taken from the checkpoint of its step. Without that, the run fails and writes no result.
func TestABestModelThatIsGone(t *testing.T) {
	testenv.Long(t)
	inputs := writeInputs(t)
	for place, scheme := range map[string]string{"folder": "", "bucket": "file://"} {
		t.Run(place, func(t *testing.T) {
			dir := t.TempDir()
			resume := func(steps int) error { return train(t.Context(), inputs, scheme+dir, steps) }
			require.NoError(t, resume(firstSteps))
			want := outcomeIn(t, scheme, dir)
			models, err := filepath.Glob(filepath.Join(rundir.Best(dir), "*", "model.safetensors"))
			require.NoError(t, err)

			require.NoError(t, os.WriteFile(models[0], []byte("damaged"), 0o644))
			require.NoError(t, resume(firstSteps))
			require.Equal(t, want, outcomeIn(t, scheme, dir))

			require.NoError(t, os.RemoveAll(rundir.Best(dir)))
			require.NoError(t, resume(firstSteps))
			require.Equal(t, want, outcomeIn(t, scheme, dir))

			result, err := rundir.ReadResult(dir)
			require.NoError(t, err)
			require.NoError(t, rundir.CheckDelivery(t.Context(), scheme+dir, result))
			later := filepath.Join(rundir.Best(dir), "step-00000099")
			require.NoError(t, os.CopyFS(later, os.DirFS(filepath.Dir(models[0]))))
			require.ErrorContains(t, rundir.CheckDelivery(t.Context(), scheme+dir, result), "other commands would take the model of step 99")
			require.NoError(t, os.RemoveAll(rundir.Best(dir)))
			require.ErrorIs(t, rundir.CheckDelivery(t.Context(), scheme+dir, result), rundir.ErrBestLost)
		})
	}
}
