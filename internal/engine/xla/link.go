package xla

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/gpulink"
	"github.com/metrixml/metrix/internal/engine/nccl"
)

// With a link, NCCL sums over the devices of all workers. It works in place on buffers of the plugin, in a stream of its own (views.go),
// so its sums overlap with the programs. No program depends on the number of workers. In a step over a link, no program has a
// collective, because two communicators that run at once can deadlock. linkstep.go has the sums of a step, and sumcheck.go has the
// trial sums.
//
// A summand is the vector that one device adds to a sum. It is lent to NCCL under a lease, which keeps its memory valid. The tally
// counts the sums that were queued and those that have ended, so that workers can find a hang.

// abortLimit is how long NCCL may take to end its kernels. After that, Failure ends the worker.
const abortLimit = 30 * time.Second

// link implements gpulink.Link.
type link struct {
	// client is that of the first device. It provides free, wait, endLeases, launchGuarded, awaitCollective, firstRuns and gpuName.
	*client
	devices []*replica // the worker's devices
	streams []stream   // for each device, the stream in which NCCL's kernels run
	library *nccl.Library
	comm    *nccl.Communicator
	ranks   int // NCCL's ranks: the number of devices of all workers, or of this worker until Connect

	// tallyKeeper watches the events of the sums, and keeps the link's tally (linktally.go).
	tallyKeeper *tallyKeeper

	activeLeases  []*lease      // buffers that were lent to NCCL since the streams were last idle
	summandEvents pendingEvents // end events of the programs that compute the leased buffers

	queuedSums     int        // how many of the step's sums are queued
	rowLargestBits [][]handle // by device: the largest magnitudes among its summands of row gradients
}

// NewLink implements gpulink.Accelerator. a is the first of the devices, and a.joined says that they can sum among themselves.
func (a accelerator) NewLink(devices []engine.Accelerator) (gpulink.Link, error) {
	if len(devices) > 1 && !a.joined {
		return nil, errors.New("the GPUs of a worker cannot sum among themselves")
	}
	l := &link{client: a.client, ranks: len(devices), rowLargestBits: make([][]handle, len(devices))}
	// If NCCL cannot be aborted in time, the GPU counts as failed.
	options := nccl.Options{AbortLimit: abortLimit, Stuck: a.noteFailure}
	for _, d := range devices {
		peer := d.(accelerator).replica
		s, err := peer.borrowStream() // The plugin owns the stream.
		if err != nil {
			return nil, err
		}
		l.devices = append(l.devices, peer)
		l.streams = append(l.streams, s)
		options.Streams = append(options.Streams, s.id)
	}
	var err error
	l.library, err = nccl.Load()
	if err != nil {
		return nil, err
	}
	options.Contexts, err = l.retainContexts()
	if err != nil {
		return nil, err
	}
	l.comm = l.library.Open(options)
	l.tallyKeeper = newTallyKeeper()
	// From now on, even a single device has collectives, from which the first runs of programs must be kept apart (firstrun.go).
	l.firstRuns.hasLink.Store(true)
	return l, nil
}

// retainContexts retains the CUDA contexts of the devices. It returns nil if they are not GPUs.
func (l *link) retainContexts() (*nccl.Contexts, error) {
	if l.gpuName == "" {
		return nil, nil
	}
	var ordinals []int // CUDA's numbers of the devices
	for _, peer := range l.devices {
		ordinals = append(ordinals, peer.ordinal)
	}
	return nccl.RetainContexts(ordinals)
}

// These three methods implement gpulink.Link by passing the call on to NCCL.
func (l *link) NewID() (gpulink.ID, error) { return l.library.NewID() }
func (l *link) Abort(cause error)          { l.comm.Abort(cause) }
func (l *link) Err() error                 { return l.comm.Err() }

