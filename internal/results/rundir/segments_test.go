package rundir

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/results/tfevents"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/simstore"
	"github.com/metrixml/metrix/run"
)

// simulatedWriter opens a writer of a simulated bucket.
func simulatedWriter(t *testing.T, service *simstore.Store, name string) *Writer {
	ctx := service.Client(name).Context(t.Context())
	folder, err := bucket.Open(ctx, "sim://bucket")
	require.NoError(t, err)
	w := NewWriter(ctx, t.TempDir(), folder, name)
	t.Cleanup(w.Close)
	return w
}

// padded returns the lines of some steps, which have so many bytes each.
func padded(first, last run.Step, size int) (l Lines) {
	for s := first; s <= last; s++ {
		text := append(bytes.Repeat([]byte(" "), size-1), '\n')
		copy(text, fmt.Sprintf(`{"step":%d,"loss":{"total":1}}`, s))
		l = append(l, newLine(&scoring.StepRecord{Step: s, Loss: &scoring.Loss{Total: 1}}, text))
	}
	return l
}

// A run takes five steps a second, with the usual 300 bytes of log and 150 of events each. METRIX_CHAOS_SEEDS makes it 500 000 steps long.
func TestALongLogIsUploadedAFewTimes(t *testing.T) {
	const batch, lineBytes, eventBytes = 100, 300, 150
	steps := 20_000
	if os.Getenv("METRIX_CHAOS_SEEDS") != "" {
		steps = 500_000
	}
	synctest.Test(t, func(t *testing.T) {
		service := simstore.New(simstore.Amazon(), 0)
		var moved atomic.Int64
		service.Served = func(r simstore.Request, _ int) { moved.Add(int64(r.Bytes)) }
		w, lines := simulatedWriter(t, service, "w"), padded(1, run.Step(steps), lineBytes)
		for done := batch; done <= steps; done += batch {
			time.Sleep(20 * time.Second)
			p := Progress{Step: run.Step(done), Lines: lines[:done], Final: done == steps}
			w.Append(Additions{Progress: p, Events: make([]byte, batch*eventBytes)})
			store(t, w, Batch{Progress: p})
			if done*lineBytes <= shortLogBytes {
				require.Equal(t, done*lineBytes, len(service.Snapshot()[journalFileName]), "a short log is current")
			}
		}
		objects, events := service.Snapshot(), 0
		require.True(t, bytes.Equal(lines.Text(), objects[journalFileName]))
		delete(objects, journalFileName)
		for name, content := range objects {
			require.Contains(t, name, tfevents.Prefix)
			events += len(content)
		}
		require.InDelta(t, steps*eventBytes, events, float64(50*len(objects)), "each file has a header")
		multiple := float64(moved.Load()) / float64(steps*lineBytes)
		t.Logf("%d steps move %d MB with their events, %.1f times the size of the log", steps, moved.Load()/1e6, multiple)
		require.Less(t, multiple, 15.0)
	})
}

// A writer is killed while steps 31 to 34 are in segments.
func TestSegmentsArePartOfTheLog(t *testing.T) {
	lines := slices.Concat(padded(1, 30, tinyLogBytes/20), padded(31, 36, 100))
	upTo := func(step run.Step) Progress { return Progress{Step: step, Lines: lines[step-2 : step]} }
	for name, c := range map[string]struct {
		next Batch
		want Lines
	}{
		"stopped":     {Batch{Progress: upTo(34), WholeLog: true}, lines[:34]},
		"continued":   {Batch{Progress: Progress{Step: 36, Lines: lines[34:], Final: true}}, lines},
		"shortened":   {Batch{Progress: Progress{Step: 32, Final: true}}, lines[:32]},
		"rolled back": {Batch{Progress: Progress{Step: 32, Lines: logged(t, 2, 32)}}, lines[:31].With(logged(t, 2, 32))},
	} {
		synctest.Test(t, func(t *testing.T) {
			service := simstore.New(simstore.Amazon(), 0)
			killed, next := simulatedWriter(t, service, "killed"), simulatedWriter(t, service, "next")
			store(t, killed, Batch{Progress: Progress{Step: 30, Lines: lines[:30]}})
			store(t, killed, Batch{Progress: upTo(32)})
			store(t, killed, Batch{Progress: upTo(34)})
			require.Len(t, service.Snapshot(), 3)
			mirror, copied := &Mirror{Folder: next.remote.Folder, local: t.TempDir()}, t.TempDir()
			require.NoError(t, mirror.Pull(t.Context()))
			require.Equal(t, stepsOf(lines[:34].Records()), stepsIn(t, mirror.local))
			require.NoError(t, Copy(t.Context(), mirror.Folder, copied))

			store(t, next, c.next)
			require.NoError(t, mirror.Push(t.Context()))
			require.Len(t, service.Snapshot(), 1, name)
			require.NoError(t, mirror.Pull(t.Context()))
			onDisk := NewWriter(t.Context(), copied, nil, "")
			defer onDisk.Close()
			store(t, onDisk, c.next)
			for _, out := range []string{mirror.local, copied} {
				require.True(t, string(c.want.Text()) == textOf(t, out, journalFileName), name)
				require.Empty(t, segmentsIn(out), name)
			}
		})
	}
}

// Two writers take turns. The one that ends the run finds the segment of the other, and stores its checkpoint before the whole log.
func TestTheLastWriterJoinsAllSegments(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		service := simstore.New(simstore.Google(), 0)
		writers := []*Writer{simulatedWriter(t, service, "a"), simulatedWriter(t, service, "b")}
		lines := slices.Concat(padded(1, 1, shortLogBytes+1), padded(2, 5, 100))
		for i := range 4 {
			store(t, writers[i%2], Batch{Progress: Progress{Step: run.Step(i + 1), Lines: lines[i : i+1]}})
		}
		service.Served = func(r simstore.Request, _ int) {
			if r.Changes() && r.Name == journalFileName {
				assert.NotEmpty(t, service.Snapshot()[stepName(checkpointsName, 5)+"/"+manifestName])
				assert.True(t, writers[0].Transferring())
			}
		}
		last := evaluated(5, lines[4:])
		last.Final = true
		store(t, writers[0], last)
		require.True(t, bytes.Equal(lines.Text(), service.Snapshot()[journalFileName]))
	})
}
