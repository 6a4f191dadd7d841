package rundir

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/bucket/buckettest"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/run"
)

// onDiskAndInBucket runs a test with a function that opens another writer of one output, whose files are in the folder out.
func onDiskAndInBucket(t *testing.T, test func(t *testing.T, out string, open func() *Writer)) {
	for _, kind := range []string{"disk", "bucket"} {
		t.Run(kind, func(t *testing.T) {
			out := t.TempDir()
			test(t, out, func() *Writer {
				w := NewWriter(t.Context(), out, nil, "")
				if kind == "bucket" {
					store, err := bucket.Open(t.Context(), buckettest.File(t, out))
					require.NoError(t, err)
					w = NewWriter(t.Context(), t.TempDir(), store, "")
				}
				t.Cleanup(w.Close)
				require.NoError(t, w.Check())
				return w
			})
		})
	}
}

func store(t *testing.T, w *Writer, b Batch) Receipt {
	t.Helper()
	r, err := w.Store(b)
	require.NoError(t, err)
	return r
}

// evaluated is the batch after an evaluation that was the best.
func evaluated(step run.Step, lines Lines) Batch {
	contents := func() *Contents {
		m := checkpoint.Manifest{Step: int64(step), Metrics: []byte("{}"), Extra: map[string]string{}}
		return &Contents{m, map[string][]checkpoint.Tensor{ModelFile: {{Name: "w", Shape: []int{1}, Data: []float32{1}}}}}
	}
	return Batch{
		Progress: Progress{Step: step, Lines: lines}, BestAt: int64(step), Best: contents(), Checkpoint: contents(), Keep: 1,
		Files: []File{{EvaluatedQueries, fmt.Appendf(nil, `{"step":%d}`, step)}},
	}
}

func TestTheRulesOfTheStepLog(t *testing.T) {
	otherLoss := func(step run.Step) (l Lines) {
		require.NoError(t, l.Add(scoring.StepRecord{Step: step, Loss: &scoring.Loss{Total: -1}}))
		return l
	}
	onDiskAndInBucket(t, func(t *testing.T, out string, open func() *Writer) {
		store(t, open(), evaluated(4, logged(t, 1, 1, 3, 4)))
		for _, c := range []struct {
			rule   string
			writer Progress
			want   []run.Step
		}{
			{"later lines are appended", Progress{Step: 7, Lines: logged(t, 1, 5, 6, 7)}, []run.Step{1, 3, 4, 5, 6, 7}},
			{"repeated steps shorten nothing", Progress{Step: 5, Lines: logged(t, 2, 5)}, []run.Step{1, 3, 4, 5, 6, 7}},
			{"gaps are filled", Progress{Step: 2, Lines: logged(t, 2, 1, 2)}, []run.Step{1, 2, 3, 4, 5, 6, 7}},
			{"other values behind the checkpoint", Progress{Step: 3, Lines: otherLoss(3)}, []run.Step{1, 2, 3, 4, 5, 6, 7}},
			{"an end behind the checkpoint", Progress{Step: 3, Final: true}, []run.Step{1, 2, 3, 4, 5, 6, 7}},
			{"a rollback", Progress{Step: 6, Lines: otherLoss(6)}, []run.Step{1, 2, 3, 4, 5, 6}},
			{"a shortened run", Progress{Step: 5, Final: true}, []run.Step{1, 2, 3, 4, 5}},
		} {
			store(t, open(), Batch{Progress: c.writer})
			require.Equal(t, c.want, stepsIn(t, out), c.rule)
		}
		require.Equal(t, string(logged(t, 1, 3, 4, 5).Text()), strings.SplitAfterN(textOf(t, out, journalFileName), "\n", 3)[2])
	})
}

func textOf(t *testing.T, out, name string) string {
	text, err := os.ReadFile(filepath.Join(out, name))
	require.NoError(t, err)
	return string(text)
}

func TestAWriterThatIsBehindReplacesNothing(t *testing.T) {
	onDiskAndInBucket(t, func(t *testing.T, out string, open func() *Writer) {
		late, last := open(), evaluated(8, logged(t, 1, 8))
		store(t, open(), Batch{Progress: last.Progress, Files: last.Files})
		store(t, late, evaluated(2, nil))
		require.Equal(t, `{"step":8}`, textOf(t, out, EvaluatedQueries), "also before the checkpoint of step 8 exists")
		store(t, late, Batch{Progress: Progress{Step: 8}, Files: evaluated(2, nil).Files})
		require.Equal(t, `{"step":8}`, textOf(t, out, EvaluatedQueries), "also if the writer lacks only the last evaluation")

		last.Result = &scoring.Result{Steps: 8, World: 2}
		store(t, open(), last)
		require.EqualValues(t, 8, store(t, late, evaluated(4, nil)).Ahead)
		require.NoDirExists(t, filepath.Join(out, stepName(bestName, 4)))

		result := textOf(t, out, resultName)
		last.Result = &scoring.Result{Steps: 8, World: 1}
		store(t, late, last)
		require.Equal(t, result, textOf(t, out, resultName))
	})
}

func TestADamagedCheckpointHoldsNoWriterBack(t *testing.T) {
	onDiskAndInBucket(t, func(t *testing.T, out string, open func() *Writer) {
		w := open()
		store(t, open(), evaluated(8, nil))
		require.NoError(t, os.Truncate(filepath.Join(out, stepName(checkpointsName, 8), "model.safetensors"), 9))
		fetched, _ := w.Fetch(t.Context(), 0)
		defer fetched.Release()
		require.Len(t, fetched.Skipped, 1)
		require.NotEmpty(t, store(t, w, evaluated(4, nil)).Checkpoint)
	})
}

func TestALostBestModelIsTakenFromItsCheckpoint(t *testing.T) {
	onDiskAndInBucket(t, func(t *testing.T, out string, open func() *Writer) {
		store(t, open(), evaluated(4, logged(t, 1, 4)))
		require.NoError(t, os.RemoveAll(Best(out)))
		later := evaluated(8, nil)
		later.BestAt = 4
		later.Best = nil
		store(t, open(), later)
		_, err := checkpoint.Verify(filepath.Join(out, stepName(bestName, 4)))
		require.NoError(t, err)
	})
}

// The workers of an extended run may be killed after any write, and the folder must then not pass for that of a finished run.
func TestAResultGoesWithTheFirstLaterStep(t *testing.T) {
	finished := func(step run.Step) Batch {
		b := evaluated(step, logged(t, 1, step))
		b.Final, b.Result = true, &scoring.Result{Steps: step}
		return b
	}
	onDiskAndInBucket(t, func(t *testing.T, out string, open func() *Writer) {
		store(t, open(), finished(4))
		w, late := open(), open()
		store(t, w, evaluated(4, logged(t, 1, 4)))
		require.FileExists(t, ResultFile(out), "no step was added")
		store(t, w, Batch{Progress: Progress{Step: 5, Lines: logged(t, 1, 4, 5)}, BestAt: -1})
		require.NoFileExists(t, ResultFile(out))

		store(t, w, finished(8))
		store(t, late, Batch{Progress: Progress{Step: 6, Lines: logged(t, 1, 5, 6)}, BestAt: -1})
		require.FileExists(t, ResultFile(out), "a late writer leaves the new result")
	})
}
