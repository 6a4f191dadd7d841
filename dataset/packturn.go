package dataset

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/metrixml/metrix/internal/storage/parts"
)

// All tasks find the last part at about the same time, and writing the index holds all rows in memory. So one task does it, and rewrites a
// mark meanwhile. The others wait as long as the mark changes. It is no lock: two tasks that both go ahead write the same index.
//
// The mark has the task's number and then the time, or indexFailed and the error. Its name is that of a temporary file, so it is deleted
// when the pack is complete.
const (
	indexMark   = ".new-indexing.tmp"
	indexFailed = "failed: "
	indexPoll   = 200 * time.Millisecond
	indexBeat   = 5 * time.Second
)

// indexTurn lets one of the tasks write the index.
type indexTurn struct {
	folder   *parts.Folder
	task     int
	patience time.Duration // patience is how long a mark may stay the same before its task counts as dead.
}

// do calls write, unless another task has written the index first.
func (t indexTurn) do(ctx context.Context, write func() error) error {
	own, err := t.await(ctx)
	if !own || err != nil {
		return err
	}
	beating, stop := context.WithCancel(ctx)
	var heart sync.WaitGroup
	heart.Go(func() {
		for pause(beating, indexBeat) == nil {
			_ = t.mark(beating, time.Now().String()) // Without it, another task repeats the work.
		}
	})
	err = write()
	stop()
	heart.Wait()
	if err != nil && ctx.Err() == nil {
		_ = t.mark(ctx, indexFailed+err.Error()) // Without it, another task meets the error itself.
	}
	return err
}

// await reports whether it is this task's turn, or else waits until the index is there. It returns the error of a task that it waited for.
func (t indexTurn) await(ctx context.Context) (own bool, err error) {
	last, since := "", time.Now()
	for first, marked := true, false; ; first = false {
		if t.written(ctx) {
			return false, nil
		}
		text, err := t.folder.ReadAll(ctx, indexMark, 1<<20)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return false, err
		}
		task, state, _ := strings.Cut(string(text), " ")
		why, failed := strings.CutPrefix(state, indexFailed)
		mine := task == fmt.Sprint(t.task)
		if string(text) != last {
			last, since = string(text), time.Now()
		}
		switch {
		case mine && marked: // Of tasks that have marked at once, the last goes ahead.
			return true, nil
		case failed && !first:
			return false, fmt.Errorf("task %s could not write the index: %s", task, why)
		case task == "" || mine || failed || time.Since(since) > t.patience:
			marked = true
			if err := t.mark(ctx, time.Now().String()); err != nil {
				return false, err
			}
		}
		if err := pause(ctx, indexPoll); err != nil {
			return false, err
		}
	}
}

// written reports whether the folder has an index. That may be one of other options, which the caller then refuses.
func (t indexTurn) written(ctx context.Context) bool {
	about, err := t.folder.Read(ctx, packAbout)
	return err == nil && about.Close() == nil
}

func (t indexTurn) mark(ctx context.Context, state string) error {
	return t.folder.Write(ctx, indexMark, func(f *os.File) error {
		_, err := fmt.Fprintf(f, "%d %.4000s", t.task, state)
		return err
	})
}

func pause(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
