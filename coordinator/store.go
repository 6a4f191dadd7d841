package coordinator

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/metrixml/metrix/internal/machine/diskwatch"
	files "github.com/metrixml/metrix/internal/storage/disk"
)

const (
	snapshotsKept = 2
	lockPatience  = 2 * time.Second // how long another process may hold the data directory

	logFile         = "raft.db"
	snapshotsFolder = "snapshots" // the name that raft uses
)

// The keys of the stable store.
const (
	currentTerm  = "CurrentTerm" // this key and the next are raft's own
	lastVoteTerm = "LastVoteTerm"
	joiningAs    = "JoiningAs" // the node's id while the leader adds it (join.go)
	diskProbe    = "DiskProbe" // written only to time an idle disk
)

// store is where raft keeps its log, its votes and its snapshots.
type store struct {
	logs      raft.LogStore
	stable    raft.StableStore
	snapshots raft.SnapshotStore
	closer    io.Closer
	disk      *disk // nil for a store in memory
	lostLog   bool  // the log was damaged, and only the snapshots are left
}

// ErrInUse says that another process holds a data directory.
var ErrInUse = errors.New("in use by another coordinator")

// openStore opens the data directory, or makes a store in memory if dir is empty. Damaged files are set aside. A node whose
// group has other nodes starts empty after damage.
func openStore(dir string, hasOtherNodes bool, writes *diskwatch.Watch, logger hclog.Logger) (*store, error) {
	if dir == "" {
		memory := raft.NewInmemStore()
		return &store{logs: memory, stable: memory, snapshots: raft.NewInmemSnapshotStore(), closer: io.NopCloser(nil)}, nil
	}
	if err := os.MkdirAll(dir, 0o777); err != nil {
		return nil, fmt.Errorf("coordinator: data directory: %w", err)
	}
	// bolt writes in place, so a log that is a link to another file is first replaced by a copy.
	if err := files.Unshare(filepath.Join(dir, logFile)); err != nil {
		return nil, fmt.Errorf("coordinator: copy the linked log in %s: %w", dir, err)
	}
	lostLog, err := setAsideDamaged(dir, hasOtherNodes, logger)
	if err != nil {
		return nil, err
	}
	if f, err := os.OpenFile(filepath.Join(dir, logFile), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666); err == nil { // bolt would ignore the umask
		_ = f.Close() // nothing was written
	}
	bolt, err := raftboltdb.New(raftboltdb.Options{
		Path: filepath.Join(dir, logFile), BoltOptions: &bbolt.Options{Timeout: lockPatience},
	})
	if errors.Is(err, bolterrors.ErrTimeout) {
		return nil, inUse(dir)
	}
	if err != nil {
		return nil, fmt.Errorf("coordinator: open the log in %s: %w", dir, err)
	}
	_ = os.Mkdir(filepath.Join(dir, snapshotsFolder), 0o777) // raft creates the folder too, and reports any failure
	snapshots, err := raft.NewFileSnapshotStoreWithLogger(dir, snapshotsKept, logger)
	if err != nil {
		return nil, fmt.Errorf("coordinator: open the snapshots in %s: %w", dir, errors.Join(err, bolt.Close()))
	}
	d := &disk{BoltStore: bolt, writes: writes}
	return &store{logs: d, stable: d, snapshots: snapshots, closer: bolt, disk: d, lostLog: lostLog}, nil
}

func inUse(dir string) error {
	return fmt.Errorf("coordinator: data directory %s is %w: stop it, or give each its own", dir, ErrInUse)
}

func (s *store) Close() error { return s.closer.Close() }
