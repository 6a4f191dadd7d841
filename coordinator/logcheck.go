package coordinator

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"runtime/debug"
	"slices"
	"syscall"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/metrixml/metrix/coordinator/api"
)

// errDamaged is wrapped by the errors that say that the raft log is damaged, as opposed to merely inaccessible.
var errDamaged = errors.New("damaged")

// inspect reads the whole raft log in the bbolt file at path, and checks it for damage. snapshot is the index of the last entry in
// the newest snapshot, from which the log must continue, or 0 if there is none. inspect writes nothing.
func inspect(path string, snapshot uint64) (err error) {
	info, err := os.Stat(path)
	if err != nil || info.Size() == 0 {
		if snapshot > 0 {
			return fmt.Errorf("%w: it is missing, and there are snapshots", errDamaged) // for example after a kill during setAside
		}
		return nil // the log is new
	}
	// A truncated file faults when it is read through mmap. That fault, and every panic over damaged data, becomes errDamaged.
	earlierSetting := debug.SetPanicOnFault(true)
	defer debug.SetPanicOnFault(earlierSetting)
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: %v", errDamaged, p)
		}
	}()
	err = checkPages(path)
	if err == nil {
		err = checkContents(path, snapshot)
	}
	// A lock that another process holds, or an error of the operating system, says nothing about the log's contents.
	if err == nil || errors.Is(err, bolterrors.ErrTimeout) || errors.As(err, new(syscall.Errno)) {
		return err
	}
	return fmt.Errorf("%w: %w", errDamaged, err)
}

// checkContents finds the damage with which raft would panic, refuse to start, never lead, or apply other commands.
func checkContents(path string, snapshot uint64) error {
	bolt, err := raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: &bbolt.Options{Timeout: lockPatience, ReadOnly: true}})
	if err != nil {
		return err
	}
	defer bolt.Close() //nolint:errcheck // nothing was written
	first, firstErr := bolt.FirstIndex()
	last, lastErr := bolt.LastIndex()
	if err := cmp.Or(firstErr, lastErr); err != nil {
		return err
	}
	// This read only provokes the panic over a truncated number, which inspect recovers. A new node lacks the key, which is no damage.
	_, _ = bolt.GetUint64([]byte(lastVoteTerm))
	term, termErr := bolt.GetUint64([]byte(currentTerm))
	joiningID, _ := bolt.Get([]byte(joiningAs)) // It is empty or missing unless the node is joining a group (join.go).
	hasHistory := last > 0 || snapshot > 0
	// A log with entries or a snapshot must have a term. Only a joining node has a term above 1 before its first entry; any other such log has
	// lost its entries. The first entry must follow the snapshot without a gap.
	switch {
	case hasHistory && termErr != nil:
		return fmt.Errorf("%s: %w", currentTerm, termErr)
	case !hasHistory && term > 1 && len(joiningID) == 0:
		return fmt.Errorf("it is of term %d, and has no entries", term)
	case first > snapshot+1:
		return fmt.Errorf("it begins with entry %d, and the last snapshot ends with %d", first, snapshot)
	}
	for i := max(first, 1); i <= last; i++ {
		var entry raft.Log
		err := bolt.GetLog(i, &entry)
		if errors.Is(err, raft.ErrLogNotFound) && i <= snapshot && i < last {
			continue // The node had fallen behind, and the leader sent it the snapshot instead.
		}
		if err == nil {
			err = checkEntry(&entry, i, term)
		}
		if err != nil {
			return fmt.Errorf("entry %d: %w", i, err)
		}
	}
	return nil
}

// checkEntry checks an entry's checksum, and also its form, since releases up to 8277fd2b wrote no checksums. The checksum is
// stored in entry.Extensions. index is where the entry was found, and newestTerm is the node's current term.
func checkEntry(entry *raft.Log, index, newestTerm uint64) error {
	switch {
	case len(entry.Extensions) > 0 && !bytes.Equal(entry.Extensions, checksum(entry)):
		return errors.New("its checksum is wrong")
	case entry.Index != index:
		return fmt.Errorf("it says that it is entry %d", entry.Index)
	case entry.Term > newestTerm:
		return fmt.Errorf("it is of term %d, and the log of term %d", entry.Term, newestTerm)
	case index == 1 && entry.Type != raft.LogConfiguration:
		return errors.New("it names no members")
	}
	switch entry.Type {
	case raft.LogNoop, raft.LogBarrier:
		return nil
	case raft.LogCommand:
		_, err := api.Decode[Command](entry.Data)
		return err
	case raft.LogConfiguration:
		servers := raft.DecodeConfiguration(entry.Data).Servers // panics on damaged data
		invalid := func(s raft.Server) bool { return s.Suffrage != raft.Voter || !api.ValidToken(string(s.ID)) }
		if len(servers) == 0 || slices.ContainsFunc(servers, invalid) {
			return errors.New("its members cannot be read")
		}
		return nil
	}
	return fmt.Errorf("its type %d is unknown", entry.Type)
}
