// Package multidevice makes one replica of several devices, for a worker that owns more than one.
//
// Shards are assigned to the devices in turn, and the devices compute at the same time. Each device has the whole network and sums the
// gradients of its own shards; since these sums are exact, it does not matter how many devices they come from. The devices
// add them up among themselves, if they can, or the host does, while the backward pass through the first layers goes on. All
// devices then make the same update.
//
// engine.Forward.Shard decides which device a call goes to. The first device computes the loss and everything outside of
// steps. It may share the work of the loss with the devices that it sums with.
//
// Blocks (engine.Blocks) are a run's state as flat arrays on the host, and an engine.Part is a range of such an array. Whoever writes
// weights to blocks increments their Version, so that the replica uploads them again. Blocks.Sums has a step's gradients, then the batch
// statistics and the count of forward passes, and then the caller's own sums (Extra), such as the loss.
package multidevice

import (
	"errors"
	"io"
	"log/slog"
	"sync"
	"time"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/host"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/numeric/bulk"
)

// Of combines engines of one kind, one for each device, into an engine whose replicas compute on all of these devices.
func Of(devices ...engine.Engine) engine.Engine { return severalEngines{devices[0], devices} }

// severalEngines is the result of Of.
type severalEngines struct {
	engine.Engine // the first device
	devices       []engine.Engine
}

// EarlierDescriptions implements engine.Redescribed: it lists the descriptions that runs of earlier releases have stored for the first
// device's engine. engine.Descriptions begins with the current one, which is left out.
func (e severalEngines) EarlierDescriptions() []string { return engine.Descriptions(e.Engine)[1:] }

// Devices returns the engines that Of has combined into e. For any other engine it returns just e.
func Devices(e engine.Engine) []engine.Engine {
	if all, ok := e.(severalEngines); ok {
		return all.devices
	}
	return []engine.Engine{e}
}

// Close releases the devices, if their engines need closing. Closing the first engine closes all.
func (e severalEngines) Close() error {
	if c, ok := e.Engine.(io.Closer); ok {
		return c.Close()
	}
	return nil
}

// Open implements engine.Engine. A replica that does not train has only one device.
func (e severalEngines) Open(c engine.Config) (engine.Replica, error) {
	trains := c.Training != nil && c.Network != nil && c.Blocks != nil && c.Blocks.Optimizer != nil
	if !trains || len(e.devices) == 1 {
		return e.Engine.Open(c)
	}
	// syncedVersion starts different from the present version, so that the first call of syncMembers copies the blocks.
	r := &replica{blocks: c.Blocks, backbone: c.Blocks.Backbone, syncedVersion: c.Blocks.Version - 1}
	for _, device := range e.devices {
		m, err := r.newMember(c) // The first member gets the caller's blocks, and each other gets its own.
		if err == nil {
			c.Blocks = m.blocks // c is a copy, and r.blocks remains the caller's.
			m.Replica, err = device.Open(c)
		}
		if err != nil {
			return nil, errors.Join(err, r.Close())
		}
		if m.isFollower {
			m.Replica.(Follower).Follow(r.blocks)
		}
		r.members = append(r.members, m)
	}
	switch err := r.join(); {
	case errors.Is(err, ErrHung):
		// The replica is not closed, since that would hang too.
		return nil, err
	case err != nil:
		return nil, errors.Join(err, r.Close())
	}
	return r, nil
}

// ErrUnusable is the error of Joint.Join if a device cannot even compute alone, so that summing on the host would not help.
var ErrUnusable = errors.New("a device runs no program")

// ErrHung is the error of Joint.Join if it gave up on a call that is still running on the devices. They can then not even be closed,
// so the process must end.
var ErrHung = errors.New("the devices hang")

// join lets the devices sum among themselves, and sets r.joint. If they cannot, it logs a warning and returns nil, since the host then
// adds up their gradients. Its only errors are ErrUnusable and ErrHung.
func (r *replica) join() error {
	first, ok := r.members[0].Replica.(Joint)
	if !ok {
		return nil
	}
	var all []engine.Replica
	for _, m := range r.members {
		all = append(all, m.Replica)
	}
	err := first.Join(all)
	if err == nil {
		r.joint = first
		return nil
	}
	if errors.Is(err, ErrUnusable) || errors.Is(err, ErrHung) {
		return err
	}
	// An error with a code has a text that is meant for the user. Attr marks a log record with a code, so that it reaches the user.
	if problem := event.OfError(err); problem.Code != "" {
		slog.Warn("the host adds up gradients, which is slower and gives the same result, because "+problem.Text, problem.Code.Attr(""))
		return nil
	}
	slog.Warn("the host adds up gradients, because the devices cannot do it among themselves, for which GPUs need NCCL; the worker's log has the cause",
		"error", err, event.GPUProblem.Attr(""))
	return nil
}

