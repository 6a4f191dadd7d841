package xla

import (
	"errors"
	"slices"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/mixpool"
)

// A fused step queues all that lies between the backbone's forward and backward pass. It either has feature mixup with all negatives
// (fusedhead.go), or no mixup before the embeddings (fusedloss.go). Embeddings are gathered, and their gradients are summed exactly.
// That happens among the devices if the run has a single worker or the workers have a link (linkstep.go), and otherwise through the host.
// This file has what both kinds share. Each makes a fusion with newFusion, copies the comparison to the devices, queues its programs,
// and calls end. The caller of Fuse calls finish later.

// fusion is a fused step of a worker. The worker has Count shards, and its shard i is shard First+i of the batch. Shard i runs on
// device i modulo the number of devices.
//
// First, Count, Batch, Rows, Devices and Gather come from the embedded Step. Rows is the host's vector for the gradient with respect
// to the embeddings. Gather fetches the other workers' rows, and is nil if the run has a single worker. The other promoted fields are
// the replica's, or those of its gradients (sums.go): among them blocks, training, link, joined and freeLater.
type fusion struct {
	*replica // the replica of the first device
	mixpool.Step
	comparisons []*comparison // each device's copy of the comparison, which is the batch as the loss sees it
	shardRows   int           // rows of a shard
	temporaries []handle      // buffers to free in end
}

// Fuse implements mixpool.Device. It returns the gradient with respect to each shard's feature maps. finish waits for the shards'
// losses, and returns them. The caller is to queue the backbone's backward pass first.
func (a accelerator) Fuse(s mixpool.Step) (dMaps []engine.DeviceRows, finish func() ([]engine.Value, error), err error) {
	defer nameStage(&err, "fused step")
	// Only a step without mixup of feature maps has Head, which gives the options of the head's forward pass for each shard.
	if s.Head != nil {
		return a.fuseLoss(s)
	}
	return a.fuseMixup(s)
}

// newFusion begins a fused step, which has no comparisons yet. a is the worker's first device.
func (a accelerator) newFusion(s mixpool.Step) *fusion {
	f := &fusion{replica: a.replica, Step: s, shardRows: s.Batch.Size() / a.training.Shards}
	// A single worker checks the range of its gradients a step later, so that its devices need not wait (late.go).
	f.checksLater = s.Gather == nil
	f.Batch.Proxies = f.blocks.Proxies.Of(f.blocks.Weights) // The proxies are a range of the host's weights.
	// These vectors are copied to or from the devices in every step, so they stay page-locked. The names are keys for
	// keepPinned, and must be those that the loss uses outside a fused step (lossrun.go).
	keepPinned(f.gradients, "rows", s.Batch.Embeddings)
	keepPinned(f.gradients, "gradients", s.Rows)
	return f
}

// copyComparisonToDevices fills f.comparisons with a copy of the comparison for each device, and uploads nothing yet. Each copy gets
// empty sums for the gradients with respect to, in this order: the embeddings, the proxies if the loss has any, and the feature maps
// of the whole batch if withPartners is set, since any image may then be a partner of a mix.
func (f *fusion) copyComparisonToDevices(original *comparison, withPartners bool) {
	for _, device := range f.Devices {
		c := *original
		c.replica, c.uploads = device.(accelerator).replica, map[string]vector{}
		c.sums = []*exactSum{{part: engine.Part{Hi: len(f.Rows)}}}
		if original.hasProxies() {
			c.sums = append(c.sums, &exactSum{part: engine.Part{Hi: f.blocks.Proxies.Len()}})
		}
		if withPartners {
			c.sums = append(c.sums, &exactSum{part: engine.Part{Hi: f.Batch.Size() * f.network.Features.Size()}})
		}
		c.copyFurtherTerms() // A loss of several terms has a comparison for each further one.
		f.comparisons = append(f.comparisons, &c)
	}
}

