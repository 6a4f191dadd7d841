package fabric

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/gpulink"
	"github.com/metrixml/metrix/run"
)

// The workers connect in stages: each opens its link, rank 0 creates the fabric's ID, all connect, and each checks some sums. After
// every stage, they exchange their status over the ring. So all decide alike, and none waits for a worker that has given up.

const (
	// connectLimit is the timeout for the devices to connect and to compute their first sums.
	connectLimit = 2 * time.Minute
	// statusEvery is the time between two exchanges of status while the devices connect.
	statusEvery = 250 * time.Millisecond
	// checkedValues is the length of the sum that is compared with the ring's.
	checkedValues = gpulink.ShortSum
)

// report is the status that a worker sends to the others. Its texts are padded with zeros.
type report struct {
	ID        gpulink.ID // the fabric's ID, which only rank 0 sets
	Bandwidth float64    // from the worker's gpulink.Trial, as are Library, Network and NoGPUDirect
	Devices   int32      // number of the worker's devices
	// Measures asks for a measurement of the bandwidth. Pending says that the worker's link is still connecting.
	Measures, Pending bool
	Library, Network  [33]byte
	Problem           [400]byte // why the worker cannot use the fabric; all zeros if it can
	NoGPUDirect       bool
	sumCounts         // how far the trial's sums are on the worker's devices (watch.go)
}

// handshake is the state of a worker while it connects.
type handshake struct {
	*Ring          // Ring has cfg, the link, and the collectives of the hosts.
	at    run.Step // the step in which the workers connect
	own   report   // this worker's report, which the stages fill in
	all   []report // the reports of all ranks, as last exchanged
}

// declinedError is the error of an exchange in which a worker has a problem.
type declinedError struct{ reason string }

func (d declinedError) Error() string { return d.reason }

// connect sets r.link if all workers have a link that works, and otherwise leaves it nil. It returns an error only if the ring fails,
// or if the devices hang. obstacle, if not empty, is this worker's reason against the fabric. All ranks must call it
// in the same step. The outcome goes to the worker through the callbacks Connected, Failed and Declined of r.cfg.
func (r *Ring) connect(ctx context.Context, at run.Step, devices []engine.Accelerator, obstacle string) error {
	h := &handshake{Ring: r, at: at, own: report{Devices: int32(len(devices)), Measures: r.cfg.Measures}}
	err := h.open(ctx, devices, cmp.Or(r.cfg.Obstacle, obstacle))
	allOpened := err == nil
	if err == nil {
		err = h.shareID(ctx)
	}
	if err == nil {
		err = h.runTrial(ctx)
	}
	if err == nil {
		r.cfg.Connected(h.trials())
		return nil
	}
	// After a problem that a worker has reported, all agree to use the ring. That counts as a failure of the fabric only if all
	// links had been opened. Any other error is the ring's.
	var problem declinedError
	declined := errors.As(err, &problem)
	if declined && allOpened {
		r.cfg.Failed(problem.reason)
	}
	if releaseErr := r.Release(); releaseErr != nil { // Release closes any link, and fails only if the devices hang.
		return releaseErr
	}
	if declined {
		r.cfg.Declined(problem.reason)
		return nil
	}
	return err
}

// open makes this worker's link, unless obstacle gives a reason against it, and exchanges the outcome.
func (h *handshake) open(ctx context.Context, devices []engine.Accelerator, obstacle string) error {
	if obstacle != "" {
		return h.exchange(ctx, errors.New(obstacle))
	}
	// The first device makes the link for all of them. For devices that cannot do so, the caller must give an obstacle.
	link, err := devices[0].(gpulink.Accelerator).NewLink(devices)
	h.link = link
	return h.exchange(ctx, err)
}

// shareID has rank 0 create the fabric's ID, and sends that to all workers.
func (h *handshake) shareID(ctx context.Context) (err error) {
	if h.cfg.Rank == 0 {
		h.own.ID, err = h.link.NewID()
	}
	return h.exchange(ctx, err)
}

// runTrial connects the devices. It compares their first sum with the ring's, and their long sums with the known results.
// The link checks the long sums itself: Trial.Right counts the right elements of each.
func (h *handshake) runTrial(ctx context.Context) error {
	member := h.trialMember()
	trial, err := h.connectLink(ctx, member)
	if err != nil {
		return err
	}
	want, err := h.sumOverRing(ctx, member.Summands)
	if err != nil {
		return err
	}
	// trial.Sums has the first sum as each of this worker's devices got it. A wrong sum is reported to all ranks by the exchange below.
	if slices.ContainsFunc(trial.Sums, func(got []int64) bool { return !slices.Equal(got, want) }) {
		err = fmt.Errorf("a sum of %s differs from the default transport's", trial.Library)
	}
	const elementBytes = 8
	for i, length := range member.LongSums {
		if err == nil && trial.Right[i] != length {
			err = fmt.Errorf("a sum of %s over %.3g MiB is wrong", trial.Library, float64(elementBytes*length)/(1<<20))
		}
	}
	h.own.Bandwidth = trial.Bandwidth
	h.own.NoGPUDirect = trial.NoGPUDirect
	setText(h.own.Library[:], trial.Library)
	setText(h.own.Network[:], trial.Network)
	return h.exchange(ctx, err)
}