// replica implements engine.Several. A member is the replica of one device. The first member works on the caller's blocks, and each
// other has blocks of its own. A member that follows (Follower) has no copy of the weights and moments, and reads the caller's.
type replica struct {
	members  []*member
	blocks   *engine.Blocks // the caller's blocks
	backbone engine.Part    // the backbone's range of the weights

	// mu guards syncedVersion, readyDeviceCounts, sumLaunched and timedOut while the devices' passes run concurrently.
	mu                sync.Mutex
	syncedVersion     uint64              // Version of blocks that all members have
	devicesWithShards int                 // number of devices that have shards in this step
	readyDeviceCounts map[engine.Part]int // for each part of the backbone, how many devices have completed its gradients

	// In its last backward pass, a device may wait after each part until the sum of that part is launched; see partReady.
	sumLaunched map[engine.Part]chan struct{} // closed when the sum of a part is launched
	timedOut    bool                          // a device's wait in awaitLaunch has timed out in this step

	joint            Joint // the first device, if the devices sum among themselves
	statisticsMerged bool  // mergeStatistics has run in this step
}

// tape is an engine.Tape that remembers its device.
type tape struct {
	engine.Tape
	member *member
}

// Devices implements engine.Several.
func (r *replica) Devices() int { return len(r.members) }

// Accelerators implements engine.Accelerated.
func (r *replica) Accelerators() (all []engine.Accelerator) {
	for _, m := range r.members {
		all = append(all, engine.Accelerators(m.Replica)...)
	}
	return all
}

// eachMember calls do for all members at the same time.
func (r *replica) eachMember(do func(m *member) error) error {
	errs := make([]error, len(r.members))
	var calls sync.WaitGroup
	for i, m := range r.members {
		calls.Go(func() { errs[i] = do(m) })
	}
	calls.Wait()
	return errors.Join(errs...)
}

// syncMembers copies the caller's blocks to all members, if the caller has written to them.
func (r *replica) syncMembers() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.syncedVersion == r.blocks.Version {
		return
	}
	for _, m := range r.members[1:] {
		if !m.isFollower {
			bulk.Copy(m.blocks.Weights, r.blocks.Weights)
			bulk.Copy(host.Moments(m.blocks), host.Moments(r.blocks))
		}
		// Followers need these too: the running statistics, the optimizer's counts of updates, and the state of gradient clipping.
		copy(m.blocks.Buffers, r.blocks.Buffers)
		copy(updateCounts(m.blocks), updateCounts(r.blocks))
		copy(m.blocks.Clipping, r.blocks.Clipping)
		m.blocks.Version++
	}
	r.syncedVersion = r.blocks.Version
}

// Begin implements engine.Replica. It resets the state of the step, and deals the worker's ownShards shards to the devices.
func (r *replica) Begin(ownShards int) error {
	r.readyDeviceCounts, r.statisticsMerged = map[engine.Part]int{}, false
	r.sumLaunched, r.timedOut = map[engine.Part]chan struct{}{}, false
	r.devicesWithShards = min(ownShards, len(r.members))
	for i, m := range r.members {
		// Device i has the shards i, i + devices, and so on.
		m.shards = (ownShards - i + len(r.members) - 1) / len(r.members)
		m.shardsLeft = m.shards
		if err := m.Begin(m.shards); err != nil {
			return err
		}
	}
	return nil
}

// Forward implements engine.Replica. The call goes to the device that has the shard opt.Shard.
func (r *replica) Forward(x engine.Input, n int, opt engine.Forward) (engine.Tape, error) {
	r.syncMembers()
	m := r.members[opt.Shard%len(r.members)]
	t, err := m.Forward(x, n, opt)
	if err != nil {
		return nil, err
	}
	return &tape{t, m}, nil
}

// Compare implements engine.Replica. It evaluates the loss, on the first device.
func (r *replica) Compare(c engine.Comparison) ([]engine.Value, error) {
	r.syncMembers()
	return r.members[0].Compare(c)
}

// Backward implements engine.Replica. In a device's last backward pass of the step, opt.Ready is replaced by a function that counts
// the devices, so that the caller hears of a part only when all of them have completed it.
func (r *replica) Backward(t engine.Tape, dOut []float32, opt engine.Backward) ([]float32, error) {
	deviceTape, ok := t.(*tape)
	if !ok {
		return nil, errors.New("multidevice: the tape belongs to another replica")
	}
	m := deviceTape.member
	// Whole marks the pass that completes a shard's gradients. A pass through the head alone completes none of the backbone's.
	endsShard := opt.Whole && opt.Stages != engine.HeadOnly
	if endsShard {
		m.shardsLeft--
	}
	// Earlier passes of a device report no part, since its later shards still add to those gradients.
	var sumErr error
	callerReady := opt.Ready
	opt.Ready = nil
	if endsShard && m.shardsLeft == 0 {
		opt.Ready = func(lo, hi int) {
			sumErr = errors.Join(sumErr, r.partReady(engine.Part{Lo: lo, Hi: hi}, callerReady))
		}
	}
	dMaps, err := m.Backward(deviceTape.Tape, dOut, opt)
	return dMaps, errors.Join(err, sumErr)
}

