package rundir

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"sync"
	"time"
)

// Additions are what a step or an evaluation adds to the files that people follow. Progress has the worker's step and all its
// lines of the step log, so a later one replaces an earlier one.
type Additions struct {
	Progress
	Events []byte // for TensorBoard
	Split  []byte // the new text of the stored split, or nil
}

// backlog has the additions that are not written yet.
type backlog struct {
	sync.Mutex
	Additions
	hasNews   bool // additions have come since the last write began
	isWriting bool // a goroutine is writing the backlog
}

// MaxEvents bounds the bytes of events that are kept while the output folder cannot be written.
const MaxEvents = 16 << 20

// After appending, a writer pauses for a multiple of the time that the append took, within limits. So a slow file server gets
// fewer requests.
const (
	appendPauseFactor = 10
	leastAppendPause  = 25 * time.Millisecond
	mostAppendPause   = time.Second
)

// Append queues additions, and never blocks. They are written in the background if the output can be appended to, and otherwise
// with the next batch. Only a batch makes them durable.
func (w *Writer) Append(a Additions) {
	b := &w.backlog
	b.Lock()
	defer b.Unlock()
	b.Progress = a.Progress
	if len(b.Events) < MaxEvents {
		b.Events = append(b.Events, a.Events...)
	}
	if a.Split != nil {
		b.Split = a.Split
	}
	b.hasNews = true
	// remote is set if the output is in an object store, which cannot be appended to.
	if !b.isWriting && w.remote == nil {
		b.isWriting = true
		go w.appendAll()
	}
}

// AppendFails reports whether the last additions could not be written. A batch finds out why.
func (w *Writer) AppendFails() bool { return w.appendFails.Load() }

// appendAll writes the backlog until nothing new has come, or the writer is closed.
func (w *Writer) appendAll() {
	for w.backlog.takeNews() {
		began := time.Now()
		_ = w.withLog(func() error { return w.writeAdditions(w.backlog.peek().Progress, new(Receipt)) }) // see AppendFails
		select {
		case <-w.closed:
			return
		case <-time.After(min(max(appendPauseFactor*time.Since(began), leastAppendPause), mostAppendPause)):
		}
	}
}

// takeNews reports whether there are new additions, and resets that flag. If there are none, it also clears isWriting.
func (b *backlog) takeNews() bool {
	b.Lock()
	defer b.Unlock()
	b.isWriting = b.hasNews
	b.hasNews = false
	return b.isWriting
}

func (b *backlog) peek() Additions {
	b.Lock()
	defer b.Unlock()
	return b.Additions
}

// remove forgets what has been written.
func (b *backlog) remove(written Additions) {
	b.Lock()
	defer b.Unlock()
	b.Events = b.Events[len(written.Events):]
	if bytes.Equal(b.Split, written.Split) {
		b.Split = nil
	}
}

// withLog calls do with exclusive access to the step log and the event file.
func (w *Writer) withLog(do func() error) error {
	select {
	case <-w.closed:
		return fs.ErrClosed
	case w.logInUse <- struct{}{}:
	}
	defer func() { <-w.logInUse }()
	return do()
}

// writeAdditions writes the files of the backlog to the local folder, and merges lines into the step log. It must be called
// inside withLog.
func (w *Writer) writeAdditions(p Progress, r *Receipt) (err error) {
	defer func() { w.appendFails.Store(err != nil) }()
	// reachDisk does nothing, except in simulations of disk faults.
	if err := w.reachDisk(); err != nil {
		return err
	}
	a := w.backlog.peek()
	if a.Split != nil {
		if err := WriteSplit(w.out, a.Split); err != nil {
			return err
		}
	}
	err = w.log.write(p) // before the events, which may take all the room that a disk has left
	if err := w.events.Append(a.Events); err != nil {
		r.Warning = errors.Join(r.Warning, fmt.Errorf("the TensorBoard events could not be written: %w", err))
		// The events stay in the backlog for the next attempt.
		a.Events = nil
	}
	w.backlog.remove(a)
	return err
}
