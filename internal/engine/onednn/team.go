package onednn

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/metrixml/metrix/internal/numeric/processors"
)

// spinTime is how long a worker polls for the next section before it sleeps. Most waits are shorter.
const spinTime = 200 * time.Microsecond

// team is the workers of a forward pass of few rows. Its sections take about as long as it takes to wake a thread, so the workers stay
// awake from the first section to the last. No section waits for a worker that has taken none of its tasks.
type team struct {
	r        *execution
	sections []*section
	progress []progress // by section

	current atomic.Int64 // the section whose tasks may begin; len(sections) at the end
	failed  atomic.Bool
	opened  sync.Cond // current has grown
}

// progress counts the tasks of a section.
type progress struct{ taken, done atomic.Int64 }

// take returns the index of the next task that no worker has taken. It is past the last task if none is left.
func (p *progress) take() int { return int(p.taken.Add(1)) - 1 }

// runAsTeam goes through the sections, and returns the first error.
func (r *execution) runAsTeam(sections []*section) error {
	t := &team{r: r, sections: sections, progress: make([]progress, len(sections))}
	t.opened.L = new(sync.Mutex)
	mostTasks := 1
	for _, s := range sections {
		mostTasks = max(mostTasks, s.taskCount())
	}
	workers := r.p.freeWorkers()
	workers = workers[:min(len(workers), mostTasks, processors.Cores())] // A worker that polls must not keep another from computing.
	t.open(0)
	var others sync.WaitGroup
	for i := 1; i < len(workers); i++ {
		others.Go(func() { t.work(i) })
	}
	t.work(0)
	others.Wait()
	return takeError(workers)
}

// work takes tasks for the worker with a number, until the pass ends or another replica needs its thread.
func (t *team) work(number int) {
	w := t.r.p.workers[number]
	for at := t.await(0); at < len(t.sections); at = t.await(at + 1) {
		// The spare workers have the highest numbers, and program.freeWorkers leaves them out while another replica computes.
		if number >= len(t.r.p.freeWorkers()) {
			return
		}
		s, p := t.sections[at], &t.progress[at]
		for i := p.take(); i < s.taskCount(); i = p.take() {
			if w.err == nil {
				t.r.runTask(s, w, i)
			}
			if w.err != nil {
				t.failed.Store(true)
			}
			// Whoever completes the last task ends the section. After an error, tasks are still counted, so that the section does end.
			if int(p.done.Add(1)) == s.taskCount() {
				t.finish(at)
			}
		}
	}
}

// finish ends a section whose tasks are all done: it runs what follows them, and opens the next section. A failure ends the pass instead.
func (t *team) finish(at int) {
	if t.failed.Load() {
		t.open(len(t.sections))
		return
	}
	t.r.conclude(t.sections[at])
	t.open(at + 1)
}

// open lets the workers begin a section, or the next one that has tasks.
func (t *team) open(at int) {
	for ; at < len(t.sections) && t.sections[at].taskCount() == 0; at++ {
		t.r.conclude(t.sections[at])
	}
	t.opened.L.Lock()
	defer t.opened.L.Unlock()
	t.current.Store(int64(at))
	t.opened.Broadcast()
}

// await returns the current section as soon as that is the given one or a later one.
func (t *team) await(at int) int {
	for began := time.Now(); time.Since(began) < spinTime; {
		if now := int(t.current.Load()); now >= at {
			return now
		}
	}
	t.opened.L.Lock()
	defer t.opened.L.Unlock()
	for int(t.current.Load()) < at {
		t.opened.Wait()
	}
	return int(t.current.Load())
}
