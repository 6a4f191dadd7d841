package nccl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"runtime"
	"sync"
	"time"
	"unsafe"
)

// Kind is an element type, a value of ncclDataType_t.
type Kind int32

// The element types that are summed. Being integers, their sums do not depend on the order.
const (
	Int32 Kind = 2
	Int64 Kind = 4
)

const (
	// watchEvery is the interval at which the network is polled for errors.
	watchEvery = 50 * time.Millisecond
	// spinTime is how long a call is polled without a pause. Go's timers are too coarse for the usual launch.
	spinTime = 500 * time.Microsecond
)

// config is the beginning of ncclConfig_t, as of version 2.17. NCCL fills in what later versions have added.
type config struct {
	size           uintptr  // bytes of this struct
	magic, version uint32   // show NCCL that the struct is initialised, and for which version
	blocking       int32    // 0 makes calls return before they are carried out
	blocks         [3]int32 // cgaClusterSize, minCTAs and maxCTAs, which shape the kernels' thread blocks
	network        uintptr  // netName, a C string
}

// nonBlocking returns NCCL_CONFIG_INITIALIZER of version 2.17, with calls that return at once, so that they can be aborted.
func nonBlocking() *config {
	const undefined = math.MinInt32 // NCCL_CONFIG_UNDEF_INT, which leaves a setting to NCCL
	return &config{
		size: unsafe.Sizeof(config{}), magic: 0xcafebeef, version: 21700,
		blocking: 0,
		blocks:   [3]int32{undefined, undefined, undefined},
		network:  0, // NCCL chooses
	}
}

// Options describe the ranks of one process.
type Options struct {
	Streams  []uintptr // the CUDA stream on which each rank's kernels run
	Contexts *Contexts // the CUDA contexts of the ranks; the communicator releases them

	// AbortLimit is how long an abort may take. After that, Stuck is called from another goroutine.
	AbortLimit time.Duration
	Stuck      func(error) // must not be nil
}

// Communicator holds the ranks that one process has in an NCCL communicator. A rank is one GPU, and d is its index among the local
// ranks. Only one goroutine at a time may call Connect and AllReduce. Any goroutine may call the other methods.
//
// A kernel waits for ever for a rank that is lost, and so does all that waits for the kernel's result. A goroutine therefore polls for
// errors, and aborts the kernels. Their results are then arbitrary, and so may be the results in other processes that see no error.
type Communicator struct {
	library *Library // NCCL's functions; check turns their result codes into errors
	options Options

	failure    context.Context         // a latch for the first error: it is cancelled with that error as its cause
	fail       context.CancelCauseFunc // sets that latch, which starts the abort; later errors are dropped
	abortEnded chan struct{}           // closed when the abort has returned, or is stuck
	stuckErr   error                   // set before abortEnded is closed, if the abort is stuck

	mu          sync.Mutex // NCCL allows one call at a time, and none after the abort
	rankHandles []uintptr  // the ncclComm_t of each local rank; 0 before Connect and after the abort
}

// Open returns a communicator that is not connected yet. Its Close must be called.
func (l *Library) Open(o Options) *Communicator {
	c := &Communicator{library: l, options: o, abortEnded: make(chan struct{}), rankHandles: make([]uintptr, len(o.Streams))}
	c.failure, c.fail = context.WithCancelCause(context.Background())
	// One goroutine polls until something fails, and then aborts. That abort can hang, so another goroutine times it from the failure on.
	ranksFreed := make(chan struct{})
	go func() {
		defer close(ranksFreed)
		c.pollUntilFailure()
		c.freeRanks()
	}()
	context.AfterFunc(c.failure, func() { c.awaitAbort(ranksFreed) })
	return c
}

// Connect numbers this process's ranks from first on, and waits for all other ranks. totalRanks counts those of all
// processes, each of which must pass the same id.
func (c *Communicator) Connect(id ID, first, totalRanks int) error {
	return c.callAsGroup("ncclCommInitRankScalable", func(d int) int32 {
		// The 1 is the number of IDs.
		return c.library.initRank(&c.rankHandles[d], int32(totalRanks), int32(first+d), 1, &id, nonBlocking())
	})
}

