package rendezvous

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"
)

// skew is how much later than another a task of srun may start.
const skew = 5 * time.Second

// Once lets one task of srun run a command that all were given. Tasks with the same command leave their ranks in a hidden folder
// below dir, and the lowest rank runs it, and calls done afterwards. A task that sees no lower rank in time runs the command too,
// so nothing is left undone if tasks have their own arguments, or do not share dir.
func (j Job) Once(ctx context.Context, dir string, command []string) (runs bool, done func()) {
	if j.Launcher != Slurm || j.Size < 2 {
		return true, func() {}
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q", j.ID, command))
	folder := filepath.Join(dir, fmt.Sprintf(".metrix-once-%.8x", sum[:]))
	if os.MkdirAll(folder, 0o777) != nil || os.WriteFile(filepath.Join(folder, strconv.Itoa(j.Rank)), nil, 0o666) != nil {
		return true, func() {}
	}
	deadline := time.Now().Add(skew)
	if j.Rank > 0 && await(ctx, deadline, func() bool { return j.yields(folder) }) {
		return false, nil
	}
	return true, func() {
		await(ctx, deadline, func() bool {
			ranks, _ := os.ReadDir(folder) // the deadline ends the wait
			return len(ranks) >= j.Size
		})
		_ = os.RemoveAll(folder) // it has only empty files
	}
}

// yields reports whether a lower rank is in the folder, or has removed it after running the command.
func (j Job) yields(folder string) bool {
	ranks, err := os.ReadDir(folder)
	return os.IsNotExist(err) || slices.ContainsFunc(ranks, func(e os.DirEntry) bool {
		rank, err := strconv.Atoi(e.Name())
		return err == nil && rank < j.Rank
	})
}

// await reports whether something happens before a deadline.
func await(ctx context.Context, deadline time.Time, happened func() bool) bool {
	for !happened() {
		if !time.Now().Before(deadline) {
			return false
		}
		select {
		case <-ctx.Done():
			return false
		case <-time.After(50 * time.Millisecond):
		}
	}
	return true
}
