package parts

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"os"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/clock"
	"github.com/metrixml/metrix/internal/storage/simstore"
)

const simulatedAddress = "sim://bucket"

// world runs real jobs on a simulated store. After every write and deletion, it checks that the published result is whole.
type world struct {
	*simstore.Trace
	t     *testing.T
	store *simstore.Store
	tasks sync.WaitGroup

	partTime, finishTime time.Duration
	padding              int // bytes at the end of each part

	mu        sync.Mutex
	manifest  *Manifest
	published map[string]bool // the hashes of all jobs that a manifest has named
	created   map[string]bool // the parts that are in the store
	requests  map[simstore.Verb]int
	throttled int
	begun     int // calls of Job.Write
	finishes  int
	failures  []error
	notes     []string
}

func simulate(t *testing.T, service simstore.Service, seed uint64, run func(*world)) {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	synctest.Test(t, func(t *testing.T) {
		w := &world{
			Trace: simstore.NewTrace(t, seed), t: t, store: simstore.New(service, seed),
			published: map[string]bool{}, created: map[string]bool{}, requests: map[simstore.Verb]int{},
		}
		w.store.Served = w.served
		defer w.tasks.Wait()
		run(w)
	})
}

func (w *world) served(r simstore.Request, status int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.requests[r.Verb]++
	if status == w.store.Throttled {
		w.throttled++
	}
	e, _ := parseEntry(r.Name)
	if !r.Changes() || e.kind == markFile {
		return
	}
	w.Printf("%s: %s %s: %d", r.Client, r.Verb, r.Name, status)
	if status != http.StatusOK {
		return
	}
	if e.kind == partFile && w.store.Conditions == simstore.Enforced {
		assert.False(w.t, r.Verb != simstore.Delete && w.created[r.Name], "%s is overwritten", r.Name)
		w.created[r.Name] = r.Verb != simstore.Delete
	}
	if r.Name == ManifestName || w.manifest != nil && e.kind == partFile {
		w.checkWhole(w.store.Snapshot())
	}
}

func (w *world) checkWhole(objects map[string][]byte) {
	m, err := parseManifest(objects[ManifestName])
	if w.t.Failed() || !assert.NoError(w.t, err) {
		return
	}
	if w.manifest != nil && !m.Same(w.manifest) && w.store.Conditions == simstore.Enforced {
		assert.Contains(w.t, m.Obsolete, w.manifest.ID, "a commit replaces one that it has not seen")
	}
	w.manifest = m
	w.published[m.Job] = true
	for part, name := range m.Parts {
		if !bytes.HasPrefix(objects[name], fmt.Appendln(nil, m.Job, part)) {
			w.Printf("THE RESULT IS NOT WHOLE")
			w.t.Errorf("the manifest names %s, which is missing or wrong", name)
		}
	}
}

// job returns the update to some data.
func (w *world) job(data string, parts int) Job {
	j := Job{Address: simulatedAddress, ID: data, Parts: parts, Ext: ".txt", Supersede: true}
	j.Write = func(ctx context.Context, part int, f *os.File) error {
		w.locked(func() { w.begun++ })
		_, err := f.Write(append(fmt.Appendln(nil, j.hash(), part), make([]byte, w.padding)...))
		return cmp.Or(err, clock.Sleep(ctx, w.partTime))
	}
	j.Finish = func(ctx context.Context, _ *Folder, _ *Manifest) error {
		w.locked(func() { w.finishes++ })
		return clock.Sleep(ctx, w.finishTime)
	}
	j.Note = func(format string, args ...any) {
		w.locked(func() { w.notes = append(w.notes, fmt.Sprintf(format, args...)) })
	}
	return j
}

func (w *world) locked(change func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change()
}

// start runs a task after a while. Like a command, it replaces the result that it finds first.
func (w *world) start(c *simstore.Client, j Job, task Task, after time.Duration) (terminate func()) {
	ctx, cancel := context.WithTimeout(c.Context(w.t.Context()), 3*time.Hour)
	w.tasks.Go(func() {
		defer cancel()
		_ = clock.Sleep(ctx, after)
		folder, err := Open(ctx, j.Address)
		if err == nil {
			j.Replaces, err = folder.Current(ctx)
		}
		if err == nil {
			_, err = j.Do(ctx, task)
		}
		w.Printf("%v ends with data %s: %v", c, j.ID, err)
		assert.NotErrorIs(w.t, ctx.Err(), context.DeadlineExceeded)
		assert.NotContains(w.t, fmt.Sprint(err), "has deleted parts", "those of a live job")
		w.locked(func() {
			assert.True(w.t, err != nil || w.published[j.hash()], "%v succeeds without a result", c)
			if err != nil {
				w.failures = append(w.failures, err)
			}
		})
	})
	return cancel
}

// run starts all tasks of a job within some time, and returns how long they take.
func (w *world) run(j Job, tasks int, spread time.Duration) time.Duration {
	start := time.Now()
	for rank := range tasks {
		after := spread * time.Duration(rank*37%tasks) / time.Duration(tasks)
		w.start(w.store.Client(fmt.Sprint(j.ID, rank)), j, Task{rank, tasks}, after)
	}
	w.tasks.Wait()
	return time.Since(start)
}

func (w *world) requireOnly(j Job) {
	w.t.Helper()
	require.Equal(w.t, j.hash(), w.manifest.Job)
	require.ElementsMatch(w.t, append([]string{ManifestName}, w.manifest.Parts...), slices.Collect(maps.Keys(w.store.Snapshot())))
}
