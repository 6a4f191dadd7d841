package rundir

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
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

// writeLog has a new writer bring the log up to done.
func writeLog(t *testing.T, out string, done run.Step, evaluated bool, l Lines) *Journal {
	t.Helper()
	j := NewWriter(t.Context(), out, nil, "").Journal()
	require.NoError(t, j.Write(done, evaluated, l))
	return j
}

// A rank that takes over, or resumes, finds lines of steps that are not done in its own state, and lacks
// others: each step must stand in the log once.
func TestJournalHoldsWhatIsDone(t *testing.T) {
	out := t.TempDir()
	var all Lines
	require.NoError(t, all.Add(scoring.StepRecord{Step: 0, Evaluation: &scoring.Evaluation{}}))
	all = append(all, logged(t, 1, 1, 2, 3, 4)...)
	require.NoError(t, all.Add(scoring.StepRecord{Step: 4, Evaluation: &scoring.Evaluation{Step: 4}}))
	require.Len(t, all, 6)
	for _, c := range []struct {
		step      run.Step
		evaluated bool
		known     Lines
		want      []run.Step
	}{
		{4, true, all, []run.Step{0, 1, 2, 3, 4, 4}},
		{4, true, nil, []run.Step{0, 1, 2, 3, 4, 4}},
		{4, false, nil, []run.Step{0, 1, 2, 3, 4}},
		{4, false, all, []run.Step{0, 1, 2, 3, 4}},
		{2, false, nil, []run.Step{0, 1, 2}},
		{4, true, all[3:], []run.Step{0, 1, 2, 3, 4, 4}},
		{1, false, nil, []run.Step{0, 1}},
		{7, false, logged(t, 1, 6, 7), []run.Step{0, 1, 6, 7}}, // the others wrote elsewhere
	} {
		require.NoError(t, writeLog(t, out, c.step, c.evaluated, c.known).Close())
		require.Equal(t, c.want, stepsIn(t, out))
	}
}

func TestJournalSurvivesALineCutByACrash(t *testing.T) {
	out := t.TempDir()
	require.NoError(t, writeLog(t, out, 1, false, logged(t, 1, 1)).Close())
	f, err := os.OpenFile(JournalFile(out), os.O_APPEND|os.O_WRONLY, 0)
	require.NoError(t, err)
	_, err = f.WriteString(`{"step":2,"lo`)
	require.NoError(t, err)
	require.NoError(t, f.Close())

	require.Equal(t, []run.Step{1}, stepsIn(t, out))
	require.NoError(t, writeLog(t, out, 2, false, logged(t, 1, 2)).Close())
	require.Equal(t, []run.Step{1, 2}, stepsIn(t, out))
}

// A damaged line costs what it said, also for the next writer, and a line of a newer version costs nothing: it is refused.
func TestADamagedLineCostsThatLine(t *testing.T) {
	out := t.TempDir()
	require.NoError(t, writeLog(t, out, 5, false, logged(t, 1, 1, 2, 3, 4, 5)).Close())
	text, err := os.ReadFile(JournalFile(out))
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(JournalFile(out), bytes.Replace(text, []byte(`{"step":3`), []byte("\x00\x00\x00"), 1), 0o644))
	require.Equal(t, []run.Step{1, 2, 4, 5}, stepsIn(t, out))
	j := writeLog(t, out, 6, false, logged(t, 1, 6))
	require.NoError(t, j.Close())
	require.Equal(t, 1, j.Damaged)
	require.Equal(t, []run.Step{1, 2, 4, 5, 6}, stepsIn(t, out))

	text, err = os.ReadFile(JournalFile(out))
	require.NoError(t, err)
	text = append(text, `{"format":2,"step":7,"loss":"of another kind"}`+"\n"...)
	require.NoError(t, os.WriteFile(JournalFile(out), text, 0o644))
	const refusal = "was written by a newer metrix: it has format 2, and this version reads up to 1; use the newer one, or choose another output folder"
	_, err = ReadJournal(out)
	require.ErrorContains(t, err, refusal)
	require.ErrorContains(t, NewWriter(t.Context(), out, nil, "").Check(), refusal)
	j = NewWriter(t.Context(), out, nil, "").Journal()
	require.ErrorContains(t, j.Write(6, false, nil), refusal)
	require.NoError(t, j.Close())
	after, err := os.ReadFile(JournalFile(out))
	require.NoError(t, err)
	require.Equal(t, text, after)
}