// partReady is called in a device's last backward pass, when the device has completed a part of the backbone's gradients. callerReady
// is the Backward.Ready that the caller has given, and may be nil. If there is one, and the devices sum during the backward pass, the
// device then waits until the other devices have completed the part too.
func (r *replica) partReady(part engine.Part, callerReady func(lo, hi int)) error {
	sumsNow := r.sumsDuringBackward()
	err := r.countReadyDevice(part, callerReady)
	if callerReady != nil && sumsNow { // the other devices are in their last backward pass, or have finished it
		r.awaitLaunch(part)
	}
	return err
}

// sumsDuringBackward reports whether the devices sum each part among themselves as soon as it is complete.
func (r *replica) sumsDuringBackward() bool { return r.joint != nil && r.joint.Shares() }

// countReadyDevice records that a device has completed a part of the backbone's gradients. When all devices with shards have, it launches
// their sum if sumsDuringBackward holds, calls ready, and ends the waits in awaitLaunch.
func (r *replica) countReadyDevice(part engine.Part, ready func(lo, hi int)) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.readyDeviceCounts[part]++
	if r.readyDeviceCounts[part] < r.devicesWithShards {
		return nil
	}
	if r.readyDeviceCounts[part] == r.devicesWithShards { // The channel must be closed only once.
		defer close(r.launchedChannel(part))
	}
	if r.sumsDuringBackward() {
		if err := r.joint.Total(); err != nil {
			return err
		}
	}
	if ready != nil {
		ready(part.Lo, part.Hi)
	}
	return nil
}

// launchedChannel returns the channel of a part in sumLaunched. The caller holds mu.
func (r *replica) launchedChannel(part engine.Part) chan struct{} {
	if r.sumLaunched[part] == nil {
		r.sumLaunched[part] = make(chan struct{})
	}
	return r.sumLaunched[part]
}

// launchTimeout bounds the wait for a device that is compiling its programs, or has failed.
const launchTimeout = time.Second

// awaitLaunch blocks a device's goroutine until the sum of a part is in the queues of all devices. A device runs its programs in
// order, so the other devices would otherwise wait in that sum for whatever this device has queued meanwhile. Results do not depend
// on the wait.
func (r *replica) awaitLaunch(part engine.Part) {
	r.mu.Lock()
	launched, timedOut := r.launchedChannel(part), r.timedOut
	r.mu.Unlock()
	if timedOut {
		return
	}
	select {
	case <-launched:
	case <-time.After(launchTimeout):
		r.mu.Lock()
		r.timedOut = true
		r.mu.Unlock()
	}
}

// Joint is the replica of a device that can sum gradients directly with other devices of its kind.
type Joint interface {
	// Join makes the receiver the leader of all, or returns why these replicas cannot sum among themselves. An error with an event.Code
	// is shown to the user.
	Join(all []engine.Replica) error
	// Shares reports whether the gradients are shared with the host, which is so if it has asked for them in this step or the previous
	// one. They are then summed part by part during the backward pass, and otherwise after it.
	Shares() bool
	// Total adds up the gradients that are complete on all devices. The first device's Reduce then uses these sums.
	Total() error
	// Spread gives the step's gradients to all devices, before they update.
	Spread(headOnly bool) error
}

// Reduce implements engine.Replica: the sums of all devices become one worker's. part is a range of Blocks.Sums. sum adds the summands
// that it is given to those of the other workers.
func (r *replica) Reduce(part engine.Part, sum func(engine.Summands) error) error {
	if r.joint != nil {
		// The first device has the total of the gradients. The batch statistics follow them in Sums, and are added up on the host.
		if part.Hi > r.blocks.Statistics.Lo {
			r.mergeStatistics()
		}
		return r.members[0].Reduce(part, sum)
	}
	// sum is nil without other workers. The host must still add up the devices' summands, and takes zeros for those of the others.
	// Finish adds the summands to the other workers' total, here from the index 0 of the part on, and stores the result.
	if sum == nil {
		sum = func(total engine.Summands) error { return total.Finish(make([]int64, part.Len()), 0) }
	}
	return gatherSummands(r.members, nil, part, sum)
}

// Receiver is a replica that can take the sums over all workers early, before its update. engine.Replica does not require this.
type Receiver interface {
	// Deliver says that the gradients in Blocks.Sums are final at the index from and above. from lies in the backbone, which the step trains.
	// It is called after the last Backward has returned, with decreasing indices, while Reduce goes on for the lower weights.
	Deliver(from int) error
}