// Connect implements gpulink.Link. It joins the communicator of all workers, runs the short and the long trial sums, and measures the
// bandwidth if member asks for that. member.First is the rank of this worker's first device, and member.Devices counts all ranks.
func (l *link) Connect(member gpulink.Member) (trial gpulink.Trial, err error) {
	if err := l.comm.Connect(member.ID, member.First, member.Devices); err != nil {
		return trial, err
	}
	l.ranks = member.Devices
	trial.Library, trial.Network = l.library.String(), nccl.Network()
	// The short trial sum adds member.Summands. LongSums has the lengths of the long ones, in which each device adds a pattern times its
	// own factor. Right counts the elements that come out right. The first error skips the remaining steps.
	trial.Sums, err = l.sumFromHost(member.Summands)
	trial.Right = make([]int, len(member.LongSums))
	for i := 0; i < len(member.LongSums) && err == nil; i++ {
		n := member.LongSums[i]
		add := func(vectors []handle) error { return allReduceOver[int64](l, vectors, n, blocking) }
		trial.Right[i], err = checkSum(l.devices, member.Factors[member.First:], totalOf(member.Factors), n, add)
	}
	if err == nil {
		err = l.awaitSums() // This also frees the memory of the sums.
	}
	if err == nil && member.Measures {
		trial.Bandwidth, err = l.bandwidth(member.Devices)
	}
	if err != nil {
		return trial, err
	}
	trial.NoGPUDirect = nccl.LacksGPUDirect() // This is known only now: NCCL connects its adapters when a sum first needs them.
	return trial, l.awaitSums()
}

// sumFromHost uploads a summand to each device, sums over the link, and returns the result of each device.
func (l *link) sumFromHost(summands [][]int64) (sums [][]int64, err error) {
	vectors := make([]handle, len(l.devices))
	defer func() { l.free(vectors...) }()
	for d, peer := range l.devices {
		vectors[d], err = uploadThroughProgram(peer.client, summands[d])
		if err != nil {
			return nil, err
		}
	}
	if err := allReduceOver[int64](l, vectors, len(summands[0]), blocking); err != nil {
		return nil, err
	}
	for d, x := range vectors {
		sums = append(sums, make([]int64, len(summands[d])))
		err = errors.Join(err, download(l.client, sums[d], x))
	}
	return sums, err
}

// uploadThroughProgram uploads x and negates it twice on the device, so that it is the result of a program as all other summands are.
func uploadThroughProgram(c *client, x []int64) (handle, error) {
	program := newInvocation(c)
	results, err := program.run(program.do("negate", program.do("negate", uploadArgument(program, x))))
	if err != nil {
		return nil, err
	}
	return results[0], nil
}

// bandwidth returns what NCCL's own tests call the bus bandwidth, in bytes per second. It runs two long sums, and times the second,
// since the first is a warm-up.
func (l *link) bandwidth(ranks int) (float64, error) {
	n := 1 << 24
	if l.gpuName == "" { // A CPU stands in for GPUs, so a short sum will do.
		n = 1 << 12
	}
	var took time.Duration
	for range 2 {
		vectors, err := l.zeros(n)
		began := time.Now()
		if err == nil {
			err = allReduceOver[int64](l, vectors, n, blocking)
		}
		if err == nil {
			err = l.awaitSums()
		}
		took = time.Since(began)
		l.free(vectors...)
		l.endLeases() // The sums are freed, so the memory of their summands can go too.
		if err != nil {
			return 0, err
		}
	}
	// In a ring, each rank sends 2 (ranks-1)/ranks times the vector, whose elements have 8 bytes.
	return 2 * 8 * float64(n) * float64(ranks-1) / float64(ranks) / took.Seconds(), nil
}

// zeros returns a vector of n integer zeros on each device, once they are computed. The caller frees them, even after an error.
func (l *link) zeros(n int) (all []handle, err error) {
	for _, peer := range l.devices {
		results, err := peer.run(zeroSummandProgram(n))
		if err != nil {
			return all, err
		}
		l.free(results[1]) // The program returns the vector and its largest magnitude, which is not needed here.
		all = append(all, results[0])
		if err := l.awaitBuffer(results[0]); err != nil {
			return all, err
		}
	}
	return all, nil
}

// sumMode says whether the devices have other work during a sum. It changes only the tally, which counts the time of a blocking sum
// as blocked. allReduceOver returns before the sum has ended in either mode.
type sumMode bool

const (
	blocking   sumMode = true
	overlapped sumMode = false
)

