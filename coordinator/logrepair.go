package coordinator

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	bolterrors "go.etcd.io/bbolt/errors"
)

// A power failure can leave a partly written log, on which raft and its database panic. So the whole log is read before they
// open it, and files that cannot be used are set aside, never deleted.

// setAsideDamaged sets aside the damaged files of a data directory. A node whose group has other nodes keeps nothing
// if its log is damaged: it may have forgotten whom it voted for, and gets everything from the others. A single node keeps its
// snapshots, and lostLog reports that only they are left.
func setAsideDamaged(dir string, hasOtherNodes bool, log hclog.Logger) (lostLog bool, err error) {
	snapshot, allBroken, err := newestSnapshot(dir)
	if err != nil {
		return false, err
	}
	// inspect returns nil for an intact log, errDamaged for a damaged one, and another error for one that it cannot access.
	damage := inspect(filepath.Join(dir, logFile), snapshot)
	if errors.Is(damage, bolterrors.ErrTimeout) { // another process has locked the log
		return false, inUse(dir)
	}
	onlySnapshotsBroken := damage == nil && allBroken
	needsRepair := onlySnapshotsBroken || errors.Is(damage, errDamaged)
	if !needsRepair {
		return false, nil // raft's store reports an inaccessible log
	}
	// names are the files to set aside, and next tells the user how the node continues.
	names := []string{logFile, snapshotsFolder}
	var next string
	switch {
	// The log was inspected without a snapshot and is intact, so it begins with the first entry and needs none.
	case onlySnapshotsBroken:
		damage = errors.New("none of its snapshots can be read")
		names = []string{snapshotsFolder}
		next = "it continues from its entries, which are complete"
	// In the remaining cases, the log is damaged.
	case hasOtherNodes:
		next = "the others of its group give it their state"
	case snapshot == 0: // there is no intact snapshot either
		next = "the workers give it their runs again"
	default:
		lostLog = true
		names = []string{logFile}
		next = "it continues from its last snapshot"
	}
	aside, err := setAside(dir, names)
	if err != nil {
		return false, fmt.Errorf("coordinator: set the damaged log aside: %w", err)
	}
	log.Warn("the log of this coordinator is damaged, perhaps by a power failure; "+next, "damage", damage, "set aside in", aside)
	return lostLog, nil
}

// setAside moves files of a data directory into a new folder there.
func setAside(dir string, names []string) (aside string, err error) {
	aside = filepath.Join(dir, "damaged-"+time.Now().UTC().Format("20060102T150405.000"))
	if err := os.Mkdir(aside, 0o700); err != nil {
		return "", err
	}
	for _, name := range names {
		err := os.Rename(filepath.Join(dir, name), filepath.Join(aside, name))
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return "", err
		}
	}
	return aside, nil
}

// newestSnapshot returns the index of the last log entry in the newest intact snapshot, or 0 if there is none. allBroken says that
// there are snapshots, but none is intact.
func newestSnapshot(dir string) (index uint64, allBroken bool, err error) {
	store, err := raft.NewFileSnapshotStoreWithLogger(dir, snapshotsKept, hclog.NewNullLogger())
	if err != nil {
		return 0, false, fmt.Errorf("coordinator: open the snapshots in %s: %w", dir, err)
	}
	all, err := store.List()
	if err != nil {
		return 0, false, fmt.Errorf("coordinator: list the snapshots in %s: %w", dir, err)
	}
	for _, s := range all {
		if _, r, err := store.Open(s.ID); err == nil { // Open verifies the checksum
			return s.Index, false, r.Close()
		}
	}
	return 0, len(all) > 0, nil
}
