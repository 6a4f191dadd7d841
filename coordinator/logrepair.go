package coordinator

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"

	"github.com/metrixml/metrix/coordinator/api"
)

// A power failure can leave half a log, on which raft and its database panic. So all of it is read before they open it, and
// what cannot be used is set aside, never deleted.

// mend sets aside what is damaged in a data directory. A node with others in its group keeps nothing: it may have forgotten
// whom it voted for, and gets everything from them. One that is alone keeps its snapshots, and lostLog says so.
func mend(dir string, others bool, log hclog.Logger) (lostLog bool, err error) {
	snapshot, err := newestSnapshot(dir)
	if err != nil {
		return false, err
	}
	damage := inspect(filepath.Join(dir, logFile), snapshot, true)
	if damage == nil { // the list of free pages is read only by who may write
		damage = inspect(filepath.Join(dir, logFile), snapshot, false)
	}
	switch {
	case errors.Is(damage, bbolt.ErrTimeout):
		return false, inUse(dir)
	case !errors.Is(damage, errDamaged):
		return false, nil // what else is wrong, raft's store says
	}
	lostLog = !others && snapshot > 0
	aside := filepath.Join(dir, "damaged-"+time.Now().UTC().Format("20060102T150405.000"))
	names, next := []string{logFile, snapshotsFolder}, "the others of its group give it their state"
	if !others {
		next = "the workers give it their runs again"
	}
	if lostLog {
		names, next = names[:1], "it continues from its last snapshot"
	}
	if err := os.Mkdir(aside, 0o700); err != nil {
		return false, fmt.Errorf("coordinator: set the damaged log aside: %w", err)
	}
	for _, name := range names {
		if err := os.Rename(filepath.Join(dir, name), filepath.Join(aside, name)); err != nil && !errors.Is(err, os.ErrNotExist) {
			return false, fmt.Errorf("coordinator: set the damaged log aside: %w", err)
		}
	}
	log.Warn("the log of this coordinator is damaged, perhaps by a power failure; "+next, "damage", damage, "set aside in", aside)
	return lostLog, nil
}

// newestSnapshot returns the index of the newest snapshot that is whole, or 0.
func newestSnapshot(dir string) (index uint64, err error) {
	store, err := raft.NewFileSnapshotStoreWithLogger(dir, snapshotsKept, hclog.NewNullLogger())
	if err != nil {
		return 0, fmt.Errorf("coordinator: open the snapshots in %s: %w", dir, err)
	}
	all, err := store.List()
	if err != nil {
		return 0, fmt.Errorf("coordinator: list the snapshots in %s: %w", dir, err)
	}
	for _, s := range all {
		if _, r, err := store.Open(s.ID); err == nil { // its checksum is right
			return s.Index, r.Close()
		}
	}
	return 0, nil
}

var errDamaged = errors.New("damaged")

// inspect reads a whole log, which must go on where the newest snapshot ends.
func inspect(path string, snapshot uint64, readOnly bool) (err error) {
	if info, err := os.Stat(path); err != nil || info.Size() == 0 {
		if snapshot > 0 {
			return fmt.Errorf("%w: it is missing, and there are snapshots", errDamaged) // it was being set aside, say
		}
		return nil // it is new
	}
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true)) // the end of a file that is mapped may be missing
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: %v", errDamaged, p)
		}
	}()
	bolt, err := raftboltdb.New(raftboltdb.Options{
		Path: path, BoltOptions: &bbolt.Options{Timeout: lockPatience, ReadOnly: readOnly},
	})
	var system syscall.Errno
	switch {
	case errors.Is(err, bbolt.ErrTimeout), errors.As(err, &system):
		return err
	case err != nil:
		return fmt.Errorf("%w: %w", errDamaged, err)
	}
	defer bolt.Close() //nolint:errcheck // nothing was written
	if err := readable(bolt, snapshot); err != nil {
		return fmt.Errorf("%w: %w", errDamaged, err)
	}
	return nil
}

func readable(bolt *raftboltdb.BoltStore, snapshot uint64) error {
	first, err := bolt.FirstIndex()
	if err != nil {
		return err
	}
	last, err := bolt.LastIndex()
	if err != nil {
		return err
	}
	begun := last > 0 || snapshot > 0
	for _, key := range []string{currentTerm, "LastVoteTerm", "LastVoteCand"} { // raft's; a new node has not voted
		if _, err := bolt.Get([]byte(key)); err != nil && (begun && key == currentTerm || !errors.Is(err, raftboltdb.ErrKeyNotFound)) {
			return fmt.Errorf("%s: %w", key, err)
		}
	}
	if first > snapshot+1 {
		return fmt.Errorf("it begins with entry %d, and the last snapshot ends with %d", first, snapshot)
	}
	for i := max(first, 1); i <= last; i++ {
		var entry raft.Log
		if err := bolt.GetLog(i, &entry); err != nil {
			return fmt.Errorf("entry %d: %w", i, err)
		}
		switch {
		case entry.Index != i:
			return fmt.Errorf("entry %d says that it is entry %d", i, entry.Index)
		case entry.Type == raft.LogConfiguration:
			raft.DecodeConfiguration(entry.Data) // panics
		case entry.Type == raft.LogCommand:
			if _, err := api.Decode[Command](entry.Data); err != nil {
				return fmt.Errorf("entry %d: %w", i, err)
			}
		}
	}
	return nil
}