// allReduceOver queues the sum of vectors of n elements over all devices of all workers. vectors has one for each of the worker's
// devices. Each is replaced by the sum, or by nil after an error. Floats are added as the integers of their bits.
// The link takes over the summands, and the caller must free the sums.
func allReduceOver[E float32 | int64](l *link, vectors []handle, n int, mode sumMode) error {
	// Without arguments, endLeases only frees what earlier leases no longer need (views.go).
	l.endLeases()
	// The buffers now belong to the leases, so vectors is cleared until it gets the sums.
	summands := slices.Clone(vectors)
	leased := make([]*lease, len(vectors))
	for d, buffer := range vectors {
		leased[d] = &lease{buffer: buffer}
	}
	l.activeLeases = append(l.activeLeases, leased...)
	clear(vectors)
	typeName, pluginType := kindOf[E]()
	ncclType, bytes := nccl.Int32, 4*int64(n)
	if typeName == "i64" {
		ncclType, bytes = nccl.Int64, 8*int64(n)
	}
	// launchGuarded calls the closure, and keeps the sum apart from the first runs of programs (firstrun.go). The closure returns a list
	// of results for each device, as a program would.
	_, err := l.launchGuarded(launch{sumLength: n}, func() (results [][]handle, err error) {
		addresses, err := l.handOver(leased)
		if err != nil {
			return nil, err
		}
		// The sum enters the tally. reportResults must then get its results, or nil if there are none.
		reportResults, err := l.addToTally(summands, bytes, mode)
		if err != nil {
			return nil, err
		}
		err = l.comm.AllReduce(addresses, n, ncclType)
		for d := 0; d < len(vectors) && err == nil; d++ {
			// NCCL overwrites the summand. A view is a new buffer on the same memory, which is ready once the stream has finished the sum.
			vectors[d], err = l.streams[d].view(leased[d], pluginType, n)
			results = append(results, vectors[d:d+1])
		}
		if err != nil {
			return nil, cmp.Or(err, reportResults(nil))
		}
		return results, reportResults(vectors)
	})
	return err
}

// handOver gives each stream its buffer, and returns the addresses. It fails if the program of a buffer has already failed. A lease
// keeps a buffer's memory valid while NCCL and later programs use it (views.go).
func (l *link) handOver(leased []*lease) (addresses []uintptr, err error) {
	for d, s := range l.streams {
		answer, err := s.ask(bufferReady, leased[d].buffer) // This calls a function of the plugin.
		if err != nil {
			return nil, s.annotate(err)
		}
		computed := answer.first // It is the event that marks the end of the buffer's program.
		// If the program has ended, await returns its error at once. The host does not wait for one that is still running: awaitInputs
		// learns of its failure later.
		if s.hasHappened(computed) {
			err = s.await(computed)
		} else {
			l.summandEvents = append(l.summandEvents, deviceEvent{s.client, computed})
		}
		if err == nil {
			err = s.acquire(leased[d]) // The stream waits for the buffer, and the lease gets the buffer's address.
		}
		if err != nil {
			return nil, err
		}
		addresses = append(addresses, leased[d].address)
	}
	return addresses, nil
}

// awaitInputs waits for the summands. NCCL cannot tell that a program has failed to compute one.
func (l *link) awaitInputs() error {
	return l.summandEvents.await()
}

// awaitSums waits until the streams are idle, and then ends the leases. An error of the communicator comes before any other.
func (l *link) awaitSums() error {
	err := cmp.Or(l.awaitInputs(), l.awaitCollective())
	err = cmp.Or(l.comm.Err(), err)
	if err == nil {
		l.endLeases(l.activeLeases...)
		l.activeLeases = nil
	}
	return err
}

// Close implements gpulink.Link. If the abort is stuck, it frees nothing, since kernels may still use the buffers.
func (l *link) Close() error {
	close(l.tallyKeeper.queue) // The keeper's goroutine ends when it has counted the queued sums.
	if err := l.comm.Close(); err != nil {
		return err
	}
	<-l.tallyKeeper.done
	_ = cmp.Or(l.awaitInputs(), l.awaitCollective()) // these waits belong to a step that was given up
	l.free(slices.Concat(l.rowLargestBits...)...)
	l.endLeases(l.activeLeases...)
	l.firstRuns.hasLink.Store(false)
	return nil
}