// AllReduce queues the sum of n integers over all ranks. The sum overwrites the summands at the address of each local rank.
// AllReduce returns when the kernels are in their streams. All processes must make the same calls.
func (c *Communicator) AllReduce(addresses []uintptr, n int, kind Kind) error {
	const sum = 0 // ncclSum, a value of ncclRedOp_t
	return c.callAsGroup("ncclAllReduce", func(d int) int32 {
		return c.library.allReduce(addresses[d], addresses[d], uintptr(n), kind, sum, c.rankHandles[d], c.options.Streams[d])
	})
}

// callAsGroup makes a call for each local rank, as one NCCL group, and waits until NCCL has carried the calls out. call returns NCCL's
// result code, and name is for errors. The result is the communicator's first error, or nil.
func (c *Communicator) callAsGroup(name string, call func(d int) int32) error {
	c.issue(name, call)
	for began := time.Now(); c.poll(); {
		if time.Since(began) < spinTime {
			runtime.Gosched()
		} else {
			time.Sleep(spinTime)
		}
	}
	return context.Cause(c.failure)
}

// issue makes the calls of a group. It stays on one thread, because a group belongs to a thread.
func (c *Communicator) issue(name string, call func(d int) int32) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.failure.Err() != nil {
		return
	}
	l := c.library
	err := l.check("ncclGroupStart", l.groupStart())
	if err != nil {
		c.fail(err)
		return
	}
	for d := 0; d < len(c.rankHandles) && err == nil; d++ {
		err = c.options.Contexts.enter(d) // It makes the rank's CUDA context current on this thread.
		if err == nil {
			err = l.check(name, call(d))
		}
	}
	// The group is ended even after an error, so that the thread is not left inside it.
	err = cmp.Or(err, l.check(name, l.groupEnd()))
	if err != nil {
		c.fail(err)
	}
}

// poll records any error of the local ranks. It reports whether a call is still in progress and nothing has failed.
func (c *Communicator) poll() (busy bool) {
	if c.failure.Err() != nil { // a stuck abort may be holding the lock
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, rank := range c.rankHandles {
		// A rank is 0 before Connect, and after the abort.
		if rank == 0 || c.failure.Err() != nil {
			continue
		}
		// code is the result of the query itself, and state that of the rank's asynchronous work. check takes inProgress for no error.
		var state int32
		code := c.library.state(rank, &state)
		if err := c.library.check("NCCL", cmp.Or(code, state)); err != nil {
			c.fail(err)
		}
		busy = busy || state == inProgress
	}
	return busy && c.failure.Err() == nil
}

// Err returns the first error so far. If it returns nil, none of the kernels that have ended was aborted in this process.
func (c *Communicator) Err() error {
	c.poll()
	return context.Cause(c.failure)
}

// Abort begins to end all kernels, and makes cause the communicator's error unless it already has one. It does not wait.
func (c *Communicator) Abort(cause error) { c.fail(cause) }

// Close aborts the communicator. It fails if that takes too long; kernels may then still be running.
func (c *Communicator) Close() error {
	c.fail(errors.New("the communicator is closed"))
	<-c.abortEnded
	return c.stuckErr
}

// pollUntilFailure polls for errors, and returns once the communicator has failed, was aborted or was closed.
func (c *Communicator) pollUntilFailure() {
	ticker := time.NewTicker(watchEvery)
	defer ticker.Stop()
	for {
		select {
		case <-c.failure.Done():
			return
		case <-ticker.C:
			c.poll()
		}
	}
}

// freeRanks aborts and frees all local ranks, and releases their CUDA contexts. It frees them one after the other, because they share
// the thread that carries out their last group.
func (c *Communicator) freeRanks() {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	c.mu.Lock()
	defer c.mu.Unlock()
	for d, rank := range c.rankHandles {
		if rank == 0 {
			continue
		}
		_ = c.options.Contexts.enter(d) // the abort is all that can be tried, even on a GPU that has failed
		c.library.abort(rank)           // the rank is gone, whatever this call returns
		c.rankHandles[d] = 0
	}
	c.options.Contexts.close()
}

// awaitAbort waits for freeRanks, and calls Options.Stuck if that exceeds AbortLimit. It then lets Close return.
func (c *Communicator) awaitAbort(ranksFreed <-chan struct{}) {
	defer close(c.abortEnded)
	select {
	case <-ranksFreed:
	case <-time.After(c.options.AbortLimit):
		c.stuckErr = fmt.Errorf("NCCL has not stopped within %v, so this worker must end; if that repeats, leave out --transport nccl", c.options.AbortLimit)
		c.options.Stuck(c.stuckErr)
	}
}
