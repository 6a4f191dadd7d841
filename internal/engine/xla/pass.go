package xla

import (
	"maps"
	"slices"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/gpumemory"
	"github.com/metrixml/metrix/internal/engine/host"
	"github.com/metrixml/metrix/internal/engine/mixpool"
	"github.com/metrixml/metrix/internal/message/errprefix"
	"github.com/metrixml/metrix/model"
)

// tape is the record of a forward pass, whose intermediate values are on the device. It implements engine.Tape. A pass goes through
// one or both stages of the network, which are the backbone and the head.
//
// The embedded replica has the device's client, the handles weights and buffers (the running statistics of batch norms), and blocks,
// which are the host's vectors. Its methods run and free launch a program and free buffers. A buffer may be freed as soon as the
// programs that read it have been launched. The type rows (rows.go) is a buffer of images or feature maps, and the field rows a number.
type tape struct {
	*replica
	network       *model.Network // the replica's network, or only its head after the pooling
	mode          engine.Mode
	rows          int          // the number of rows on the device, including any padding
	hasMapsOnHost bool         // the pass took feature maps from the host, or returned them to it
	stages        [2]stageTape // by model.Stage; hides replica.stages, which caches the programs
	outputs       [2][]float32 // by model.Stage: the feature maps and the embeddings, if they were downloaded

	keepsEmbeddingsOnDevice bool   // the pass belongs to a fused step (fusedloss.go), and downloads nothing
	embeddings              handle // set only with keepsEmbeddingsOnDevice; the caller frees them
}

// stageTape is what a forward pass through a stage has left besides its output. stage is nil if the tape holds nothing of that stage.
type stageTape struct {
	*stage // the programs, which all tapes with the same stageKey share
	// slot says which loaded copy of the stage's programs the tape uses; see copies.go.
	slot            int
	batchStatistics handle            // statistics of live batch norms
	savedValues     map[string]handle // values saved for the backward pass, by name
}

// Embeddings implements engine.Tape.
func (t *tape) Embeddings() []float32 { return t.outputs[model.Head] }

// Maps implements engine.Tape.
func (t *tape) Maps() []float32 { return t.outputs[model.Backbone] }

// Release implements engine.Tape.
func (t *tape) Release() {
	t.releaseStage(model.Backbone)
	t.releaseStage(model.Head)
}

// releaseStage frees what the tape holds of a stage, and gives its copy of the programs back for other tapes.
func (t *tape) releaseStage(s model.Stage) {
	t.free(t.stages[s].batchStatistics)
	t.free(slices.Collect(maps.Values(t.stages[s].savedValues))...)
	if record := t.stages[s]; record.stage != nil {
		record.slots[record.slot] = false // the copy is no longer in use
	}
	t.stages[s] = stageTape{}
}

// trains reports whether a backward pass can follow a forward pass. A replica without an optimizer only extracts features.
func (r *replica) trains(opt engine.Forward) bool {
	return opt.Mode != engine.Eval && r.blocks.Optimizer != nil
}

// evalRowMultiple is the multiple to which the rows of a forward pass without a backward pass are padded. Plugins sum in another order for
// other numbers of rows, which rounding to bfloat16 makes visible. With the padding, an image gets the same embedding from the same
// program, whichever images share its call.
const evalRowMultiple = gpumemory.EvaluatedRows

// Forward implements engine.Replica. x has n rows, on the host unless x.Device is set. opt.Maps asks for the feature maps on the host.
func (r *replica) Forward(x engine.Input, n int, opt engine.Forward) (engine.Tape, error) {
	takesHostMaps := x.Device == nil && opt.Stages == engine.HeadOnly
	t := &tape{replica: r, network: r.network, mode: opt.Mode, rows: n, hasMapsOnHost: takesHostMaps || opt.Maps}
	// Pooled rows have already passed the global pooling with which the head begins, so they go only through the rest of the head.
	if opt.Pooled {
		pooling := mixpool.Of(r.network)
		if pooling == nil {
			return nil, errprefix.XLA.Errorf("forward: the head does not take pooled features")
		}
		t.network = pooling.Rest
	}
	var err error
	if x.Device == nil {
		err = t.forwardFromHost(x, opt)
	} else {
		err = t.forward(x.Device.(*rows), opt)
	}
	if err != nil {
		t.Release()
		return nil, errprefix.XLA.Errorf("forward, %d rows: %w", n, err)
	}
	// The rows that were added as padding are cut off.
	for i, out := range t.outputs {
		floatsPerRow := len(out) / t.rows
		t.outputs[i] = out[:floatsPerRow*n]
	}
	return t, nil
}

