package xla

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/host"
	"github.com/metrixml/metrix/internal/message/errprefix"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/model"
)

// replica is a network on a device with its weights, statistics and optimizer. The host computes those losses and updates for
// which the device has no program.
type replica struct {
	// gradients has the device's client, the caller's blocks, and the sums of the step (sums.go).
	*gradients
	precision engine.Precision
	network   *model.Network
	threads   int
	loss      *loss // nil if the host evaluates the loss
	// These three maps keep the programs that have been written: for the stages, for the loss, and for the update.
	stages        map[stageKey]*stage
	scripts       map[outline]*script
	updates       map[updateOutline]*updateScript
	recentBatches []lockedVector // the images of recent batches; see LockImages

	leader *engine.Blocks // if not nil, the moments are uploaded from these blocks and not from the replica's own

	weights, buffers handle   // the weights and the running statistics, as of uploadedVersion
	trainedParts     packing  // packing of moments, averages and groups; empty if the host updates the weights
	moments          []handle // the optimizer's moments
	averages         handle   // the EMA of the weights; see engine.Blocks
	// groups finds each weight's group of the optimizer (groups.go), and xbm is the device's copy of the cross-batch memory.
	groups          groupIndex
	xbm             storedMemory
	uploadedVersion uint64
	deviceIsNewer   bool  // the device has newer weights than Blocks
	proxiesFetched  bool  // despite deviceIsNewer, Blocks has the present proxies and their moments
	lostErr         error // a failed update has destroyed the state on the device; only a new Blocks.Version replaces it
	closed          bool
	lossRanOnHost   bool // the host has computed the loss of some step
}

// Extensions implements engine.Extended.
func (r *replica) Extensions() engine.Capability {
	return engine.ScalesGradients | engine.NestsReduce | engine.Interleaves
}

// Open implements engine.Engine.
func (d *device) Open(c engine.Config) (engine.Replica, error) {
	if err := c.Check(); err != nil {
		return nil, err
	}
	for _, s := range []model.Stage{model.Backbone, model.Head} { // refuses unknown layers
		if _, err := newStage(c.Network, d.precision, stageKey{stage: s, mode: engine.Eval, rows: 1}, len(c.Blocks.Weights)); err != nil {
			return nil, errprefix.XLA.Errorf("opening %s: %w", c.Network.Name, err)
		}
	}
	r := &replica{
		gradients: &gradients{client: d.client, blocks: c.Blocks, training: c.Training, lockedVectors: map[string]lockedVector{}, imageSlots: map[imageSlot][]handle{}},
		precision: d.precision, network: c.Network, threads: c.Threads, loss: newLoss(c.Training), stages: map[stageKey]*stage{},
		scripts: map[outline]*script{}, updates: map[updateOutline]*updateScript{},
	}
	if c.Training == nil {
		return r, nil
	}
	var err error
	if r.sums, err = sumsOf(c.Network, d.precision, c.Training, len(c.Blocks.Weights)); err != nil {
		return nil, err
	}
	if host.Moves(c.Training) {
		r.trainedParts = trainedIn(c.Training, engine.Part{Hi: len(c.Blocks.Weights)})
	}
	return r, nil
}

// Follow implements multidevice.Follower.
func (r *replica) Follow(leader *engine.Blocks) {
	r.leader = leader
	r.isFollower = true
}

// uploadWeights uploads what the caller has written to Blocks, unless the device already has that version.
func (r *replica) uploadWeights() (err error) {
	b := r.blocks
	if r.closed {
		return errors.New("the replica is closed")
	}
	if r.weights != nil && r.uploadedVersion == b.Version {
		return r.lostErr
	}
	r.freeWeights()
	state := cmp.Or(r.leader, b)
	if r.training != nil { // the weights go back and forth throughout a run
		keepLocked(r.gradients, "weights", b.Weights)
	}
	// If the trained weights are contiguous, moments and averages are copied in place, and so are page-locked too. Otherwise packed
	// copies are transferred instead.
	if len(r.trainedParts) == 1 {
		keepLocked(r.gradients, "moments", host.Moments(state))
		keepLocked(r.gradients, "averages", b.Averages)
	}
	// send does nothing after the first error, which stays in err.
	send := func(p packing, x []float32) (sent handle) {
		if err == nil {
			sent, err = uploadPacked(r.client, p, x)
		}
		return sent
	}
	r.buffers, err = upload(r.client, b.Buffers)
	if len(r.trainedParts) > 0 {
		for moment := range slices.Chunk(host.Moments(state), len(b.Weights)) {
			r.moments = append(r.moments, send(r.trainedParts, moment))
		}
		if len(b.Averages) > 0 {
			r.averages = send(r.trainedParts, b.Averages)
		}
	}
	r.weights = send(packing{{Hi: len(b.Weights)}}, b.Weights) // all weights, the frozen ones too
	r.uploadedVersion, r.deviceIsNewer, r.lostErr = b.Version, false, nil
	return err
}

// freeWeights frees what uploadWeights has uploaded, and the cross-batch memory.
func (r *replica) freeWeights() {
	r.free(append(r.moments, r.weights, r.buffers, r.averages, r.xbm.at)...)
	r.xbm = storedMemory{}
	r.weights, r.buffers, r.averages, r.moments = nil, nil, nil, nil
}

// Fetch implements engine.Replica.
func (r *replica) Fetch() (err error) {
	defer nameStage(&err, "fetching weights")
	b := r.blocks
	r.endStep()
	// Weights are not handed out after a failed update, or if checkEarlier finds that a step's gradients were out of range.
	if r.lostErr != nil && r.uploadedVersion == b.Version {
		return r.lostErr
	}
	if err := r.checkEarlier(); err != nil {
		return err
	}
	// There is nothing to download if the device has made no update, or if the caller has written to Blocks since the upload.
	if !r.deviceIsNewer || r.uploadedVersion != b.Version {
		return nil
	}
	err = download(r.client, b.Weights, r.weights)
	for i, onDevice := range r.moments {
		onHost := host.Moments(b)[i*len(b.Weights):][:len(b.Weights)]
		err = errors.Join(err, downloadPacked(r.client, r.trainedParts, onHost, onDevice))
	}
	if r.averages != nil {
		err = errors.Join(err, downloadPacked(r.client, r.trainedParts, b.Averages, r.averages))
	}
	r.deviceIsNewer = err != nil // After a failed download, Blocks is still behind.
	return err
}

// Close implements engine.Replica.
func (r *replica) Close() error {
	if peak := r.memoryFigure(peakBytes); peak > 0 && r.training != nil {
		slog.Info("GPU memory", "peak_bytes", peak, event.PeakGPUMemory.QuietAttr(fmt.Sprint(peak)))
	}
	r.freeWeights()
	r.freeStep()
	_ = r.checkEarlier() // this waits for the pending downloads
	for _, x := range r.lockedVectors {
		x.unlock()
	}
	r.keepBatches(0)
	r.freeImageSlots()
	r.free(r.groups.table, r.latestLargest, r.hyperparameters)
	r.lateDownloads = lateDownloads{}
	r.groups, r.closed = groupIndex{}, true
	return nil
}

// nameStage prefixes an error with the engine and the stage of the step, unless it already names the engine. The plugin's errors name
// neither.
func nameStage(err *error, stage string) {
	if *err != nil && !errprefix.XLA.Begins(*err) {
		*err = errprefix.XLA.Errorf("%s: %w", stage, *err)
	}
}
