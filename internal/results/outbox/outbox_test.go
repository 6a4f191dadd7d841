package outbox

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// world is a box, with the writes that were asked for and that no stored batch has covered since.
type world struct {
	Box
	now         time.Time
	owed, taken Writes // taken is the part of owed that the batch in flight covers
	batch       Writes
}

func (w *world) ask(writes Writes) {
	w.Add(writes)
	w.owed |= writes
	w.taken &^= writes
}

func (w *world) begin(t *testing.T, compared bool) {
	batch := w.Next(w.now, compared)
	if batch == 0 {
		return
	}
	if w.batch != 0 || !batch.Has(Log) || batch.Has(Checkpoint) && !compared {
		t.Fatalf("batch %b begins in %+v", batch, w)
	}
	w.Begin(w.now, batch)
	w.batch = batch
	w.taken = batch
}

// end ends the batch in flight, if there is one.
func (w *world) end(outcome func()) {
	if w.batch != 0 {
		outcome()
	}
	w.batch = 0
	w.taken = 0
}

func (w *world) store() {
	w.owed &^= w.taken
	w.end(w.Stored)
}

func TestNoOrderOfEventsLosesAWrite(t *testing.T) {
	events := []func(*world){
		func(w *world) { w.ask(Log) },
		func(w *world) { w.ask(Scores | Checkpoint) },
		func(w *world) { w.begin(t, true) },
		func(w *world) { w.begin(t, false) },
		func(w *world) { w.store() },
		func(w *world) { w.end(func() { w.Failed(w.now) }) },
		func(w *world) { w.end(func() { w.Deferred(w.now) }) },
		func(w *world) { w.end(w.Reopen) },
		func(w *world) { w.Faulted(w.now) },
		func(w *world) { w.now = w.now.Add(longestPause) },
	}
	var explore func(w world, depth int)
	explore = func(w world, depth int) {
		for i := 0; depth > 0 && i < len(events); i++ {
			next := w
			events[i](&next)
			explore(next, depth-1)
		}
		for range 3 { // the batch in flight, the log alone, and the rest
			w.store()
			w.now = w.now.Add(longestPause)
			w.begin(t, true)
		}
		if w.owed != 0 || w.Unstored() != 0 || w.Failing() {
			t.Fatalf("a folder that works has not taken everything: %+v", w)
		}
	}
	explore(world{now: time.Unix(1000, 0)}, 6)
}

func TestRank0YieldsOnlyAfterALaterFailure(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	var b Box
	b.Faulted(at(0))
	require.False(t, b.SeeksWriter(at(4), 5*time.Second))
	require.True(t, b.SeeksWriter(at(5), 5*time.Second))
	b.Begin(at(5), Log)
	require.False(t, b.Offer(at(6)))
	b.Failed(at(7))
	require.False(t, b.Offer(at(7)), "that attempt began during the outage")
	b.Begin(at(8), Log)
	b.Failed(at(9))
	require.True(t, b.Offer(at(9)))
	require.False(t, b.SeeksWriter(at(9), 5*time.Second), "the patience has doubled")
}

func TestASuccessorMakesUpForRank0(t *testing.T) {
	var b Box
	now := time.Unix(1000, 0)
	b.Follow(now, Checkpoint|Result)
	require.Equal(t, Log|Checkpoint, b.Next(now, true))
	b.Follow(now, 0)
	b.Stepped(now.Add(59*time.Second), time.Minute)
	require.Equal(t, Log, b.Due())
	b.Stepped(now.Add(time.Minute), time.Minute)
	require.Equal(t, Log|Checkpoint, b.Due())
}
