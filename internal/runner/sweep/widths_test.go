package sweep

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cluster/launch"
	"github.com/metrixml/metrix/internal/cluster/rendezvous"
	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/recipe"
)

// divisibleRows have one run each, of so many seconds on one GPU, and four shards.
func divisibleRows(seconds ...float64) (rows []*report.Row) {
	for i, length := range seconds {
		row := &report.Row{Name: fmt.Sprint("row", i), Length: length, Runs: []*report.Run{{Recipe: recipe.Default(), State: report.Waiting, Out: fmt.Sprint(i)}}}
		row.LengthOn = func(gpus int) float64 {
			if gpus > 4 {
				return 0
			}
			return length / 4 * float64((3+gpus)/gpus)
		}
		rows = append(rows, row)
	}
	return rows
}

func widthsOf(o Grid, rows []*report.Row, models []string) (all []int) {
	o.Seeds = 1
	o.Parallel = len(models)
	w := o.widen(o.left(rows), models)
	for _, row := range rows {
		all = append(all, w.of(row))
	}
	return all
}

func TestTheLongestRunsGetMoreGPUsIfThatEndsTheSweepSooner(t *testing.T) {
	for name, c := range map[string]struct {
		seconds []float64
		models  []string
		want    []int
	}{
		"one long run":          {[]float64{10, 100, 10, 10}, equalSlots(4), []int{1, 4, 1, 1}},
		"and enough short ones": {[]float64{25, 100, 25, 25, 25}, equalSlots(4), []int{1, 2, 1, 1, 1}},
		"two as long":           {[]float64{100, 100, 1, 1}, equalSlots(4), []int{2, 2, 1, 1}},
		"equal runs":            {[]float64{10, 10, 10, 10}, equalSlots(4), []int{1, 1, 1, 1}},
		"too little to gain":    {[]float64{100, 97, 97, 97}, equalSlots(4), []int{1, 1, 1, 1}},
		"no more than shards":   {[]float64{1000, 1, 1, 1, 1, 1, 1, 1}, equalSlots(8), []int{4, 1, 1, 1, 1, 1, 1, 1}},
		"two models":            {[]float64{100, 1, 1, 1}, []string{"a", "b", "a", "b"}, []int{2, 1, 1, 1}},
		"all different":         {[]float64{100, 1}, []string{"a", "b"}, []int{1, 1}},
		"one at a time":         {[]float64{100, 1}, equalSlots(1), []int{1, 1}},
	} {
		require.Equal(t, c.want, widthsOf(Grid{}, divisibleRows(c.seconds...), c.models), name)
	}
}

func TestStatedWorkersAndDevicesHold(t *testing.T) {
	for name, change := range map[string]func(*testing.T, *Grid, *report.Row){
		"--workers":       func(_ *testing.T, o *Grid, _ *report.Row) { o.Workers = 1 },
		"one in a recipe": func(_ *testing.T, _ *Grid, row *report.Row) { row.Chosen = map[string]string{"workers": "1"} },
		"two in a recipe": func(_ *testing.T, _ *Grid, row *report.Row) { row.Runs[0].Recipe.Workers = 2 },
		"devices":         func(t *testing.T, _ *Grid, _ *report.Row) { t.Setenv("METRIX_DEVICES", "1") },
		"another engine":  func(_ *testing.T, _ *Grid, row *report.Row) { row.Runs[0].Recipe.Engine.Name = "cuda" },
		"tasks":           func(_ *testing.T, o *Grid, _ *report.Row) { o.Tasks = rendezvous.Job{Size: 2} },
	} {
		t.Run(name, func(t *testing.T) {
			rows := divisibleRows(100, 1)
			var o Grid
			require.Equal(t, []int{2, 1}, widthsOf(o, rows, equalSlots(2)))
			change(t, &o, rows[0])
			require.Equal(t, []int{1, 1}, widthsOf(o, rows, equalSlots(2)))
		})
	}
}

// wideSchedule trains some rows on GPUs of some models, and returns its slots.
func wideSchedule(t *testing.T, rows []*report.Row, models []string) (*schedule, []launch.Settings) {
	s := scheduleOf(t, machineGPUs{len(models), func(int) bool { return false }, models}, nil)
	s.Parallel = len(models)
	s.queue = s.newQueue(rows, nil)
	s.widths = s.widen(s.queue.waiting, models)
	return s, s.Grid.slots(launch.Settings{}, s.queue.waiting, s.gpus)
}

