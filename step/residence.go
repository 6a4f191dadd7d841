package step

import (
	"log/slog"

	"github.com/metrixml/metrix/engine"
	"github.com/metrixml/metrix/metrix"
)

// residence says where a step keeps what it needs more than once. The result has the same bits in every case.
type residence struct {
	cache    bool // tapes are released after the forward pass and made again: the gradient cache is in effect
	onDevice bool // own images and feature maps stay on the accelerators, and are mixed there
}

// reside chooses the fastest residence for which the devices have memory, once for each number of own shards.
func (t *Trainer) reside(place *Place, b *Batch) residence {
	if len(t.devices) == 0 || !t.cfg.GradientCache {
		return residence{cache: t.cfg.GradientCache, onDevice: len(t.devices) > 0}
	}
	if !b.Loaded {
		return residence{cache: true}
	}
	if r, known := t.residences[place.Own.Count]; known {
		return r
	}
	shards, n := (place.Own.Count+len(t.devices)-1)/len(t.devices), t.cfg.Network
	images, maps := t.hardest(metrix.LevelInput), t.hardest(metrix.LevelFeature)
	// Floats of a row: its image in this batch and the next, and the copies and gradients of what is mixed.
	floats := n.Input.Size()*(2+3*images) + n.Features.Size()*(1+6*maps)
	fits := func(passes int) bool {
		for _, d := range t.devices {
			if !d.Reserve(passes*(1+images), place.shardRows, 4*int64(floats*shards*place.shardRows)) {
				return false
			}
		}
		return true
	}
	r := residence{cache: !fits(shards), onDevice: true}
	if r.cache {
		r.onDevice = fits(1)
	} else {
		slog.Info("the activations of all own shards fit into device memory; the gradient cache is skipped", "shards", place.Own.Count)
	}
	t.residences[place.Own.Count] = r
	return r
}

// hardest is how many mixes of each row a step makes at a level, if steps mix there at all.
func (t *Trainer) hardest(level string) int {
	if c := t.cfg.Mix.MixConfig; c.Level == level || c.Level == metrix.LevelRandom {
		return c.At(level).Hardest
	}
	return 0
}

// uploaded is the own images of a batch on the accelerators.
type uploaded struct {
	batch  *Batch
	shards []engine.DeviceRows
}

// device is the accelerator of own shard i.
func (t *Trainer) device(i int) engine.Accelerator { return t.devices[i%len(t.devices)] }

// upload starts the copies of the own images of a batch.
func (s *step) upload(b *Batch) (uploaded, error) {
	n := s.place.shardRows
	u := uploaded{b, make([]engine.DeviceRows, s.place.Own.Count)}
	for i := range u.shards {
		x, err := b.Images(i*n, (i+1)*n)
		if err == nil {
			u.shards[i], err = s.device(i).Upload(x, n, s.cfg.Network.Input)
		}
		if err != nil {
			release(u.shards)
			return uploaded{}, err
		}
	}
	return u, nil
}

// takeImages gets the images of the step to the accelerators, unless the step before has seen to it.
func (s *step) takeImages() (err error) {
	s.own, s.ahead = s.ahead, uploaded{}
	if s.own.batch == s.batch && s.onDevice {
		return nil
	}
	release(s.own.shards)
	if s.own = (uploaded{}); s.onDevice {
		s.own, err = s.upload(s.batch)
	}
	return err
}

// uploadNext starts the copy of the next batch, if that has been loaded. It comes before the backward pass, because a device orders
// a copy behind the work that was started before it.
func (s *step) uploadNext() (err error) {
	if !s.onDevice || s.batch.Next == nil {
		return nil
	}
	if next := s.batch.Next(); next != nil {
		s.ahead, err = s.upload(next)
	}
	return err
}

// release frees those of some rows that exist.
func release(lists ...[]engine.DeviceRows) {
	for _, list := range lists {
		for i, x := range list {
			if x != nil {
				x.Release()
				list[i] = nil
			}
		}
	}
}

// eachDevice calls do for all devices that have own shards, at the same time.
func (s *step) eachDevice(do func(d int) error) error { return together(s.turns()[0], do) }
