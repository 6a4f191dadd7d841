package host

import (
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/numeric/bulk"
	"github.com/metrixml/metrix/model"
)

// DeviceSums are the sums of a step where a device has those of the network's gradients, and Blocks the others.
type DeviceSums struct {
	// Alone says that the gradients of a worker without others stay on the device, because the host does not need them.
	Alone bool

	backbone []int64
	home     [2]bool // by model.Stage: the host has the sums
}

// Begin sets the sums of the host to zero.
func (d *DeviceSums) Begin(b *engine.Blocks) {
	bulk.Clear(b.Exact)
	d.home = [2]bool{}
}

// Reduce does what engine.Replica says. bring copies the sums of a stage to the host, once in a step.
func (d *DeviceSums) Reduce(b *engine.Blocks, t *engine.Training, part engine.Part, sum func(engine.Summands) error, bring func(s model.Stage, dst []int64) error) error {
	if part.Lo < b.Proxies.Hi { // not figures alone
		d.Alone = sum == nil && Moves(t) && t.ClipNorm == 0
	}
	if d.Alone {
		part.Lo = max(part.Lo, b.Proxies.Lo)
	}
	if part.Lo >= part.Hi {
		return nil
	}
	if part.Lo >= b.Backbone.Hi {
		if part.Lo < b.Head.Hi {
			if err := d.bring(model.Head, b.ExactOf(b.Head), bring); err != nil {
				return err
			}
		}
		return Reduce(b, t, part, b.ExactOf(part), nil, sum)
	}
	if d.backbone == nil {
		d.backbone = bulk.Make[int64](b.Backbone.Len())
	}
	if err := d.bring(model.Backbone, d.backbone, bring); err != nil {
		return err
	}
	return Reduce(b, t, part, d.backbone[part.Lo:part.Hi], nil, sum)
}

func (d *DeviceSums) bring(s model.Stage, dst []int64, bring func(model.Stage, []int64) error) error {
	if d.home[s] {
		return nil
	}
	d.home[s] = true
	return bring(s, dst)
}