// end frees the buffers of the fused step, except those that may still be in use. These go to f.freeLater, whose buffers are freed once the
// step's downloads have ended (late.go).
func (f *fusion) end() {
	isFreedLater := func(x handle) bool { return slices.Contains(f.freeLater, x) }
	f.free(slices.DeleteFunc(f.temporaries, isFreedLater)...)
	for _, c := range f.comparisons {
		// The upload "rows" is the embeddings. They are among the temporaries, and must not be freed twice.
		delete(c.uploads, "rows")
		// The other uploads and the sums' largest magnitudes move to freeLater, so that release does not free them.
		for _, upload := range c.uploads {
			f.freeLater = append(f.freeLater, upload.at)
		}
		clear(c.uploads)
		for _, x := range c.sums {
			f.freeLater = append(f.freeLater, x.largestBits)
			x.largestBits = nil
		}
		c.release() // frees what the comparison still holds
	}
}

// downloadLater starts the download of a small result of the step, such as a loss. to is valid once finish has returned. The step
// takes over the buffer from, which lives until the download has ended.
func downloadLater[E element](f *fusion, to []E, from handle) error {
	f.freeLater = append(f.freeLater, from)
	return startDownload(&f.resultDownloads, f.client, to, from)
}

// eachShard calls do for all of the worker's shards, concurrently for different devices. do gets the shard's index among those of the
// worker, and its device's comparison. The result has do's buffers by shard. They live until fusion.end.
func (f *fusion) eachShard(do func(i int, c *comparison) ([]handle, error)) ([][]handle, error) {
	results := make([][]handle, f.Count)
	err := onEachDevice(f.comparisons, func(d int, c *comparison) (err error) {
		for i := d; i < f.Count && err == nil; i += len(f.comparisons) {
			c.reportProgress() // This tells the watchdog that the step does not hang.
			results[i], err = do(i, c)
		}
		return err
	})
	f.temporaries = append(f.temporaries, slices.Concat(results...)...)
	return results, err
}

// column takes the results of a program, with a list for each shard or device, and returns the result with the index at from each
// list.
func column(results [][]handle, at int) (handles []handle) {
	for _, r := range results {
		handles = append(handles, r[at])
	}
	return handles
}

// exchangesWithoutHost reports whether the devices exchange rows directly. Without a link, that needs a single worker that has one
// device, or joined devices with equally many shards.
func (f *fusion) exchangesWithoutHost() bool {
	if f.link != nil {
		return true
	}
	devices := len(f.comparisons)
	singleWorker := f.Gather == nil
	return singleWorker && (devices == 1 || f.joined && f.Count%devices == 0)
}

// gatherEmbeddings gives each device the embeddings of the whole batch, given those of the worker's shards. It enters them among the
// uploads of each comparison, so that the loss does not upload them from the host. It returns them by device.
func (f *fusion) gatherEmbeddings(shards []handle) ([]handle, error) {
	embeddings, err := f.gatherBatch("embeddings", shards, f.Batch.Dim, f.Batch.Embeddings)
	if err != nil {
		return nil, err
	}
	for d, c := range f.comparisons {
		c.uploads["rows"] = vector{embeddings[d], len(f.Batch.Embeddings)} // The loss looks for the embeddings under this name.
	}
	return embeddings, nil
}

// gatherBatch gives each device the rows of the whole batch, and returns a buffer for each device. shards has a buffer with the rows
// of each of the worker's shards. A row has width floats. If the rows pass through the host, they are collected in onHost, or in a new
// slice if that is nil. what names the exchange among the workers.
func (f *fusion) gatherBatch(what string, shards []handle, width int, onHost []float32) ([]handle, error) {
	switch {
	case f.link != nil:
		return f.gatherOverLink(shards, f.shardRows*width)
	case f.exchangesWithoutHost(): // a single worker, since there is no link
		return f.gatherAmongDevices(shards, f.shardRows*width)
	}
	return f.gatherThroughHost(what, shards, width, onHost)
}

