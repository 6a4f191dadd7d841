package step

import (
	"fmt"
	"log/slog"
	"slices"

	"github.com/metrixml/metrix/engine"
	"github.com/metrixml/metrix/internal/usererror"
	"github.com/metrixml/metrix/metrix"
)

// residence says where a step keeps what it needs more than once. The result has the same bits in every case.
type residence struct {
	cache    bool  // tapes are released after the forward pass and made again: the gradient cache is in effect
	onDevice bool  // own images and feature maps stay on the accelerators, and are mixed there
	refusal  error // not even one shard fits
}

// reside chooses the fastest residence for which the devices have memory, once for each number of own shards.
func (t *Trainer) reside(place *Place, b *Batch) residence {
	if len(t.devices) == 0 {
		return residence{cache: t.cfg.GradientCache}
	}
	r, known := t.residences[place.Own.Count]
	if !known {
		r = t.fit(place, b)
		t.residences[place.Own.Count] = r
	}
	return r
}

// gauged is an accelerator that knows its memory: the bytes that a forward pass of so many rows saves, those that training takes
// besides, and its limit, which is 0 if unknown.
type gauged interface {
	Memory(rows int) (pass, fixed, limit int64)
}

// fit finds the residence on accelerators.
func (t *Trainer) fit(place *Place, b *Batch) residence {
	shards, n := (place.Own.Count+len(t.devices)-1)/len(t.devices), t.cfg.Network
	images, maps := t.hardest(metrix.LevelInput), t.hardest(metrix.LevelFeature)
	fuser, workspace := t.fuser()
	if fuser != nil {
		maps = 1
	}
	// Floats of a row: its image in this batch and the next, and the copies and gradients of what is mixed.
	rows := 4 * int64((n.Input.Size()*(2+3*images)+n.Features.Size()*(1+6*maps))*shards*place.shardRows)
	rows += workspace
	fits := func(passes int) bool {
		return !slices.ContainsFunc(t.devices, func(d engine.Accelerator) bool { return !d.Reserve(passes*(1+images), place.shardRows, rows) })
	}
	var pass, fixed, limit int64
	if d, ok := t.devices[0].(gauged); ok {
		pass, fixed, limit = d.Memory(place.shardRows)
	}
	usable := limit / 10 * 9 // the rest is for workspaces and fragmentation
	switch largest := pass * int64(max(1, images)); {
	case fixed+largest > usable:
		return residence{refusal: tooLarge(b, place.shardRows, largest, fixed, usable)}
	case !t.cfg.GradientCache && limit > 0 && shards*(1+images) > 1 && fixed+rows+pass*int64(shards*(1+images)) > usable:
		slog.Info("the activations of all own shards do not fit into device memory; they are recomputed for the backward pass", "shards", place.Own.Count)
		return residence{cache: true, onDevice: fixed+rows+largest <= usable}
	case !t.cfg.GradientCache:
		return residence{onDevice: true}
	case !b.Loaded:
		return residence{cache: true}
	case !fits(shards):
		return residence{cache: true, onDevice: fits(1)}
	}
	slog.Info("the activations of all own shards fit into device memory; the gradient cache is skipped", "shards", place.Own.Count)
	return residence{onDevice: true}
}

// tooLarge refuses shards whose activations do not fit, and names the largest that would, with half as much again to spare.
func tooLarge(b *Batch, rows int, pass, fixed, usable int64) error {
	gib := func(bytes int64) float64 { return float64(bytes) / (1 << 30) }
	class := max(1, slices.IndexFunc(b.Labels, func(label int32) bool { return label != b.Labels[0] })) // images of a class
	remedy := "use a smaller model or data.size"
	for micro := rows - 1; micro >= class; micro-- {
		if len(b.Labels)%micro == 0 && micro%class == 0 && fixed+pass*3/2*int64(micro)/int64(rows) <= usable {
			remedy = fmt.Sprintf("start a new run with --set batch.micro=%d", micro)
			break
		}
	}
	return usererror.Mark(fmt.Errorf("the GPU would run out of memory: a shard of %d images needs an estimated %.1f GiB, and %.1f GiB are usable; %s",
		rows, gib(fixed+pass), gib(usable), remedy))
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
	if s.refusal != nil {
		return s.refusal
	}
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
