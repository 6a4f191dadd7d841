package sweep

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/cluster/launch"
	"github.com/metrixml/metrix/internal/results/claim"
	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/storage/bucket"
)

// An outage begins with a sweep of three runs, whose limit is ten minutes.
func TestASweepWaitsForAnOutageOnce(t *testing.T) {
	const limit = 10 * time.Minute
	for name, c := range map[string]struct {
		away             string // which probe fails
		failure          error  // the error of the runs during the outage
		lasts, stop      time.Duration
		finished, failed int
		want             error
		took             time.Duration
	}{
		"the output returns":      {away: "output", lasts: time.Minute, finished: 3, took: time.Minute},
		"the data returns":        {away: "data", lasts: time.Minute, finished: 3, took: time.Minute},
		"only the run notices":    {failure: bucket.ErrRefused, lasts: time.Minute, finished: 3, took: time.Minute},
		"the output stays away":   {away: "output", lasts: time.Hour, want: errOutage, took: limit},
		"the data stays away":     {away: "data", lasts: time.Hour, failed: 3, took: limit},
		"the runs are to blame":   {lasts: time.Hour, failed: 3},
		"the user stops the wait": {away: "output", lasts: time.Hour, stop: time.Minute, want: cli.ErrInterrupted, took: time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				probeOf := func(what string) []probe {
					return []probe{func(context.Context) error {
						if what == c.away && time.Since(began) < c.lasts {
							return errors.New("it is away")
						}
						return nil
					}}
				}
				s := scheduleOf(t, machineGPUs{}, nil)
				s.outageWaiter = &outageWaiter{limit: limit, sharedProbes: probeOf("output"), probesOfRow: map[*report.Row][]probe{}}
				for _, row := range s.queue.rows {
					s.outageWaiter.probesOfRow[row] = probeOf("data")
				}
				waiting, cancel := context.WithCancel(t.Context())
				defer cancel()
				if c.stop > 0 {
					time.AfterFunc(c.stop, cancel)
				}
				s.train = func(r *assignedRun, _ launch.Settings) (*scoring.Result, error) {
					return &scoring.Result{Finished: true}, s.outageWaiter.do(waiting, r.row, func() error {
						if time.Since(began) < c.lasts {
							return errors.Join(errors.New("the run has failed"), c.failure)
						}
						return nil
					})
				}
				require.ErrorIs(t, s.trainAll(t.Context(), waiting, []launch.Settings{{}}), c.want)
				require.InDelta(t, c.took, time.Since(began), float64(lastPause))
				require.Equal(t, c.failed, report.Tabulate(s.queue.rows).Failed())
				require.Len(t, s.Grid.left(s.queue.rows), 3-c.finished)
			})
		})
	}
}

func TestAnEmptyMountPointIsAway(t *testing.T) {
	data := t.TempDir()
	require.ErrorContains(t, probePlace(t.Context(), data), "is empty")
	file := filepath.Join(data, "images.pack")
	require.Error(t, probePlace(t.Context(), file))
	require.NoError(t, os.WriteFile(file, nil, 0o666))
	require.NoError(t, errors.Join(probePlace(t.Context(), data), probePlace(t.Context(), file)))
}

// An outage keeps a claim from being removed, and its process lives on.
func TestOwnClaimsThatWereLeftBlockNothing(t *testing.T) {
	q := queueOf(t.TempDir(), 0)
	r, err := q.next(t.Context())
	require.NoError(t, err)
	file := filepath.Join(q.out, claim.Dir, r.lease.Name()+".json")
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	restore := func() {
		require.NoError(t, errors.Join(os.MkdirAll(filepath.Dir(file), 0o777), os.WriteFile(file, text, 0o666)))
	}
	q.giveBack(r)
	restore()
	require.Empty(t, q.observe(t.Context()))
	require.NoFileExists(t, file)

	if _, err := os.Stat("/proc/self"); err != nil {
		t.Skip("without /proc, such a claim expires")
	}
	restore()
	require.NoError(t, removeOwnClaims(t.Context(), claim.OnDisk(q.out)))
	require.NoFileExists(t, file)
}

// The bucket is a folder. After a run, it has the table, and the sweep has fetched that run's scores and nothing else.
func TestTheBucketHasTheTableAfterEachRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := t.TempDir()
		out := "file://" + store
		stored, err := rundir.OpenMirror(t.Context(), &out)
		require.NoError(t, err)
		o := Grid{Seeds: 1}
		o.Out = out
		q := o.newQueue(queueOf(out, 0).rows, stored)
		defer q.retryTable(t.Context())()
		finish := func() error {
			r, err := q.next(t.Context())
			require.NoError(t, err)
			folder := filepath.Join(store, filepath.Base(r.Out))
			require.NoError(t, os.Mkdir(folder, 0o777))
			require.NoError(t, os.WriteFile(rundir.ResultFile(folder), []byte(`{"finished": true}`), 0o666))
			require.NoError(t, os.WriteFile(filepath.Join(folder, "steps.jsonl"), nil, 0o666))
			result, err := q.result(t.Context(), r)
			require.NoError(t, err)
			require.NoFileExists(t, filepath.Join(r.Out, "steps.jsonl"))
			return q.end(t.Context(), r, result, "")
		}
		page := report.TableFile(store, "md")
		hasRow := func(i int) {
			text, err := os.ReadFile(page)
			require.NoError(t, err)
			require.Contains(t, string(text), fmt.Sprintf("row%d | 1 of 1", i))
		}
		require.NoError(t, finish())
		hasRow(0)

		require.NoError(t, errors.Join(os.Remove(page), os.MkdirAll(filepath.Join(page, "obstacle"), 0o777)))
		require.Error(t, finish())
		require.NoError(t, os.RemoveAll(page))
		time.Sleep(lastPause)
		synctest.Wait()
		hasRow(1)

		require.NoError(t, os.WriteFile(filepath.Join(out, "row0", "recipe.yaml"), nil, 0o666))
		require.NoError(t, stored.Discard(t.Context()))
		require.NoFileExists(t, filepath.Join(store, "row0", "recipe.yaml"), "an old copy replaces nothing")
	})
}