// The other files of a run say which version they are, too; those of the first release say nothing.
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
	l := logged(t, 1, 1, 2, 3, 4, 2)
	require.Len(t, l, 2)
	require.EqualValues(t, position(2, false), l[1].position)
	for s := run.Step(3); s < maxLines+10; s++ {
		l = append(l, line{position: position(s, false)})
	}
	require.NoError(t, l.Add(scoring.StepRecord{Step: maxLines + 10}))
	require.EqualValues(t, position(2, false), l[0].position, "the oldest goes")
}

// A rank 0 that is no longer a member writes no more once another has taken its place.
func TestAWriterThatWasReplacedDoesNoHarm(t *testing.T) {
	out := t.TempDir()
	replaced := writeLog(t, out, 1, false, logged(t, 1, 1))
	writer := writeLog(t, out, 1, false, nil)
	for s := run.Step(2); s <= 3; s++ {
		require.ErrorIs(t, replaced.Write(s, false, logged(t, 1, s)), ErrReplaced)
		require.NoError(t, writer.Write(s, false, logged(t, 2, s)))
	}
	require.NoError(t, replaced.Close())
	records, err := ReadJournal(out)
	require.NoError(t, err)
	require.Equal(t, []run.Step{1, 2, 3}, stepsOf(records))
	require.EqualValues(t, 2, records[2].Generation)
	require.NoFileExists(t, JournalFile(out)+".tmp")
	require.NoError(t, os.Remove(JournalFile(out)))
	require.ErrorIs(t, writer.Write(4, false, logged(t, 2, 4)), ErrReplaced)
	require.NoError(t, writer.Close())
}

// A rank 0 that is cut off from the coordinators goes on writing until it notices that it was replaced. What it wrote before, and
// may have followed by a checkpoint, is in the log of its successor.
func TestAReplacedWriterLosesNoLine(t *testing.T) {
	out := t.TempDir()
	const steps = 4000
	all := logged(t, 1, slices.Collect(func(yield func(run.Step) bool) {
		for s := run.Step(1); s <= steps && yield(s); s++ {
		}
	})...)
	for done := run.Step(1); done < steps; {
		j, begun, written := writeLog(t, out, done, false, all), make(chan struct{}), make(chan run.Step)
		go func() {
			last := done
			for s := done + 1; s <= steps && j.Write(s, false, all) == nil; s++ {
				if last = s; s == done+3 {
					close(begun)
				}
			}
			written <- last
		}()
		if done+3 < steps {
			<-begun
		}
		successor := NewWriter(t.Context(), out, nil, "").Journal()
		require.NoError(t, successor.Open())
		done = <-written
		require.Contains(t, stepsIn(t, out), done)
		require.NoError(t, errors.Join(successor.Close(), j.Close()))
		done++
	}
}

func TestAnInterruptedRunNamesTheModelThatIsKept(t *testing.T) {
	out, r := t.TempDir(), recipe.Default()
	r.Model.Pretrained = "published"
	require.NoError(t, WriteRecipe(out, r))
	const line = `{"step":%d,"evaluation":{"step":%[1]d,"metrics":{"recall":[{"k":1,"value":%g}]}}}` + "\n"
	require.NoError(t, os.WriteFile(JournalFile(out), []byte(fmt.Sprintf(line, 0, 0.5)+fmt.Sprintf(line, 10, 0.4)), 0o644))
	result, err := ResultSoFar(out)
	require.NoError(t, err)
	require.Zero(t, result.Best.Step)
}