// forwardFromHost uploads the rows, and calls forward. It pads t.rows if no backward pass can follow.
func (t *tape) forwardFromHost(x engine.Input, opt engine.Forward) error {
	rowShape := t.network.StageInput(opt.Stages.List()[0])
	if err := x.Check(t.rows, rowShape); err != nil {
		return err
	}
	if !t.trains(opt) {
		t.rows = (t.rows + evalRowMultiple - 1) / evalRowMultiple * evalRowMultiple
	}
	uploaded, err := accelerator{t.replica}.Upload(x, t.rows, rowShape)
	if err != nil {
		return err
	}
	defer uploaded.Release()
	return t.forward(uploaded.(*rows), opt)
}

// forward starts the stages one after the other, each on the output of the stage before. opt.Still says that the backbone
// is frozen in this step.
func (t *tape) forward(x *rows, opt engine.Forward) error {
	// uploadWeights does nothing if the device has the present version of the weights.
	if err := t.uploadWeights(); err != nil {
		return err
	}
	// values is the input of the next stage. temporary is the buffer that this function must free: values, or nil if values has
	// another owner.
	values, temporary, err := x.floats()
	if err != nil {
		return err
	}
	defer func() { t.free(temporary) }()
	dropFactors, err := t.uploadDropFactors(opt)
	if err != nil {
		return err
	}
	defer t.free(dropFactors...)
	for _, s := range opt.Stages.List() {
		values, err = t.forwardStage(s, values, dropFactors, opt)
		if err != nil {
			return err
		}
		t.free(temporary)
		temporary = values
		// If the caller takes the output on the device, here or as t.embeddings, it becomes the owner of that buffer.
		if s == model.Backbone && opt.DeviceMaps != nil {
			*opt.DeviceMaps = t.asRows(values)
			temporary = nil
		}
		if t.keepsEmbeddingsOnDevice {
			t.embeddings = values
			temporary = nil
		} else if s == model.Head || opt.Maps {
			t.outputs[s] = make([]float32, t.rows*t.network.StageOutput(s).Size())
			if err := download(t.client, t.outputs[s], values); err != nil {
				return err
			}
		}
	}
	// The batch statistics of a row count once in a step, so not in a repeated pass, or in a pass through the head alone.
	if opt.Mode == engine.Train && !opt.Repeat {
		switch opt.Stages {
		case engine.Both:
			err = t.addStatistics()
		case engine.BackboneOnly: // a fused step reads them later, so that the device need not wait (late.go)
			err = t.downloadStatisticsLater(opt.Still)
		}
	}
	// No backward pass goes through a frozen backbone, so its saved values are freed at once.
	if opt.Still {
		t.releaseStage(model.Backbone)
	}
	return err
}

// forwardStage launches the forward program of a stage, and returns its output. The tape keeps the other results: the batch statistics
// if there are any, and the values that are saved for the backward pass.
func (t *tape) forwardStage(s model.Stage, input handle, dropFactors []handle, opt engine.Forward) (output handle, err error) {
	// t.stage writes the programs, or finds them in the replica's cache. opt.In is the mode of this stage, which differs from
	// opt.Mode in a frozen backbone.
	programs, err := t.stage(stageKey{stage: s, mode: opt.In(s), rows: t.rows, fusedAttention: t.fusesAttention(), pooled: opt.Pooled})
	// If a backward pass will follow, all programs are compiled now, in parallel, and not one by one at their first launch.
	if err == nil && t.trains(opt) && !opt.Still {
		err = t.compileBothPasses(programs)
	}
	if err != nil {
		return nil, err
	}
	record := &t.stages[s]
	*record = stageTape{stage: programs, slot: programs.slots.acquire(), savedValues: make(map[string]handle, len(programs.savedNames))}
	results, err := t.run(programs.forward.forShard(record.slot), append([]handle{t.weights, t.buffers, input}, dropFactors...)...)
	if err != nil {
		return nil, err
	}
	output, saved := results[0], results[1:]
	if programs.statistics.Len() > 0 {
		record.batchStatistics, saved = saved[0], saved[1:]
	}
	storeByName(record.savedValues, programs.savedNames, saved)
	return output, nil
}