func TestAScheduleKeepsItsTimetableAndSharesNoGPU(t *testing.T) {
	draw := random.Of(1, random.ShardDeal)
	widened := 0
	for range 6 {
		var seconds []float64
		for range 6 {
			seconds = append(seconds, float64(4*(1+draw.IntN(5000))<<draw.IntN(6)))
		}
		var models []string
		for range 5 {
			models = append(models, fmt.Sprint(draw.IntN(2)))
		}
		synctest.Test(t, func(t *testing.T) {
			s, slots := wideSchedule(t, divisibleRows(seconds...), models)
			widened += len(s.widths)
			planned := simulateSchedule(s.queue.waiting, models, s.widths, s.widths.length).end()
			require.LessOrEqual(t, planned, simulateSchedule(s.queue.waiting, models, nil, lengthOf).end())
			var inUse sync.Map
			s.train = func(r *assignedRun, share launch.Settings) (*scoring.Result, error) {
				for _, gpu := range share.Cards {
					_, shared := inUse.LoadOrStore(gpu, true)
					assert.False(t, shared)
					assert.Equal(t, models[share.Cards[0]], models[gpu])
					defer inUse.Delete(gpu)
				}
				<-time.After(time.Duration(r.row.LengthOn(len(share.Cards))) * time.Second)
				return &scoring.Result{Finished: true}, nil
			}
			began := time.Now()
			require.NoError(t, s.trainAll(t.Context(), t.Context(), slots))
			require.Equal(t, planned, time.Since(began).Seconds())
		})
	}
	require.Positive(t, widened)
}

func TestARunThatFailsOnSeveralGPUsGoesOnWithOne(t *testing.T) {
	s, slots := wideSchedule(t, divisibleRows(100, 1), equalSlots(2))
	var mu sync.Mutex
	var tried []int
	s.train = func(_ *assignedRun, share launch.Settings) (*scoring.Result, error) {
		mu.Lock()
		defer mu.Unlock()
		tried = append(tried, len(share.Cards))
		if share.Devices == "2" {
			return nil, errors.New("NCCL has failed")
		}
		return &scoring.Result{Finished: true}, nil
	}
	require.NoError(t, s.trainAll(t.Context(), t.Context(), slots))
	require.Equal(t, []int{2, 1, 1}, tried)
	require.Zero(t, report.Tabulate(s.queue.rows).Failed())
}

func TestARunTakesFewerGPUsIfTheOthersAreRetired(t *testing.T) {
	s, slots := wideSchedule(t, divisibleRows(1, 1, 1), equalSlots(3))
	s.widths = widths{s.queue.rows[1]: 3}
	s.gpus.isBusy = func(gpu int) bool { return gpu == 0 }
	var onSeveral []int
	s.train = func(_ *assignedRun, share launch.Settings) (*scoring.Result, error) {
		if len(share.Cards) > 1 {
			onSeveral = share.Cards
		}
		if slices.Contains(share.Cards, 0) {
			return nil, errors.New("out of memory")
		}
		return &scoring.Result{Finished: true}, nil
	}
	require.NoError(t, s.trainAll(t.Context(), t.Context(), slots))
	require.Equal(t, []int{1, 2}, onSeveral)
}

func TestThePlanOfThePublishedTableWidensItsLongestRow(t *testing.T) {
	o := grid(t)
	o.Set = []string{"model.pretrained=", "engine.name=xla"}
	o.Target = func(*recipe.Recipe) (bool, bool) { return true, true }
	o.Parallel = 8
	rows, err := o.Rows(t.Context(), []string{"published/sop"}, nil)
	require.NoError(t, err)
	var jobs []*job.Job
	for _, row := range rows {
		j, err := o.Check(t.Context(), row)
		require.NoError(t, err)
		jobs = append(jobs, j)
	}
	wide := o.Estimate(t.Context(), rows, jobs)
	require.Regexp(t, `sop_oml_vit_s16 gets [2-8] GPUs`, wide.Report().String())
	require.Equal(t, 8, wide.Total.GPUs)

	o.Workers = 1
	narrow := o.Estimate(t.Context(), rows, jobs)
	require.NotContains(t, narrow.Report().String(), " gets ")
	require.Less(t, wide.Total.H100, 0.7*narrow.Total.H100)
	require.Greater(t, wide.Total.Busy, narrow.Total.Busy)

	widened := 0
	for i, row := range wide.Rows {
		if row.Widened != nil {
			widened++
			require.Less(t, row.Widened.H100, row.H100)
			require.Equal(t, fmt.Sprintf("%.1f", row.Widened.H100), wide.Cells()[1+i][h100Column])
		}
		require.Equal(t, narrow.Rows[i].H100, row.H100, "scripts read the hours of one GPU")
		require.Equal(t, 1, row.Runs)
	}
	require.Positive(t, widened)
}
