package coordinator

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/metrixml/metrix/internal/machine/diskwatch"
)

// retryTerm is the pause between attempts to write the term.
const retryTerm = 100 * time.Millisecond

// disk is raft's log and stable store in a file. Its writes are watched, because raft does not say when they are slow or fail.
type disk struct {
	*raftboltdb.BoltStore
	writes *diskwatch.Watch
	term   atomic.Pointer[uint64] // the last term written; nil during a write
	ending atomic.Bool            // the node is being closed
}

// StoreLog implements raft.LogStore.
func (d *disk) StoreLog(entry *raft.Log) error { return d.StoreLogs([]*raft.Log{entry}) }

// StoreLogs writes entries with their checksums. Earlier releases ignore the checksums, and pass them on unchanged.
func (d *disk) StoreLogs(entries []*raft.Log) error {
	summed := make([]*raft.Log, len(entries))
	for i, entry := range entries {
		summed[i] = new(*entry)
		summed[i].Extensions = checksum(entry)
	}
	return d.writes.Write(func() error { return d.BoltStore.StoreLogs(summed) })
}

// checksum covers all that raft and the state machine use of an entry. bbolt has no checksums of its data.
func checksum(entry *raft.Log) []byte {
	sum := crc32.ChecksumIEEE(fmt.Appendf(nil, "%d %d %d ", entry.Index, entry.Term, entry.Type))
	return binary.BigEndian.AppendUint32(nil, crc32.Update(sum, crc32.IEEETable, entry.Data))
}

// DeleteRange implements raft.LogStore.
func (d *disk) DeleteRange(first, last uint64) error {
	return d.writes.Write(func() error { return d.BoltStore.DeleteRange(first, last) })
}

// Set implements raft.StableStore.
func (d *disk) Set(key, value []byte) error {
	return d.writes.Write(func() error { return d.BoltStore.Set(key, value) })
}

// SetUint64 implements raft.StableStore.
func (d *disk) SetUint64(key []byte, value uint64) error {
	if string(key) == currentTerm {
		d.setTerm(value)
		return nil
	}
	return d.writes.Write(func() error { return d.BoltStore.SetUint64(key, value) })
}

// setTerm retries until the term is written, because raft panics on an error. A node that ends gives up, and later learns the term
// from the others. Raft often sets the term that it has, even to answer a heartbeat, and that must not wait for the disk.
func (d *disk) setTerm(term uint64) {
	written := d.term.Load()
	if written != nil && *written == term {
		return
	}
	write := func() error {
		d.term.Store(nil)
		err := d.BoltStore.SetUint64([]byte(currentTerm), term)
		if err == nil {
			d.term.Store(&term)
		}
		return err
	}
	for d.writes.Write(write) != nil && !d.ending.Load() {
		time.Sleep(retryTerm)
	}
}
