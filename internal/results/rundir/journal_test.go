package rundir

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/run"
)

func stepsOf(records []scoring.StepRecord) (steps []run.Step) {
	for _, r := range records {
		steps = append(steps, r.Step)
	}
	return steps
}

// stepsIn are the steps of a log's records.
func stepsIn(t *testing.T, out string) []run.Step {
	t.Helper()
	records, err := ReadJournal(out)
	require.NoError(t, err)
	return stepsOf(records)
}

// logged are the lines of steps without an evaluation.
func logged(t *testing.T, generation uint64, steps ...run.Step) (l Lines) {
	t.Helper()
	for _, s := range steps {
		require.NoError(t, l.Add(scoring.StepRecord{Step: s, Generation: generation, Loss: &scoring.Loss{Total: float64(s)}}))
	}
	return l
}

// writeLog has a new writer merge lines into the log.
func writeLog(t *testing.T, out string, done run.Step, l Lines) *Writer {
	t.Helper()
	w := NewWriter(t.Context(), out, nil, "")
	t.Cleanup(w.Close)
	require.NoError(t, w.log.write(Progress{Step: done, Lines: l}))
	return w
}

func TestJournalSurvivesALineCutByACrash(t *testing.T) {
	out := t.TempDir()
	writeLog(t, out, 1, logged(t, 1, 1))
	f, err := os.OpenFile(JournalFile(out), os.O_APPEND|os.O_WRONLY, 0)
	require.NoError(t, err)
	_, err = f.WriteString(`{"step":2,"lo`)
	require.NoError(t, err)
	require.NoError(t, f.Close())

	require.Equal(t, []run.Step{1}, stepsIn(t, out))
	writeLog(t, out, 2, logged(t, 1, 2))
	require.Equal(t, []run.Step{1, 2}, stepsIn(t, out))
}

// A damaged line costs what it said, also for the next writer, and a line of a newer version costs nothing: it is refused.
func TestADamagedLineCostsThatLine(t *testing.T) {
	out := t.TempDir()
	writeLog(t, out, 5, logged(t, 1, 1, 2, 3, 4, 5))
	text, err := os.ReadFile(JournalFile(out))
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(JournalFile(out), bytes.Replace(text, []byte(`{"step":3`), []byte("\x00\x00\x00"), 1), 0o644))
	require.Equal(t, []run.Step{1, 2, 4, 5}, stepsIn(t, out))
	w := writeLog(t, out, 6, logged(t, 1, 6))
	require.EqualValues(t, 1, w.DamagedLines())
	require.Equal(t, []run.Step{1, 2, 4, 5, 6}, stepsIn(t, out))

	text, err = os.ReadFile(JournalFile(out))
	require.NoError(t, err)
	text = append(text, `{"format":2,"step":7,"loss":"of another kind"}`+"\n"...)
	require.NoError(t, os.WriteFile(JournalFile(out), text, 0o644))
	const refusal = "was written by a newer metrix: it has format 2, and this version reads up to 1; use the newer one, or choose another output folder"
	_, err = ReadJournal(out)
	require.ErrorContains(t, err, refusal)
	require.ErrorContains(t, NewWriter(t.Context(), out, nil, "").Check(), refusal)
	for range 2 {
		require.ErrorContains(t, w.log.write(Progress{Step: 7, Lines: logged(t, 1, 7)}), refusal)
	}
	after, err := os.ReadFile(JournalFile(out))
	require.NoError(t, err)
	require.Equal(t, text, after)
}

// The other files of a run record their format version, too; files of the first release record none.
func TestResultsOfOtherVersions(t *testing.T) {
	out := t.TempDir()
	for format, refused := range map[string]bool{"": false, `"format":1,`: false, `"format":2,`: true} {
		require.NoError(t, os.WriteFile(ResultFile(out), []byte("{"+format+`"steps":20}`), 0o644))
		require.NoError(t, os.WriteFile(filepath.Join(out, neighboursName), []byte("{"+format+`"step":20}`), 0o644))
		r, err := ReadResult(out)
		n, err2 := ReadNeighbours(out)
		if refused {
			require.ErrorContains(t, err, "was written by a newer metrix")
			require.ErrorContains(t, err2, "was written by a newer metrix")
			continue
		}
		require.NoError(t, errors.Join(err, err2))
		require.EqualValues(t, 20, r.Steps)
		require.EqualValues(t, 20, n.Step)
	}
}

func TestLinesOfALostStateAreForgotten(t *testing.T) {
	l := logged(t, 1, 1, 2, 3, 4)
	copied := l
	require.NoError(t, l.Add(scoring.StepRecord{Step: 2}))
	require.Equal(t, []run.Step{1, 2}, stepsOf(l.Records()))
	require.Equal(t, logged(t, 1, 1, 2, 3, 4), copied)
}

// Writers with different lines write at once. Every line that one of them has written stays.
func TestConcurrentWritersLoseNoLine(t *testing.T) {
	const writers, steps = 3, 300
	out := t.TempDir()
	written := make([][]run.Step, writers)
	var opened []*Writer // A first write must succeed, so all come before the race.
	for range writers {
		opened = append(opened, writeLog(t, out, 0, nil))
	}
	var all sync.WaitGroup
	for i, w := range opened {
		all.Go(func() {
			for s := run.Step(i); s < steps; s += writers {
				if w.log.write(Progress{Step: s, Lines: logged(t, 1, s)}) == nil {
					written[i] = append(written[i], s)
				}
			}
		})
	}
	all.Wait()
	require.NotEmpty(t, slices.Concat(written...))
	require.IsIncreasing(t, stepsIn(t, out))
	require.Subset(t, stepsIn(t, out), slices.Concat(written...))
}

func TestAnInterruptedRunNamesTheModelThatIsKept(t *testing.T) {
	for onTest, bestStep := range map[string]int{"yes": 0, "no": 10} {
		out, r := t.TempDir(), recipe.Default()
		r.Model.Pretrained = "published"
		r.Eval.SelectOnTest = onTest
		require.NoError(t, WriteRecipe(out, r))
		const line = `{"step":%d,"evaluation":{"step":%[1]d,"metrics":{"recall":[{"k":1,"value":%g}]}}}` + "\n"
		require.NoError(t, os.WriteFile(JournalFile(out), []byte(fmt.Sprintf(line, 0, 0.5)+fmt.Sprintf(line, 10, 0.4)), 0o644))
		result, err := ResultSoFar(out)
		require.NoError(t, err)
		require.EqualValues(t, bestStep, result.Best.Step)
	}
}
