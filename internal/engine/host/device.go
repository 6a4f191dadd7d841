package host

import (
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/numeric/bulk"
	"github.com/metrixml/metrix/model"
)

// DeviceSums manages the sums of a step for a replica on a device. The device has the sums of the network's gradients, and Blocks
// has all others.
type DeviceSums struct {
	// Alone says that the worker has no peers, and that its gradients stay on the device because the host does not need them.
	Alone bool

	backbone []int64 // the host's copy of the backbone's sums
	onHost   [2]bool // for each model.Stage, whether its sums have been copied to the host
}

// Begin sets the sums of the host to zero.
func (d *DeviceSums) Begin(b *engine.Blocks) {
	bulk.Clear(b.Exact)
	d.onHost = [2]bool{}
}

// Reduce implements engine.Replica.Reduce: it sums a part of Blocks.Sums over all workers, by calling sum, which is nil for a worker
// without peers. download copies the sums of a stage to the host, and is called at most once per stage and step.
//
// Blocks.Sums has, in this order, the backbone, the head, the proxies, and sums that are no gradients. A part lies either within the
// backbone or after it. The package's function Reduce does the summing, once the host has this worker's sums of the part.
func (d *DeviceSums) Reduce(b *engine.Blocks, t *engine.Training, part engine.Part, sum func(engine.Summands) error, download func(s model.Stage, dst []int64) error) error {
	if part.Lo < b.Proxies.Hi { // the part has gradients, not only statistics and the caller's sums
		// The host needs the gradients to send them to peers, to update the weights itself, or to clip them by their norm.
		d.Alone = sum == nil && Moves(t) && t.ClipNorm == 0
	}
	if d.Alone { // The backbone and the head are left out.
		part.Lo = max(part.Lo, b.Proxies.Lo)
	}
	if part.Lo >= part.Hi {
		return nil
	}
	if part.Lo >= b.Backbone.Hi { // Blocks.Exact has the sums after the backbone, but the head's must first come from the device.
		if part.Lo < b.Head.Hi {
			if err := d.downloadOnce(model.Head, b.ExactOf(b.Head), download); err != nil {
				return err
			}
		}
		return Reduce(b, t, part, b.ExactOf(part), nil, sum)
	}
	if d.backbone == nil {
		d.backbone = bulk.Make[int64](b.Backbone.Len())
	}
	if err := d.downloadOnce(model.Backbone, d.backbone, download); err != nil {
		return err
	}
	return Reduce(b, t, part, d.backbone[part.Lo:part.Hi], nil, sum)
}

// downloadOnce downloads the sums of a stage, unless the host has them already.
func (d *DeviceSums) downloadOnce(s model.Stage, dst []int64, download func(model.Stage, []int64) error) error {
	if d.onHost[s] {
		return nil
	}
	d.onHost[s] = true
	return download(s, dst)
}