// trialMember returns this worker's part in the trial. Devices are numbered in the order of the ranks: First is the number of this
// worker's first device, and Devices counts those of all workers. The summands of the first sum differ between all devices, and have
// more bits than a float.
func (h *handshake) trialMember() gpulink.Member {
	member := gpulink.Member{ID: h.all[0].ID, Measures: true}
	for rank, rankReport := range h.all {
		if rank == int(h.cfg.Rank) {
			member.First = member.Devices
		}
		member.Devices += int(rankReport.Devices)
		member.Measures = member.Measures && rankReport.Measures
	}
	for d := range int(h.own.Devices) {
		summands := make([]int64, checkedValues)
		for i := range summands {
			// Multiples of gpulink.Odd have no pattern. The divisions keep the sum over all devices from overflowing.
			serial := (member.First+d)*checkedValues + i + 1 // counts the elements of all devices from 1
			summands[i] = int64(uint64(serial)*gpulink.Odd) / 4 / int64(member.Devices)
		}
		member.Summands = append(member.Summands, summands)
	}
	// LongSums has the lengths of the further sums, in which each device adds the same pattern times its own factor.
	member.LongSums = h.cfg.Checks.LongSums
	member.Factors = gpulink.Factors(member.Devices)
	return member
}

// connectLink connects the link in a goroutine, and meanwhile exchanges status until all workers have connected, or one has failed.
func (h *handshake) connectLink(ctx context.Context, member gpulink.Member) (gpulink.Trial, error) {
	var trial gpulink.Trial
	var failure error
	link, done := h.link, make(chan struct{})
	go func() {
		defer close(done)
		trial, failure = link.Connect(member)
	}()
	timeout := time.AfterFunc(connectLimit, func() { link.Abort(fmt.Errorf("the GPUs have not connected within %v", connectLimit)) })
	defer timeout.Stop()
	ctx, endRounds := context.WithCancel(ctx)
	defer endRounds()
	for {
		var problem error
		select {
		case <-done:
			h.own.Pending = false
			problem = failure
		case <-time.After(statusEvery):
			h.own.Pending = true
		}
		// The worker's watchdog reads the series through Ring.Watched. It learns that the ring only carries status until ctx ends,
		// and whether this worker has done its part.
		h.series.Store(&roundSeries{ctx: ctx, link: link, hostIsDone: !h.own.Pending})
		// The report says how far the trial's sums are, so that checkFirstSums can detect a hang from the counts of all ranks.
		h.own.sumCounts = countsOf(link.Tally())
		err := h.exchange(ctx, problem)
		if err == nil && !slices.ContainsFunc(h.all, func(s report) bool { return s.Pending }) {
			return trial, nil
		}
		if err == nil {
			err = h.checkFirstSums()
		}
		if err != nil {
			link.Abort(err) // This makes Connect return.
			endRounds()
			<-done
			return gpulink.Trial{}, err
		}
	}
}

// checkFirstSums returns a declinedError if one of the trial's sums hangs. checkForHang has then aborted the link.
func (h *handshake) checkFirstSums() error {
	var counts []sumCounts
	for _, other := range h.all {
		counts = append(counts, other.sumCounts)
	}
	if h.checkForHang(counts, statusEvery) != nil {
		return declinedError{hasHung}
	}
	return nil
}

// sumOverRing gives every rank the sum of the summands of all workers' devices.
func (h *handshake) sumOverRing(ctx context.Context, summands [][]int64) ([]int64, error) {
	own := make([]int64, checkedValues)
	for _, x := range summands {
		for i, v := range x {
			own[i] += v
		}
	}
	copies := slices.Repeat(own, h.cfg.World)
	// Every rank's piece of the reduce-scatter is a whole copy, so each receives the whole sum.
	err := h.ReduceScatterInt64(ctx, h.at, "check of the fabric", copies, slices.Repeat([]int{checkedValues}, h.cfg.World))
	return copies[int(h.cfg.Rank)*checkedValues:][:checkedValues], err
}

// exchange sends this worker's report, with a problem that may be nil, and receives all others. It returns a declinedError if any worker
// has a problem.
func (h *handshake) exchange(ctx context.Context, problem error) (err error) {
	if problem != nil {
		setText(h.own.Problem[:], problem.Error())
	}
	h.all, err = gather(ctx, h.peers, h.at, "fabric", h.own)
	if err != nil {
		return err
	}
	return firstProblem(h.all)
}

// firstProblem returns the problem of the lowest rank that has one. The error names that rank, unless all ranks have the same problem.
func firstProblem(all []report) error {
	rank := slices.IndexFunc(all, func(s report) bool { return s.Problem[0] != 0 })
	if rank < 0 {
		return nil
	}
	reason := textOf(all[rank].Problem[:])
	if slices.ContainsFunc(all, func(s report) bool { return s.Problem != all[rank].Problem }) {
		reason = fmt.Sprintf("on rank %d, %s", rank, reason)
	}
	return declinedError{reason}
}

// trials returns what each rank has reported of its trial, by rank.
func (h *handshake) trials() (all []gpulink.Trial) {
	for _, s := range h.all {
		all = append(all, gpulink.Trial{Library: textOf(s.Library[:]), Network: textOf(s.Network[:]), Bandwidth: s.Bandwidth, NoGPUDirect: s.NoGPUDirect})
	}
	return all
}
