package rendezvous

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/metrixml/metrix/internal/clock"
	"github.com/metrixml/metrix/internal/storage/disk"
)

const (
	skew        = 5 * time.Second  // how much later than another a task of srun may start
	onceSilence = 30 * time.Second // silence after which a task counts as dead
	oncePoll    = 200 * time.Millisecond
)

// SharesCommands reports whether Once can leave a command to another task.
func (j Job) SharesCommands() bool { return j.Launcher == Slurm && j.Size > 1 && !j.Terminal }

// Once lets a single task of srun run a command that all tasks were given. If another task runs the command, Once returns what run
// returned there. Otherwise it calls run itself and returns nil. If run returns nil, no other task gets an answer.
//
// Each call keeps a request alive in a hidden folder below dir. The lowest rank runs the command, and answers each request on its own, so
// that no later call finds an old answer. A task that sees no live lower rank runs the command too. So every task gets a result, also if
// tasks die, have their own arguments, or do not share dir.
//
// The request of rank 3 is the file DIR/.metrix-once-HASH/3.RANDOM, and its answer is 3.RANDOM.answer beside it. HASH covers the job and
// the command.
func (j Job) Once(ctx context.Context, dir string, command []string, run func() []byte) []byte {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q", j.ID, command))
	r := request{rank: j.Rank, folder: filepath.Join(dir, fmt.Sprintf(".metrix-once-%.8x", sum[:]))}
	r.path = filepath.Join(r.folder, fmt.Sprintf("%d.%s", j.Rank, rand.Text()))
	withdraw := r.keepAlive(ctx)
	defer withdraw()
	deadline := time.Now().Add(skew) // All other tasks should have made their requests by then.
	if answer := r.awaitAnswer(ctx, deadline); answer != nil {
		return answer
	}
	answer := run()
	// Higher ranks may start late, so their requests are answered until all have an answer or the deadline has passed.
	answered := map[string]bool{} // the requests that this call has tried to answer, and whether it has succeeded
	poll(ctx, oncePoll, func() bool {
		_, higher := r.others()
		for _, path := range higher {
			_, err := os.Stat(path + answerSuffix) // An earlier call may have answered the request.
			lacksAnswer := err != nil
			if answer != nil && !answered[path] && lacksAnswer {
				answered[path] = disk.WriteFile(path+answerSuffix, answer) == nil
			}
		}
		higherRanks := j.Size - 1 - j.Rank
		return len(answered) >= higherRanks || time.Now().After(deadline)
	})
	return nil
}

const answerSuffix = ".answer"

// request is the file of one call of Once. Errors with it are ignored, since a task that gets no answer runs the command itself.
type request struct {
	rank         int
	folder, path string
}

// keepAlive rewrites the request until withdraw is called.
func (r request) keepAlive(ctx context.Context) (withdraw func()) {
	ctx, cancel := context.WithCancel(ctx)
	var heart sync.WaitGroup
	heart.Go(func() {
		poll(ctx, time.Second, func() bool {
			_ = os.MkdirAll(r.folder, 0o777)
			_ = os.WriteFile(r.path, []byte(rand.Text()), 0o666)
			return false
		})
	})
	return func() {
		cancel()
		heart.Wait()
		for _, path := range []string{r.path, r.path + answerSuffix, r.folder} {
			_ = os.Remove(path) // The last task removes the folder.
		}
	}
}

// others returns the paths of the requests of lower and of higher ranks.
func (r request) others() (lower, higher []string) {
	entries, _ := os.ReadDir(disk.Fresh(r.folder))
	for _, e := range entries {
		number, _, _ := strings.Cut(e.Name(), ".")
		rank, err := strconv.Atoi(number)
		path := filepath.Join(r.folder, e.Name())
		if err != nil || strings.HasSuffix(path, answerSuffix) { // The file is no request.
			continue
		}
		switch {
		case rank < r.rank:
			lower = append(lower, path)
		case rank > r.rank:
			higher = append(higher, path)
		}
	}
	return lower, higher
}

// awaitAnswer returns the answer that a lower rank has written for this request. It returns nil if no lower rank appears before
// the deadline, or none is alive any more. A task is alive as long as the contents of its request keep changing.
func (r request) awaitAnswer(ctx context.Context, deadline time.Time) (answer []byte) {
	lastContents, lastSignOfLife := map[string]string{}, time.Now()
	poll(ctx, oncePoll, func() bool {
		lower, _ := r.others()
		// The requests of lower ranks are read only after skew without a sign of life, and only until one is found to have changed.
		for i := 0; i < len(lower) && time.Since(lastSignOfLife) > skew; i++ {
			contents, _ := os.ReadFile(lower[i])
			if string(contents) != lastContents[lower[i]] {
				lastContents[lower[i]] = string(contents)
				lastSignOfLife = time.Now()
			}
		}
		answer, _ = os.ReadFile(disk.Fresh(r.path + answerSuffix))
		isLowestRank := r.rank == 0 || (len(lower) == 0 && time.Now().After(deadline))
		return answer != nil || isLowestRank || time.Since(lastSignOfLife) > onceSilence
	})
	return answer
}

// poll calls done until it reports true, or ctx ends.
func poll(ctx context.Context, pause time.Duration, done func() bool) {
	for !done() {
		if clock.Sleep(ctx, pause) != nil {
			return
		}
	}
}
