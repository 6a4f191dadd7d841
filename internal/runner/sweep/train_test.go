package sweep

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cluster/launch"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/retrieval"
)

func TestEachTableOfThePaperHasTwelveRowsWithThreeScores(t *testing.T) {
	paths, _, err := Grid{}.expandTables([]string{"paper/sop", "paper/cub", "paper/cars", "paper/inshop"})
	require.NoError(t, err)
	require.Len(t, paths, 48)
	for _, path := range paths {
		r, err := recipe.Load(path)
		require.NoError(t, err)
		require.Len(t, readHeader(path).scores, 3, path)
		require.Equal(t, 1, r.Workers, "one run takes one GPU")
		for _, score := range readHeader(path).scores {
			require.Contains(t, r.Eval.Recall, score.K, path)
		}
	}
	require.Equal(t, retrieval.RecallAt{K: 10, Value: 0.92}, readHeader("sop/multi_similarity_metrix_feature").scores[1])
}

func TestConcurrentRunsShareNeitherRanksNorCores(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(8))
	r := recipe.Default()
	r.Engine.Name, r.Workers = "gorgonia", 2
	runs := slices.Repeat([]pending{{Run: &report.Run{Recipe: r}}}, 3)
	require.Equal(t, []launch.Settings{{Beside: true, Cores: 2}, {Beside: true, Cores: 3, FirstRank: 2}, {Beside: true, Cores: 3, FirstRank: 4}},
		Grid{Parallel: 5}.slots(launch.Settings{}, runs, machineGPUs{}))
	require.Equal(t, []launch.Settings{{}}, Grid{Parallel: 5}.slots(launch.Settings{}, runs[:1], machineGPUs{}), "a single run has the machine")
}

func TestNoMoreRunsAtOnceThanTheGPUsTake(t *testing.T) {
	r := recipe.Default()
	r.Workers = 2
	runs := slices.Repeat([]pending{{Run: &report.Run{Recipe: r}}}, 8)
	o := Grid{Parallel: 6}
	for count, want := range map[int]int{0: 6, 1: 1, 5: 2, 8: 4, 16: 6} {
		require.Len(t, o.slots(launch.Settings{}, runs, machineWith(count)), want, "%d GPUs", count)
	}
}

// machineWith has some GPUs, of which others use some.
func machineWith(count int, busy ...int) machineGPUs {
	return machineGPUs{count, func(gpu int) bool { return slices.Contains(busy, gpu) }, equalSlots(count)}
}

func TestRunsTakeFreeGPUs(t *testing.T) {
	for _, c := range []struct {
		parallel, workers int
		machine           machineGPUs
		want              [][]int
		note              string
	}{
		{2, 1, machineWith(8, 0, 1, 2, 3), [][]int{{4}, {5}}, "leaves out GPUs 0, 1, 2, 3"},
		{8, 2, machineWith(6, 1), [][]int{{0, 2}, {3, 4}}, "lowered to 2"},
		{1, 2, machineWith(4, 0), [][]int{{1, 2}}, "leaves out GPU 0"},
		{2, 1, machineWith(2, 0, 1), [][]int{{0}}, "shares GPU 0"},
		{1, 1, machineWith(8, 0), [][]int{nil}, ""},
	} {
		r, said := recipe.Default(), ""
		r.Workers = c.workers
		o := Grid{Parallel: c.parallel}
		o.Events = func(e event.Event) { said += e.Line() }
		var got [][]int
		for _, slot := range o.slots(launch.Settings{}, slices.Repeat([]pending{{Run: &report.Run{Recipe: r}}}, 8), c.machine) {
			got = append(got, slot.Cards)
		}
		require.Equal(t, c.want, got)
		require.Contains(t, said, c.note)
	}
}

// GPU 1 is held up until GPU 0 has had the other runs or is retired, and then trains what is left.
func TestABadGPUDoesNotFailTheWaitingRuns(t *testing.T) {
	crash, diverged := errors.New("worker-3 was killed"), fmt.Errorf("the run %w", launch.ErrFailed)
	for name, c := range map[string]struct {
		onFirst, trial error
		busy           []int
		failed         int
	}{
		"it fails the trial":         {onFirst: crash, trial: errors.New("no device")},
		"another process fills it":   {onFirst: diverged, busy: []int{0}},
		"it crashes only under load": {onFirst: crash, failed: 1},
		"the runs are to blame":      {onFirst: diverged, failed: 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := scheduleOf(t, machineWith(2, c.busy...), c.trial)
				s.train = func(_ *assignedRun, share launch.Settings) (*scoring.Result, error) {
					if share.Cards[0] == 0 {
						return nil, c.onFirst
					}
					<-time.After(time.Hour)
					return &scoring.Result{Finished: true}, nil
				}
				require.NoError(t, s.trainAll(t.Context(), t.Context(), []launch.Settings{{Cards: []int{0}}, {Cards: []int{1}}}))
				require.Equal(t, c.failed < 2, s.slotsInService.Load() == 1)
				require.Equal(t, c.failed, report.Tabulate(s.queue.rows).Failed())
				require.Empty(t, s.queue.waiting)
			})
		})
	}
}

func TestRunsKeepWaitingIfAllGPUsFail(t *testing.T) {
	s := scheduleOf(t, machineWith(2), errors.New("no device"))
	s.train = func(*assignedRun, launch.Settings) (*scoring.Result, error) { return nil, errors.New("no device") }
	err := s.trainAll(t.Context(), t.Context(), []launch.Settings{{Cards: []int{0}}, {Cards: []int{1}}})
	require.ErrorContains(t, err, "3 run(s) are left")
	require.Zero(t, report.Tabulate(s.queue.rows).Failed())
}

// scheduleOf returns the schedule of a process that trains three runs alone, and whose TryGPU always returns trial.
func scheduleOf(t *testing.T, machine machineGPUs, trial error) *schedule {
	o := Grid{Seeds: 1, TryGPU: func(context.Context, string, int) error { return trial }}
	o.Out = t.TempDir()
	return &schedule{Grid: o, queue: o.newQueue(queueOf(o.Out, 0).rows, nil), gpus: machine, outageWaiter: new(outageWaiter)}
}