// Deliver implements Receiver. Devices that do not sum among themselves get their gradients with the update.
func (r *replica) Deliver(from int) error {
	if first, ok := r.joint.(Receiver); ok {
		return first.Deliver(from)
	}
	return nil
}

// Extensions implements engine.Extended. All members have the same.
func (r *replica) Extensions() engine.Capability { return engine.ExtensionsOf(r.members[0].Replica) }

// mergeStatistics adds the other devices' batch statistics and counts of forward passes to the first device's, once in a step.
func (r *replica) mergeStatistics() {
	if r.statisticsMerged {
		return
	}
	r.statisticsMerged = true
	statistics := engine.Part{Lo: r.blocks.Statistics.Lo, Hi: r.blocks.Extra.Lo} // the parts Statistics and Forwards
	for _, m := range r.members[1:] {
		for i, v := range m.blocks.ExactOf(statistics) { // These are fixed-point integers, so the order does not matter.
			r.blocks.ExactOf(statistics)[i] += v
		}
	}
}

// gatherSummands collects the summands of all members by nested calls of Reduce, and then calls sum with all of them. A member's summands
// are valid only during its call of Reduce. collected has those of the members before.
func gatherSummands(members []*member, collected summands, part engine.Part, sum func(engine.Summands) error) error {
	// Devices without a shard have nothing to add. The first device takes part in any case, since it receives the result.
	pastFirst := len(collected) > 0
	for pastFirst && len(members) > 0 && members[0].shards == 0 {
		members = members[1:]
	}
	if len(members) == 0 {
		return sum(collected)
	}
	return members[0].Reduce(part, func(next engine.Summands) error {
		return gatherSummands(members[1:], append(collected, next), part, sum)
	})
}

// summands combines the summands of several devices. The first device's Finish leaves the result in the caller's block.
type summands []engine.Summands

// Load implements engine.Summands. It writes the devices' total to dst, for the indices from lo on.
func (s summands) Load(dst []int64, lo int) error {
	return errors.Join(s[0].Load(dst, lo), s[1:].Add(dst, lo))
}

// Add implements engine.Summands. It adds the devices' total to dst.
func (s summands) Add(dst []int64, lo int) (err error) {
	for _, one := range s {
		err = errors.Join(err, one.Add(dst, lo))
	}
	return err
}

// Finish implements engine.Summands. others has the total of the other workers. The further devices add theirs to it, and the first
// device completes and stores the sum.
func (s summands) Finish(others []int64, lo int) error {
	return errors.Join(s[1:].Add(others, lo), s[0].Finish(others, lo))
}

// Update implements engine.Replica: all members make the same update.
func (r *replica) Update(lr float64, headOnly bool) error {
	r.syncMembers()
	// Sums has the gradients, and then the batch statistics and the caller's sums. All members need both.
	gradientsEnd := r.blocks.Proxies.Hi
	if r.joint != nil {
		if err := r.joint.Spread(headOnly); err != nil {
			return err
		}
	} else {
		for _, m := range r.members[1:] { // copy before the first member clips its gradients on the host
			copy(m.blocks.Sums[:gradientsEnd], r.blocks.Sums[:gradientsEnd])
		}
	}
	err := r.eachMember(func(m *member) error {
		if m.blocks != r.blocks {
			copy(m.blocks.Sums[gradientsEnd:], r.blocks.Sums[gradientsEnd:])
		}
		return m.Update(lr, headOnly)
	})
	// An update on the host increments Version. All members have made that update, so nothing needs copying.
	r.syncedVersion = r.blocks.Version
	return err
}

// Fetch implements engine.Replica. All devices have the same state, so the first one's is downloaded to the caller's blocks.
func (r *replica) Fetch() error { return r.members[0].Fetch() }

// FetchProxies implements engine.ProxyHolder.
func (r *replica) FetchProxies() error { return engine.FetchProxies(r.members[0].Replica) }

// SendProxies implements engine.ProxyHolder. It gives all devices the proxies and their moments that the caller has written to its
// blocks. A member with its own copy of the weights gets them copied there first.
func (r *replica) SendProxies() error {
	b := r.blocks
	return r.eachMember(func(m *member) error {
		if m.blocks != b && !m.isFollower {
			copy(b.Proxies.Of(m.blocks.Weights), b.Proxies.Of(b.Weights))
			for i, moment := range m.blocks.ProxyMoments() {
				copy(moment, b.ProxyMoments()[i])
			}
		}
		return engine.SendProxies(m.Replica, m.blocks)
	})
}

// Close implements engine.Replica.
func (r *replica) Close() error {
	return r.eachMember(func(m *member) error { return m.Close() })
}

var _ engine.Several = (*replica)(nil)