// asRows wraps a buffer of feature maps, or of the gradient with respect to them, as rows.
func (t *tape) asRows(values handle) *rows {
	return &rows{on: t.client, n: t.rows, shape: t.network.Features, values: values}
}

// storeByName stores results in values, under their names.
func storeByName(values map[string]handle, names []string, results []handle) {
	for i, name := range names {
		values[name] = results[i]
	}
}

// uploadDropFactors uploads the stochastic depth factors of the rows (engine.Forward.Keep), if the programs take any. These
// scale the residual branches, which network.Drops lists. The result has one buffer or none, so it can be appended to arguments.
func (t *tape) uploadDropFactors(opt engine.Forward) ([]handle, error) {
	drops := len(t.network.Drops)
	if drops == 0 || t.mode == engine.Eval {
		return nil, nil
	}
	if opt.Keep == nil {
		opt.Keep = slices.Repeat([]float32{1}, drops*t.rows)
	}
	sent, err := upload(t.client, opt.Keep)
	return []handle{sent}, err
}

// addStatistics adds the statistics of live batch norms, which are those that are trained, to the sums of the step. It downloads
// them to their place in Blocks.Sums, from where host.CountForward takes them.
func (t *tape) addStatistics() error {
	// Statistics and record.statistics are ranges, whose method Of cuts that range out of a vector.
	sums := t.blocks.Statistics.Of(t.blocks.Sums)
	clear(sums)
	t.statisticsOnHost = true // This tells the next step that the host's sums must be cleared.
	for _, record := range t.stages {
		if record.batchStatistics != nil {
			if err := download(t.client, record.statistics.Of(sums), record.batchStatistics); err != nil {
				return err
			}
		}
	}
	return host.CountForward(t.blocks, t.training)
}

// Backward implements engine.Replica. dOut is the gradient with respect to the output of the last stage, unless opt.DeviceOut has it on
// the device. The result is the gradient with respect to the feature maps, or nil; see tape.backward.
func (r *replica) Backward(x engine.Tape, dOut []float32, opt engine.Backward) ([]float32, error) {
	t, ok := x.(*tape)
	if !ok || t.replica != r || t.mode == engine.Eval {
		return nil, errprefix.XLA.Errorf("backward: the tape belongs to another replica, or to a forward in the mode Eval")
	}
	stages := opt.Stages.List()
	for _, s := range stages {
		if t.stages[s].stage == nil {
			return nil, errprefix.XLA.Errorf("backward: the tape of the %v has been used", s)
		}
	}
	last := stages[len(stages)-1]
	if want := t.rows * t.network.StageOutput(last).Size(); opt.DeviceOut == nil && len(dOut) != want {
		return nil, errprefix.XLA.Errorf("backward: the gradient has %d floats, the output of the %v %d", len(dOut), last, want)
	}
	dMaps, err := t.backward(stages, dOut, opt)
	if err != nil {
		return nil, errprefix.XLA.Errorf("backward, %d rows: %w", t.rows, err)
	}
	return dMaps, nil
}

// backward goes through stages, the last one first, and releases them. It starts programs, but does not wait for them.
func (t *tape) backward(stages []model.Stage, dOut []float32, opt engine.Backward) (dMaps []float32, err error) {
	// d is the gradient with respect to the output of the stage that comes next. temporary is the buffer to free, as in forward.
	var d, temporary handle
	if opt.DeviceOut != nil {
		d, temporary, err = opt.DeviceOut.(*rows).floats()
	} else {
		d, err = upload(t.client, dOut)
		temporary = d
	}
	if err != nil {
		return nil, err
	}
	defer func() { t.free(temporary) }()
	for _, s := range slices.Backward(stages) {
		d, err = t.backwardStage(s, d, opt)
		t.free(temporary)
		temporary = d
		if err != nil {
			return nil, err
		}
		t.releaseStage(s)
	}
	// Only a pass through the head alone gives the gradient with respect to the feature maps: on the device if the caller asks for that,
	// or on the host if the forward pass had its feature maps there.
	if opt.Stages != engine.HeadOnly {
		return nil, nil
	}
	switch {
	case opt.DeviceMaps != nil:
		*opt.DeviceMaps = t.asRows(d)
		temporary = nil
	case t.hasMapsOnHost:
		dMaps = make([]float32, t.rows*t.network.Features.Size())
		err = download(t.client, dMaps, d)
	}
	return dMaps, err
}

