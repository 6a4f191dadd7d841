package rundir

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"sync"
	"time"
)

// Additions are what a step or an evaluation adds to the files that people watch during a run. The Progress and the Split of later
// additions replace the earlier ones, whereas Events accumulate.
type Additions struct {
	Progress        // the worker's step, and all its lines of the step log
	Events   []byte // encoded records to append to TensorBoard's event file
	Split    []byte // the new text of the stored split, or nil
}

// backlog has the additions that are not written yet. Its Progress stays after a write, since the log skips the lines that it has.
type backlog struct {
	sync.Mutex
	Additions
	hasNews   bool // additions have come since the last write began
	isWriting bool // a goroutine is writing the backlog
}

// MaxEvents bounds the bytes of events that are kept while the output folder cannot be written. Later events are dropped.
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

// appendAll writes the backlog until nothing new has come, or the writer is closed. It runs on a goroutine of its own, of
// which isWriting allows one at a time.
func (w *Writer) appendAll() {
	for w.backlog.takeNews() {
		began := time.Now()
		// The error and the receipt's warnings are dropped. AppendFails shows a failure, and the next batch reports its cause.
		_ = w.withLog(func() error { return w.writeAdditions(w.backlog.peek().Progress, new(Receipt)) })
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

// peek returns the additions, and leaves them in the backlog.
func (b *backlog) peek() Additions {
	b.Lock()
	defer b.Unlock()
	return b.Additions
}

// forgetWritten drops additions that peek has returned, and keeps what has come since: further events, or another split. It must be
// called within the same withLog as peek, so that written.Events is still the beginning of b.Events.
func (b *backlog) forgetWritten(written Additions) {
	b.Lock()
	defer b.Unlock()
	b.Events = b.Events[len(written.Events):]
	if bytes.Equal(b.Split, written.Split) {
		b.Split = nil
	}
}

// withLog calls do with exclusive access to the step log and the event file. The lock is the channel logInUse, so that closing
// the writer ends the wait for it.
func (w *Writer) withLog(do func() error) error {
	select {
	case <-w.closed:
		return fs.ErrClosed
	case w.logInUse <- struct{}{}:
	}
	defer func() { <-w.logInUse }()
	return do()
}

// writeAdditions writes the backlog's split and events to the local folder, and merges the lines of progress into the step log. A failure
// of the events is only a warning in the receipt. It must be called inside withLog.
func (w *Writer) writeAdditions(progress Progress, receipt *Receipt) (err error) {
	defer func() { w.appendFails.Store(err != nil) }()
	// reachDisk does nothing, except in simulations of disk faults.
	if err := w.reachDisk(); err != nil {
		return err
	}
	if err := w.dropOutdatedResult(progress.Step); err != nil {
		return err
	}
	pending := w.backlog.peek()
	if pending.Split != nil {
		if err := WriteSplit(w.out, pending.Split); err != nil {
			return err
		}
	}
	err = w.log.write(progress) // The log goes before the events, which may take all the room that a disk has left.
	if err := w.events.Append(pending.Events); err != nil {
		receipt.Warning = errors.Join(receipt.Warning, fmt.Errorf("the TensorBoard events could not be written: %w", err))
		// The events stay in the backlog for the next attempt.
		pending.Events = nil
	}
	w.backlog.forgetWritten(pending)
	return err
}
