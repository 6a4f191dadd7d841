package diskwatch

import (
	"context"
	"sync/atomic"
	"syscall"
	"time"
)

// syncsPerWrite is the number of fsyncs in a bbolt transaction: one for its pages, and one for its header.
const syncsPerWrite = 2

// Simulated gives a disk faults, for tests in virtual time. The zero value has none.
type Simulated struct {
	fsync                   atomic.Int64
	stalledUntil, fullUntil atomic.Int64
}

type simulationKey struct{}

// In returns a context whose Watch has the faults of s.
func (s *Simulated) In(ctx context.Context) context.Context {
	return context.WithValue(ctx, simulationKey{}, s)
}

// Slow sets how long an fsync takes.
func (s *Simulated) Slow(fsync time.Duration) { s.fsync.Store(int64(fsync)) }

// Stall makes writes hang for a time from now.
func (s *Simulated) Stall(d time.Duration) { s.stalledUntil.Store(time.Now().Add(d).UnixNano()) }

// Fill makes writes fail for a time from now.
func (s *Simulated) Fill(d time.Duration) { s.fullUntil.Store(time.Now().Add(d).UnixNano()) }

// write delays or fails a write.
func (s *Simulated) write() error {
	for time.Now().UnixNano() < s.stalledUntil.Load() {
		time.Sleep(100 * time.Millisecond)
	}
	if time.Now().UnixNano() < s.fullUntil.Load() {
		return syscall.ENOSPC
	}
	time.Sleep(syncsPerWrite * time.Duration(s.fsync.Load()))
	return nil
}