// backwardStage starts the legs of a stage. dOut is the gradient with respect to the stage's output. For the head, the result is the
// gradient with respect to its input.
//
// opt.Whole says that this pass completes a shard, whose gradients then go into the exact sums. opt.Ready is set for the worker's last
// shard, and is told each range of the backbone's gradients as soon as its sums are complete.
func (t *tape) backwardStage(s model.Stage, dOut handle, opt engine.Backward) (d handle, err error) {
	record := t.stages[s]
	atOnce := t.sumsAtOnce(record.stage, opt)
	for i, leg := range record.legs {
		results, err := t.launchLeg(record, i, dOut)
		if err != nil {
			return d, err
		}
		// A leg's first result has the gradients of the parameters leg.part, if there are any. A head's last result is d.
		if s == model.Head {
			d = results[len(results)-1]
		}
		if leg.part.Len() == 0 {
			continue
		}
		// The leg's gradients are added to the shard's. With atOnce, endLegs completes the shard for all legs together.
		if err := t.addGradients(leg.part, results[0], opt.Whole && !atOnce); err != nil {
			return d, err
		}
		if s == model.Backbone && opt.Ready != nil && !atOnce {
			opt.Ready(leg.part.Lo, leg.part.Hi)
		}
	}
	if !atOnce {
		return d, nil
	}
	err = t.endLegs(record.legs)
	// Only now are the sums of any leg complete.
	for _, leg := range record.legs {
		if err == nil && opt.Ready != nil && leg.part.Len() > 0 {
			opt.Ready(leg.part.Lo, leg.part.Hi)
		}
	}
	return d, err
}

// launchLeg launches leg i of a stage, and returns its results. Only the first leg takes dOut. The saved values that no later leg reads are
// freed, and those that the leg exports are stored.
func (t *tape) launchLeg(record stageTape, i int, dOut handle) ([]handle, error) {
	leg := &record.legs[i]
	// A leg takes the offset of its parameters as an argument, so that equal blocks can share one program.
	offset, err := t.residentInt(leg.part.Lo)
	if err != nil {
		return nil, err
	}
	arguments := []handle{t.weights, t.buffers, offset}
	if i == 0 {
		arguments = append(arguments, dOut)
	}
	for _, name := range leg.imports {
		arguments = append(arguments, record.savedValues[name])
	}
	results, err := t.run(leg.forShard(record.slot), arguments...)
	unneeded := make([]handle, len(leg.lastUses))
	for k, name := range leg.lastUses {
		unneeded[k] = record.savedValues[name]
		delete(record.savedValues, name)
	}
	t.free(unneeded...)
	if err != nil {
		return nil, err
	}
	storeByName(record.savedValues, leg.exports, results[len(results)-len(leg.exports):])
	return results, nil
}

// savedPerGradient is the least ratio of saved activations to gradients at which the memory of the gradients does not matter.
const savedPerGradient = 16

// sumsAtOnce reports whether one program adds the gradients of all legs to the exact sums, which saves launches. It does so unless other
// devices or workers wait for the first legs, or the gradients would take much memory until then. The bits are the same either way.
func (t *tape) sumsAtOnce(s *stage, opt engine.Backward) bool {
	// The legs are awaited by the worker's other devices, by the host, or by other workers over a link. A host that asked for the
	// gradients in the step before will probably ask again.
	awaited := opt.Ready != nil && (t.hasSeveralDevices() || t.hostAskedBefore || t.link != nil)
	gradientsAreSmall := s.savedElements >= savedPerGradient*t.blocks.Backbone.Len()
	// ownShards is the number of shards that this device has in the step.
	return opt.Whole && t.ownShards > 1 && len(s.legs) > 1 && !awaited && gradientsAreSmall
}
