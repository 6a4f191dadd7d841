package parts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/metrixml/metrix/internal/clock"
)

// Once lets one of several processes do some work that all need, such as hashing the images of a shared disk. That process keeps
// rewriting a mark (a heartbeat file) in their folder, and the others wait as long as the mark changes. The mark is not a lock, so
// the work must be safe to do twice.
//
// The mark's first line is the owner. Its second line is the owner's state, or failedState and the owner's error:
//
//	task 3
//	failed: the disk is full
type Once struct {
	Folder *Folder
	Mark   string // Mark is the name of the mark's file.
	Owner  string // Owner names this process, such as "task 3".
	// Done reports whether the work has been done.
	Done func(context.Context) bool

	Beat  time.Duration      // Beat is the time between two marks; 0 means 5 s.
	State func() string      // State says how far the work is, if it is not nil. Work whose state stays the same is taken over.
	Seen  func(state string) // Seen, if not nil, is called with the state of the process for which this one waits.
}

const (
	failedState = "failed: "
	settleTime  = 200 * time.Millisecond // Processes that mark at once have all done so after this time.
	missedBeats = 6                      // An owner counts as dead after this many missed beats.
)

// Do calls work, unless another process does it first. It returns the error of a process that it has waited for, as text.
func (o Once) Do(ctx context.Context, work func() error) error {
	o.Beat = cmp.Or(o.Beat, 5*time.Second)
	if o.State == nil {
		o.State = func() string { return time.Now().String() }
	}
	mustWork, err := o.await(ctx)
	if !mustWork || err != nil {
		return err
	}
	beating, stop := context.WithCancel(ctx)
	var heart sync.WaitGroup
	heart.Go(func() {
		for clock.Sleep(beating, o.Beat) == nil {
			_ = o.mark(beating, o.State()) // If the mark is not renewed, another process repeats the work.
		}
	})
	err = work()
	stop()
	heart.Wait()
	if err != nil && ctx.Err() == nil {
		_ = o.mark(ctx, failedState+err.Error()) // Without the mark, another process meets the error itself.
	}
	return err
}

// await waits until the work is done or this process must do it.
func (o Once) await(ctx context.Context) (mustWork bool, err error) {
	lastText := ""
	lastChange := time.Now()
	marked := false // This process's last attempt to write the mark has succeeded.
	for round := 0; !o.Done(ctx); round++ {
		text, err := o.Folder.ReadAll(ctx, o.Mark, markBytes)
		if err != nil && !isGone(err) {
			return false, err
		}
		owner, state, _ := strings.Cut(strings.TrimRight(string(text), " "), "\n")
		why, failed := strings.CutPrefix(state, failedState)
		if string(text) != lastText {
			lastText = string(text)
			lastChange = time.Now()
		}
		// The order of the cases matters: the third has only the own marks and the failures that the first two have left.
		switch {
		// This process has marked in an earlier round, and its mark has stayed. Of those that have marked at once, the last goes ahead.
		case owner == o.Owner && marked:
			return true, nil
		// A failure that is there at the first look is left from an earlier command, so only a later one counts.
		case failed && round > 0:
			return false, fmt.Errorf("%s has failed: %s", owner, why)
		// The work is free: nobody has marked it, the mark is this process's own from before, or its owner has failed or seems dead.
		case owner == "" || owner == o.Owner || failed || time.Since(lastChange) > missedBeats*o.Beat:
			err := o.mark(ctx, o.State())
			marked = err == nil
			// A cleanup may delete the mark's temporary file. The write is then repeated, until the mark is twice as old as a dead owner's.
			mayRetry := isGone(err) && time.Since(lastChange) <= 2*missedBeats*o.Beat
			if err != nil && !mayRetry {
				return false, err
			}
		// Another process is at work.
		case o.Seen != nil:
			o.Seen(state)
		}
		// The pause is at least settleTime, so that the next read shows whose mark has stayed. It grows with each round.
		if err := clock.Sleep(ctx, min(settleTime+time.Duration(round)*firstPause, longestPause)); err != nil {
			return false, err
		}
	}
	return false, nil
}

// isGone reports whether an error says that a file is missing. NFS says so with a stale handle.
func isGone(err error) bool { return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ESTALE) }

// markBytes is the size of every mark. A longer state is cut, and a shorter one padded with spaces.
const markBytes = 1024

// mark writes the mark, with this process as its owner.
func (o Once) mark(ctx context.Context, state string) error {
	return o.Folder.Write(ctx, o.Mark, func(f *os.File) error {
		_, err := f.WriteString((o.Owner + "\n" + state + strings.Repeat(" ", markBytes))[:markBytes])
		return err
	})
}