// gatherAmongDevices is gatherBatch for the only worker of a run. A shard has shardFloats floats.
func (f *fusion) gatherAmongDevices(shards []handle, shardFloats int) ([]handle, error) {
	devices := len(f.comparisons)
	arguments := make([][]handle, devices)
	for i, x := range shards {
		arguments[i%devices] = append(arguments[i%devices], x)
	}
	perDevice := f.Count / devices
	key := programKey{name: "gather shards", sizes: [4]int{shardFloats, perDevice, devices}}
	results, err := f.runOnDevices(f.programFor(key, func() program { return gatherShardsProgram(shardFloats, perDevice, devices) }), arguments)
	return column(results, 0), err // The program's only result is the whole batch.
}

// gatherThroughHost downloads the worker's shards, gets the other workers' rows, and uploads the batch to every device.
func (f *fusion) gatherThroughHost(what string, shards []handle, width int, onHost []float32) ([]handle, error) {
	if onHost == nil {
		onHost = make([]float32, f.Batch.Size()*width)
	}
	shardFloats := f.shardRows * width
	var downloads pendingEvents
	var err error
	for i, shard := range shards {
		err = errors.Join(err, startDownload(&downloads, f.client, onHost[(f.First+i)*shardFloats:][:shardFloats], shard))
	}
	err = errors.Join(err, downloads.await())
	if err == nil && f.Gather != nil {
		err = f.Gather(what, onHost, width)
	}
	if err != nil {
		return nil, err
	}
	return f.uploadToDevices(onHost)
}

// runOnDevices runs a program on all devices. Its results live until fusion.end.
func (f *fusion) runOnDevices(p program, arguments [][]handle) ([][]handle, error) {
	results, err := f.runOnAll(p, arguments)
	if err != nil {
		return nil, err
	}
	f.temporaries = append(f.temporaries, slices.Concat(results...)...)
	return results, nil
}

// uploadToDevices starts the copy of a vector to all devices, and returns each device's buffer, which lives until fusion.end. The
// vector must not change until the next step.
func (f *fusion) uploadToDevices(x []float32) ([]handle, error) {
	all := make([]handle, len(f.comparisons))
	for d, c := range f.comparisons {
		sent, err := uploadForStep(f.gradients, c.client, x)
		if err != nil {
			return nil, err
		}
		all[d] = sent
		f.temporaries = append(f.temporaries, sent)
	}
	return all, nil
}

// sumProxies hands the gradient of the proxies from the loss to the update. Each device's comparison has summed the part of its own
// shards. adoptProxies moves that sum among the device's sums of the weights' gradients, with which it then travels.
func (f *fusion) sumProxies() (err error) {
	if !f.comparisons[0].hasProxies() {
		return nil
	}
	sums := make([]*exactSum, len(f.comparisons))
	for d, c := range f.comparisons {
		sums[d] = c.sums[proxiesSum]
		// Floats that are left in the sum become integers. Over a link, a device without a shard must add zeros.
		if sums[d].shardFloats != nil {
			err = errors.Join(err, c.accumulate(sums[d], f.training.Short))
		} else if f.link != nil {
			err = errors.Join(err, c.ensureIntegers(sums[d]))
		}
	}
	// A link sums the proxies' gradients later, with the others. Without one, joined devices sum them now.
	if err == nil && f.joined && f.link == nil {
		err = f.reduceScatterSum(sums, f.training.Short)
	}
	for d, c := range f.comparisons {
		if err == nil && sums[d].integers != nil {
			err = c.adoptProxies(sums[d])
		}
	}
	return err
}

// finish waits for the losses and statistics that the step has computed before its backward pass, and returns each shard's loss.
func (f *fusion) finish(values []shardValue) ([]engine.Value, error) {
	// The downloads fill in values. checkEarlier reports gradients of earlier steps that were out of range. addLateStatistics adds
	// each device's batch norm statistics to the step's sums on the host.
	err := errors.Join(f.resultDownloads.await(), f.checkEarlier())
	for _, c := range f.comparisons {
		err = errors.Join(err, c.addLateStatistics(f.blocks))
	}
	loss := make([]engine.Value, f.Count)
	for i := range loss {
		loss[i] = values[i].value()
	}
	return loss, err
}
