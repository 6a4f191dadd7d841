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
//
// The caller owns the state on the host, engine.Blocks, and increments its Version after writing to it. uploadWeights then copies it
// to the device. Updates happen on the device, and Blocks is stale until Fetch copies them back.
type replica struct {
	// gradients (sums.go) provides client, blocks, training (nil if the replica only embeds), sums, isFollower, pinnedVectors,
	// imageSlots and lateDownloads. Its client provides free and memoryFigure.
	*gradients
	precision engine.Precision
	network   *model.Network
	threads   int
	loss      *loss // nil if the host evaluates the loss
	// These three maps keep the programs that have been written: for the stages, for the loss, and for the update.
	stages        map[stageKey]*stage
	scripts       map[outline]*script
	updates       map[updateOutline]*updateScript
	recentBatches []pinnedVector // the page-locked images of recent batches; see LockImages

	leader *engine.Blocks // if not nil, the moments are uploaded from these blocks and not from the replica's own

	weights, buffers handle   // the device's weights and batch norm statistics, uploaded from uploadedVersion
	trainedParts     packing  // ranges of the weights that moments, averages and groups cover; empty if the host updates
	moments          []handle // the optimizer's moments
	averages         handle   // the EMA of the weights; see engine.Blocks
	// groups finds each weight's group of the optimizer (groups.go), and xbm is the device's copy of the cross-batch memory.
	groups          groupIndex
	xbm             storedMemory
	uploadedVersion uint64 // Blocks.Version at the last upload
	deviceIsNewer   bool   // the device has newer weights than Blocks
	proxiesFetched  bool   // despite deviceIsNewer, Blocks has the present proxies and their moments
	lostErr         error  // a failed update has destroyed the state on the device; only a new Blocks.Version replaces it
	closed          bool
	lossRanOnHost   bool // the host has computed the loss of some step
}

// Extensions implements engine.Extended. It lists the optional behaviours of this replica, which engine.Capability explains.
func (r *replica) Extensions() engine.Capability {
	return engine.ScalesGradients | engine.NestsReduce | engine.Interleaves
}

// Open implements engine.Engine. It uploads nothing yet; see uploadWeights.
func (d *device) Open(c engine.Config) (engine.Replica, error) {
	if err := c.Check(); err != nil {
		return nil, err
	}
	// The programs of both stages are written once, for one row, and dropped. That refuses unknown layers before any step.
	for _, s := range []model.Stage{model.Backbone, model.Head} {
		if _, err := newStage(c.Network, d.precision, stageKey{stage: s, mode: engine.Eval, rows: 1}, len(c.Blocks.Weights)); err != nil {
			return nil, errprefix.XLA.Errorf("opening %s: %w", c.Network.Name, err)
		}
	}
	r := &replica{
		gradients: &gradients{client: d.client, blocks: c.Blocks, training: c.Training, pinnedVectors: map[string]pinnedVector{}, imageSlots: map[imageSlot][]handle{}},
		precision: d.precision, network: c.Network, threads: c.Threads, loss: newLoss(c.Training), stages: map[stageKey]*stage{},
		scripts: map[outline]*script{}, updates: map[updateOutline]*updateScript{},
	}
	if c.Training == nil {
		return r, nil
	}
	var err error
	// Each program of the backward pass that has trained weights gets an exact sum for their gradients.
	if r.sums, err = sumsOf(c.Network, d.precision, c.Training, len(c.Blocks.Weights)); err != nil {
		return nil, err
	}
	// Moves says that the device can do the update. It cannot with a custom optimizer, or with a constraint on the weights.
	if host.Moves(c.Training) {
		r.trainedParts = trainedIn(c.Training, engine.Part{Hi: len(c.Blocks.Weights)})
	}
	return r, nil
}

// Follow implements multidevice.Follower. The replica then takes the optimizer's moments from the blocks of the leading device.
func (r *replica) Follow(leader *engine.Blocks) {
	r.leader = leader
	r.isFollower = true
}

// uploadWeights uploads what the caller has written to Blocks, unless the device already has that version. It then returns
// lostErr, if an update has failed since.
func (r *replica) uploadWeights() (err error) {
	b := r.blocks
	if r.closed {
		return errors.New("the replica is closed")
	}
	if r.weights != nil && r.uploadedVersion == b.Version {
		return r.lostErr
	}
	r.freeWeights()
	momentsFrom := cmp.Or(r.leader, b)
	if r.training != nil { // The weights go back and forth throughout a run, so they are page-locked.
		keepPinned(r.gradients, "weights", b.Weights)
	}
	// If the trained weights are one range, moments and averages are transferred straight from their arrays, which are therefore
	// page-locked too. With several ranges, packed copies are transferred instead.
	if len(r.trainedParts) == 1 {
		keepPinned(r.gradients, "moments", host.Moments(momentsFrom))
		keepPinned(r.gradients, "averages", b.Averages)
	}
	// sendPacked uploads the parts p of x. It does nothing after the first error, which stays in err.
	sendPacked := func(p packing, x []float32) (sent handle) {
		if err == nil {
			sent, err = uploadPacked(r.client, p, x)
		}
		return sent
	}
	r.buffers, err = upload(r.client, b.Buffers)
	if len(r.trainedParts) > 0 {
		// The host has the moments one after the other, each as long as the weights.
		for moment := range slices.Chunk(host.Moments(momentsFrom), len(b.Weights)) {
			r.moments = append(r.moments, sendPacked(r.trainedParts, moment))
		}
		if len(b.Averages) > 0 {
			r.averages = sendPacked(r.trainedParts, b.Averages)
		}
	}
	r.weights = sendPacked(packing{{Hi: len(b.Weights)}}, b.Weights) // all weights, the frozen ones too
	r.uploadedVersion, r.deviceIsNewer, r.lostErr = b.Version, false, nil
	return err
}

// freeWeights frees what uploadWeights has uploaded, and the cross-batch memory.
func (r *replica) freeWeights() {
	r.free(append(r.moments, r.weights, r.buffers, r.averages, r.xbm.at)...)
	r.xbm = storedMemory{}
	r.weights, r.buffers, r.averages, r.moments = nil, nil, nil, nil
}

// Fetch implements engine.Replica. It brings the weights, the moments and the averages in Blocks up to date.
func (r *replica) Fetch() (err error) {
	defer nameStage(&err, "fetching weights")
	b := r.blocks
	// endStep adds the pending range checks of the present step to those that checkEarlier reads.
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

// Close implements engine.Replica. It frees the memory on the device and unlocks that of the host. It fetches nothing.
func (r *replica) Close() error {
	// A replica that has trained logs its peak memory. The last attribute makes that an event, which programs can recognise.
	if peak := r.memoryFigure(peakBytes); peak > 0 && r.training != nil {
		slog.Info("GPU memory", "peak_bytes", peak, event.PeakGPUMemory.QuietAttr(fmt.Sprint(peak)))
	}
	r.freeWeights()
	r.freeStep()         // It frees the sums of the gradients.
	_ = r.checkEarlier() // This waits for the pending downloads. Their result no longer matters.
	for _, x := range r.pinnedVectors {
		x.unlock()
	}
	r.forgetOlderBatches(0) // It unlocks all of recentBatches.
	r.freeImageSlots()
	// These are the small buffers: the table of groups, the latest range check, and the latest update's hyperparameters.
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
