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

// fusion is a fused step of a worker.
type fusion struct {
	*replica // the replica of the first device
	mixpool.Step
	own  []*comparison // each device's copy of the comparison
	n    int           // rows of a shard
	left []handle      // buffers to free in end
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
	f := &fusion{replica: a.replica, Step: s, n: s.Batch.Size() / a.training.Shards}
	// Gather exchanges rows with the other workers, so it is nil for a single worker. Such a worker checks the range of its gradients
	// a step later, so that its devices need not wait (late.go).
	f.checksLater = s.Gather == nil
	f.Batch.Proxies = f.blocks.Proxies.Of(f.blocks.Weights)
	// These vectors are copied to or from the devices in every step, so they stay page-locked.
	keepLocked(f.gradients, "rows", s.Batch.Embeddings)
	keepLocked(f.gradients, "gradients", s.Rows)
	return f
}

// deal gives each device its copy of the comparison. The sums of a copy are for the gradients with respect to the embeddings, to the
// proxies if the loss has any, and to the partners' feature maps if partners is set.
func (f *fusion) deal(x *comparison, partners bool) {
	for _, d := range f.Devices {
		c := *x
		c.replica, c.sent = d.(accelerator).replica, map[string]vector{}
		c.sums = []*sum{{part: engine.Part{Hi: len(f.Rows)}}}
		// The method own reports that the loss has no proxies.
		if !x.own() {
			c.sums = append(c.sums, &sum{part: engine.Part{Hi: f.blocks.Proxies.Len()}})
		}
		if partners {
			c.sums = append(c.sums, &sum{part: engine.Part{Hi: f.Batch.Size() * f.network.Features.Size()}})
		}
		c.dealFurther()
		f.own = append(f.own, &c)
	}
}

// end frees the buffers of the fused step. Buffers that are still being downloaded are freed later.
func (f *fusion) end() {
	f.free(slices.DeleteFunc(f.left, func(x handle) bool { return slices.Contains(f.copying, x) })...)
	for _, c := range f.own {
		// The embeddings are in left, so they are not freed with the comparison's other vectors.
		delete(c.sent, "rows")
		// The buffers in copying are freed once the step's downloads have ended (late.go).
		for _, v := range c.sent {
			f.copying = append(f.copying, v.at)
		}
		clear(c.sent)
		for _, x := range c.sums {
			f.copying = append(f.copying, x.largest)
			x.largest = nil
		}
		c.release()
	}
}

// report starts the download of a figure of the step, such as a loss. The buffer lives until the download has ended.
func report[E element](f *fusion, to []E, from handle) error {
	f.copying = append(f.copying, from)
	return startDownload(&f.figures, f.client, to, from)
}

// eachShard calls do for all of the worker's shards, concurrently for different devices. The buffers that do returns live until
// fusion.end.
func (f *fusion) eachShard(do func(i int, c *comparison) ([]handle, error)) ([][]handle, error) {
	results := make([][]handle, f.Count)
	err := each(f.own, func(d int, c *comparison) (err error) {
		for i := d; i < f.Count && err == nil; i += len(f.own) {
			c.progress()
			results[i], err = do(i, c)
		}
		return err
	})
	f.left = append(f.left, slices.Concat(results...)...)
	return results, err
}

// column returns the result with the index at from each list of results.
func column(results [][]handle, at int) (handles []handle) {
	for _, r := range results {
		handles = append(handles, r[at])
	}
	return handles
}

// amongDevices reports whether the devices exchange rows without the host. Without a link, that needs a single worker whose devices
// have equally many shards.
func (f *fusion) amongDevices() bool {
	return f.link != nil || f.Gather == nil && (len(f.own) == 1 || f.joined && f.Count%len(f.own) == 0)
}

// gather gives each device the rows of the whole batch, given the rows of the worker's shards. If the rows pass through the host, they
// are collected in home, or in a new slice if home is nil.
func (f *fusion) gather(what string, own []handle, width int, home []float32) ([]handle, error) {
	size, devices := f.n*width, len(f.own)
	if f.link != nil {
		return f.gatherOverLink(own, size)
	}
	if f.amongDevices() {
		arguments := make([][]handle, devices)
		for i, x := range own {
			arguments[i%devices] = append(arguments[i%devices], x)
		}
		turns := f.Count / devices
		results, err := f.onAll(f.once(purpose{"gather shards", [4]int{size, turns, devices}, nil}, func() program { return gatherShards(size, turns, devices) }), arguments)
		return column(results, 0), err
	}
	if home == nil {
		home = make([]float32, f.Batch.Size()*width)
	}
	// This sum only collects the events of the downloads, for which arrive waits.
	arrived := new(sum)
	var err error
	for i, shard := range own {
		err = errors.Join(err, startDownload(arrived, f.client, home[(f.First+i)*size:][:size], shard))
	}
	err = errors.Join(err, arrived.arrive())
	if err == nil && f.Gather != nil {
		err = f.Gather(what, home, width)
	}
	if err != nil {
		return nil, err
	}
	return f.giveAll(home)
}

// onAll runs a program on all devices. Its results live until fusion.end.
func (f *fusion) onAll(p program, arguments [][]handle) ([][]handle, error) {
	results, err := f.runOnAll(p, arguments)
	if err != nil {
		return nil, err
	}
	f.left = append(f.left, slices.Concat(results...)...)
	return results, nil
}

// giveAll starts the copy of a vector to all devices.
func (f *fusion) giveAll(x []float32) ([]handle, error) {
	all := make([]handle, len(f.own))
	for d, c := range f.own {
		sent, err := lendForStep(f.gradients, c.client, x)
		if err != nil {
			return nil, err
		}
		all[d], f.left = sent, append(f.left, sent)
	}
	return all, nil
}

// sumProxies makes the gradient of the proxies one of the sums of the step.
func (f *fusion) sumProxies() (err error) {
	// The method own reports that the loss has no proxies.
	if f.own[0].own() {
		return nil
	}
	all := make([]*sum, len(f.own))
	for d, c := range f.own {
		// Sum 1 is that of the proxies. Floats that are left in it become exact sums. Over a link, a device without a shard must add zeros.
		if all[d] = c.sums[1]; all[d].shard != nil {
			err = errors.Join(err, c.accumulate(all[d], f.training.Short))
		} else if f.link != nil {
			err = errors.Join(err, c.complement(all[d]))
		}
	}
	// A link sums the proxies' gradients later, with the others. Without one, joined devices sum them now.
	if err == nil && f.joined && f.link == nil {
		err = f.add(all, f.training.Short)
	}
	for d, c := range f.own {
		if err == nil && all[d].whole != nil {
			err = c.adoptProxies(all[d])
		}
	}
	return err
}

// finish waits for the losses and statistics that the step has computed before its backward pass, and returns each shard's loss.
func (f *fusion) finish(values []shardValue) ([]engine.Value, error) {
	// checkEarlier reports gradients of earlier steps that were out of range, and countInto adds up the batch statistics.
	err := errors.Join(f.figures.arrive(), f.checkEarlier())
	for _, c := range f.own {
		err = errors.Join(err, c.countInto(f.blocks))
	}
	loss := make([]engine.Value, f.Count)
	for i := range loss {
		loss[i] = values[i].joined()
	}
	return loss, err
}
