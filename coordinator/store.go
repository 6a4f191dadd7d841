package coordinator

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
)

const (
	snapshotsKept = 2
	lockPatience  = 2 * time.Second // how long another process may hold the data directory

	logFile         = "raft.db"
	snapshotsFolder = "snapshots" // raft's name
)

// store is where raft keeps its log, its votes and its snapshots.
type store struct {
	logs      raft.LogStore
	stable    raft.StableStore
	snapshots raft.SnapshotStore
	closer    io.Closer
	disk      *disk // nil in memory
	lostLog   bool  // it was damaged, and the snapshots are what is left
}

// ErrInUse says that another process holds a data directory.
var ErrInUse = errors.New("in use by another coordinator")

// openStore opens the data directory, or makes a store in memory if dir is empty. What is damaged is set aside; a node with
// others in its group then begins anew.
func openStore(dir string, others bool, logger hclog.Logger) (*store, error) {
	if dir == "" {
		memory := raft.NewInmemStore()
		return &store{logs: memory, stable: memory, snapshots: raft.NewInmemSnapshotStore(), closer: io.NopCloser(nil)}, nil
	}
	if err := os.MkdirAll(dir, 0o777); err != nil {
		return nil, fmt.Errorf("coordinator: data directory: %w", err)
	}
	lostLog, err := mend(dir, others, logger)
	if err != nil {
		return nil, err
	}
	if f, err := os.OpenFile(filepath.Join(dir, logFile), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666); err == nil { // bolt would ignore the umask
		_ = f.Close() // nothing was written
	}
	bolt, err := raftboltdb.New(raftboltdb.Options{
		Path: filepath.Join(dir, logFile), BoltOptions: &bbolt.Options{Timeout: lockPatience},
	})
	if errors.Is(err, bbolt.ErrTimeout) {
		return nil, inUse(dir)
	}
	if err != nil {
		return nil, fmt.Errorf("coordinator: open the log in %s: %w", dir, err)
	}
	_ = os.Mkdir(filepath.Join(dir, "snapshots"), 0o777) // as would raft, which reports a failure
	snapshots, err := raft.NewFileSnapshotStoreWithLogger(dir, snapshotsKept, logger)
	if err != nil {
		return nil, fmt.Errorf("coordinator: open the snapshots in %s: %w", dir, errors.Join(err, bolt.Close()))
	}
	d := &disk{BoltStore: bolt}
	return &store{logs: d, stable: d, snapshots: snapshots, closer: bolt, disk: d, lostLog: lostLog}, nil
}

func inUse(dir string) error {
	return fmt.Errorf("coordinator: data directory %s is %w: stop it, or give each its own", dir, ErrInUse)
}

func (s *store) Close() error { return s.closer.Close() }

// fault says why nothing can be written, or "".
func (s *store) fault() string {
	if s.disk == nil {
		return ""
	}
	if f := s.disk.fault.Load(); f != nil && time.Since(f.at) < faultFor {
		return f.text
	}
	return ""
}

// disk is a log that remembers the last write that has failed: raft then leads no more, but tries again, and does not say why.
type disk struct {
	*raftboltdb.BoltStore
	fault  atomic.Pointer[fault]
	ending atomic.Bool // the node is being closed
}

type fault struct {
	text string
	at   time.Time
}

// faultFor is how long a failed write counts. On a full disk some small ones succeed between others.
const faultFor = 5 * time.Second

func (d *disk) note(err error) error {
	if err != nil {
		d.fault.Store(&fault{"it cannot write its log: " + err.Error(), time.Now()})
	}
	return err
}

// StoreLog is that of raft.LogStore, as is StoreLogs.
func (d *disk) StoreLog(log *raft.Log) error { return d.note(d.BoltStore.StoreLog(log)) }

// StoreLogs writes entries.
func (d *disk) StoreLogs(logs []*raft.Log) error { return d.note(d.BoltStore.StoreLogs(logs)) }

// Set is that of raft.StableStore, as is SetUint64.
func (d *disk) Set(key, value []byte) error { return d.note(d.BoltStore.Set(key, value)) }

// SetUint64 writes a number. Raft panics if it cannot write the term, so it waits until it can; a node that ends needs it no
// more, and learns it again from the others.
func (d *disk) SetUint64(key []byte, value uint64) error {
	for {
		err := d.note(d.BoltStore.SetUint64(key, value))
		switch {
		case err == nil, string(key) != currentTerm:
			return err
		case d.ending.Load():
			return nil
		}
		time.Sleep(retryTerm)
	}
}

const (
	currentTerm = "CurrentTerm" // raft's key
	retryTerm   = 100 * time.Millisecond
)
