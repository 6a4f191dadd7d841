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

// fusion is a fused step of a worker. The worker has Count shards, and its shard i is shard First+i of the batch. The shards go to the
// devices round-robin. These two fields, Batch, Rows, Devices and Gather come from the embedded Step. Rows is the host's vector for the
// gradient with respect to the embeddings, and Gather is nil if the run has a single worker.
type fusion struct {
	*replica // the replica of the first device
	mixpool.Step
	comparisons []*comparison // each device's copy of the comparison, which is the batch as the loss sees it
	shardRows   int           // rows of a shard
	temporaries []handle      // buffers to free in end
}

// Fuse implements mixpool.Device. It returns the gradient with respect to each shard's feature maps. finish waits for the shards'
// losses, and returns them.
func (a accelerator) Fuse(s mixpool.Step) (dMaps []engine.DeviceRows, finish func() ([]engine.Value, error), err error) {
	defer nameStage(&err, "fused step")
	// Only a step without mixup of feature maps has Head, which gives the options of the head's forward pass for each shard.
	if s.Head != nil {
		return a.fuseLoss(s)
	}
	return a.fuseMixup(s)
}

func (a accelerator) newFusion(s mixpool.Step) *fusion {
	f := &fusion{replica: a.replica, Step: s, shardRows: s.Batch.Size() / a.training.Shards}
	// A single worker checks the range of its gradients a step later, so that its devices need not wait (late.go).
	f.checksLater = s.Gather == nil
	f.Batch.Proxies = f.blocks.Proxies.Of(f.blocks.Weights)
	// These vectors are copied to or from the devices in every step, so they stay page-locked.
	keepLocked(f.gradients, "rows", s.Batch.Embeddings)
	keepLocked(f.gradients, "gradients", s.Rows)
	return f
}

// copyToDevices gives each device its copy of the comparison. The sums of a copy are for the gradients with respect to the embeddings, to the
// proxies if the loss has any, and to the partners' feature maps if withPartners is set.
func (f *fusion) copyToDevices(x *comparison, withPartners bool) {
	for _, d := range f.Devices {
		c := *x
		c.replica, c.uploads = d.(accelerator).replica, map[string]vector{}
		c.sums = []*exactSum{{part: engine.Part{Hi: len(f.Rows)}}}
		if x.hasProxies() {
			c.sums = append(c.sums, &exactSum{part: engine.Part{Hi: f.blocks.Proxies.Len()}})
		}
		if withPartners {
			c.sums = append(c.sums, &exactSum{part: engine.Part{Hi: f.Batch.Size() * f.network.Features.Size()}})
		}
		c.copyFurtherTerms()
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
		for _, v := range c.uploads {
			f.freeLater = append(f.freeLater, v.at)
		}
		clear(c.uploads)
		for _, x := range c.sums {
			f.freeLater = append(f.freeLater, x.largestBits)
			x.largestBits = nil
		}
		c.release() // frees what the comparison still holds
	}
}

// downloadLater starts the download of a small result of the step, such as a loss. The buffer lives until the download has ended.
func downloadLater[E element](f *fusion, to []E, from handle) error {
	f.freeLater = append(f.freeLater, from)
	return startDownload(&f.resultDownloads, f.client, to, from)
}

// eachShard calls do for all of the worker's shards, concurrently for different devices. The buffers that do returns live until
// fusion.end.
func (f *fusion) eachShard(do func(i int, c *comparison) ([]handle, error)) ([][]handle, error) {
	results := make([][]handle, f.Count)
	err := eachDevice(f.comparisons, func(d int, c *comparison) (err error) {
		for i := d; i < f.Count && err == nil; i += len(f.comparisons) {
			c.reportProgress()
			results[i], err = do(i, c)
		}
		return err
	})
	f.temporaries = append(f.temporaries, slices.Concat(results...)...)
	return results, err
}

// column returns the result with the index at from each list of results.
func column(results [][]handle, at int) (handles []handle) {
	for _, r := range results {
		handles = append(handles, r[at])
	}
	return handles
}

// amongDevices reports whether the devices exchange rows without the host. Without a link, that needs a single worker that has one
// device, or joined devices with equally many shards.
func (f *fusion) amongDevices() bool {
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
		c.uploads["rows"] = vector{embeddings[d], len(f.Batch.Embeddings)}
	}
	return embeddings, nil
}

// gatherBatch gives each device the rows of the whole batch, given the rows of the worker's shards. A row has width floats. If the rows
// pass through the host, they are collected in onHost, or in a new slice if that is nil. what names the exchange among the workers.
func (f *fusion) gatherBatch(what string, shards []handle, width int, onHost []float32) ([]handle, error) {
	switch {
	case f.link != nil:
		return f.gatherOverLink(shards, f.shardRows*width)
	case f.amongDevices(): // a single worker, since there is no link
		return f.gatherAmongDevices(shards, f.shardRows*width)
	}
	return f.gatherThroughHost(what, shards, width, onHost)
}

// gatherAmongDevices is gatherBatch for the only worker of a run. A shard has size floats.
func (f *fusion) gatherAmongDevices(shards []handle, size int) ([]handle, error) {
	devices := len(f.comparisons)
	arguments := make([][]handle, devices)
	for i, x := range shards {
		arguments[i%devices] = append(arguments[i%devices], x)
	}
	perDevice := f.Count / devices
	key := programKey{name: "gather shards", sizes: [4]int{size, perDevice, devices}}
	results, err := f.runOnDevices(f.programFor(key, func() program { return gatherShardsProgram(size, perDevice, devices) }), arguments)
	return column(results, 0), err
}

// gatherThroughHost downloads the worker's shards, gets the other workers' rows, and uploads the batch to every device.
func (f *fusion) gatherThroughHost(what string, shards []handle, width int, onHost []float32) ([]handle, error) {
	if onHost == nil {
		onHost = make([]float32, f.Batch.Size()*width)
	}
	size := f.shardRows * width
	var downloads pendingEvents
	var err error
	for i, shard := range shards {
		err = errors.Join(err, startDownload(&downloads, f.client, onHost[(f.First+i)*size:][:size], shard))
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

// uploadToDevices starts the copy of a vector to all devices.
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

// sumProxies makes the gradient of the proxies one of the sums of the step. Each device's comparison has summed its own shards' part, which
// that device then adopts among the sums of its weights' gradients.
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
	// checkEarlier reports gradients of earlier steps that were out of range, and addLateStatistics adds up the batch statistics.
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
