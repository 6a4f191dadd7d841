package worker

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"sync/atomic"
	"time"

	"github.com/metrixml/metrix/checkpoint"
	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/numeric/bulk"
	"github.com/metrixml/metrix/internal/numeric/dtype"
	"github.com/metrixml/metrix/internal/numeric/parallel"
	phase "github.com/metrixml/metrix/internal/progress"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/run"
)

// saving is the best model, a checkpoint or both on their way to the output folder. Training goes on meanwhile, until the next one is due.
type saving struct {
	best       *snapshot // nil once it is written
	checkpoint *contents
	bestStep   int64               // of the best model that the checkpoint names
	hashed     []checkpoint.Tensor // those of the checkpoint that make the parameter hash

	written atomic.Int64 // MiB
	done    chan struct{}
	saved   *api.Checkpoint
	err     error
}

// contents are those of a checkpoint's folder.
type contents struct {
	manifest checkpoint.Manifest
	files    map[string][]checkpoint.Tensor
}

// values is the number of floats in the files.
func (c *contents) values() (n int) {
	for _, tensors := range c.files {
		for _, t := range tensors {
			n += len(t.Data)
		}
	}
	return n
}

// copyTo replaces the views of the state by copies in room, which has enough values.
func (c *contents) copyTo(room []float32, threads int) {
	const piece = 1 << 20
	var from, to [][]float32
	for _, tensors := range c.files {
		for i, t := range tensors {
			n := len(t.Data)
			tensors[i].Data, room = room[:n], room[n:]
			from = slices.AppendSeq(from, slices.Chunk(t.Data, piece))
			to = slices.AppendSeq(to, slices.Chunk(tensors[i].Data, piece))
		}
	}
	parallel.For(threads, len(from), func(_, i int) { bulk.Copy(to[i], from[i]) })
}

// write writes the best model first, because the checkpoint names it.
func (s *saving) write(folder *rundir.Writer, keep int) error {
	progress := phase.Mebibytes(func(n int) { s.written.Add(int64(n)) })
	if s.best != nil {
		best := s.best.contents()
		if err := folder.SaveBest(best.manifest, best.files); err != nil {
			return err
		}
		s.best = nil
	}
	c := s.checkpoint
	if c == nil {
		return nil
	}
	c.manifest.Progress = progress
	address, err := folder.Save(c.manifest, c.files, keep, s.bestStep)
	if err != nil {
		return err
	}
	sum := sha256.New()
	for _, t := range s.hashed {
		sum.Write(dtype.Bytes(t.Data))
	}
	s.saved = &api.Checkpoint{Step: run.Step(c.manifest.Step), Path: address, Hash: hex.EncodeToString(sum.Sum(nil))}
	return nil
}

// save begins to write the best model and the checkpoint, as far as they are due. Unless it copies them, it also waits for the outcome.
func (o *output) save(copies bool) error {
	s := &saving{best: o.bestNetwork, bestStep: int64(o.best.BestAt), done: make(chan struct{})}
	now, err := o.steps.State()
	if err != nil {
		return err
	}
	copies = copies && len(now.ProxyState) == 0 // sampled proxies can fill most of the memory
	if o.checkpoint {
		if s.checkpoint, err = o.checkpointOf(now); err != nil {
			return err
		}
		if copies {
			if n := s.checkpoint.values(); n > len(o.copied) {
				o.copied = bulk.Make[float32](n)
			}
			s.checkpoint.copyTo(o.copied, o.cfg.Threads)
		}
		s.hashed = hashedOf(s.checkpoint.files[rundir.ModelFile], len(o.training.Whole(now).Network.Params))
		o.savedAt, o.wanted = time.Now(), false
	}
	if n := s.best; n != nil && n.record == nil {
		n.record = o.recordAt(n.manifest.Step)
	}
	if copies {
		s.best.copy()
	}
	o.saving, o.bestNetwork, o.checkpoint = s, nil, false
	go func(keep int) {
		defer close(s.done)
		s.err = s.write(o.cfg.folder, keep)
	}(o.cfg.Recipe.Train.Keep)
	if copies {
		return nil
	}
	return o.awaitSaving()
}

// hashedOf returns the parameters, which come first among the tensors of a model, and the proxies.
func hashedOf(model []checkpoint.Tensor, params int) []checkpoint.Tensor {
	hashed := slices.Clone(model[:params])
	for _, t := range model[params:] {
		if t.Name == proxiesName {
			hashed = append(hashed, t)
		}
	}
	return hashed
}

// savingIsOver reports whether awaitSaving has an outcome at once.
func (o *output) savingIsOver() bool {
	select {
	case <-o.saving.done:
		return true
	default:
		return false
	}
}

// awaitSaving waits for what is being written, and takes the outcome. What has failed is due again.
func (o *output) awaitSaving() error {
	s := o.saving
	if s.checkpoint != nil && !o.savingIsOver() {
		o.showSaving(s)
	}
	<-s.done
	o.saving = nil
	if o.bestNetwork == nil {
		o.bestNetwork = s.best
	}
	if s.saved != nil {
		o.saved, o.lastCheckpoint = s.saved, s.saved.Path
	} else if s.checkpoint != nil {
		o.checkpoint = true
	}
	return s.err
}

// showSaving reports the progress of a checkpoint until it is written.
func (o *output) showSaving(s *saving) {
	total, shown := 4*s.checkpoint.values()>>20, int64(0)
	add := o.begin("MiB of the checkpoint written", total)
	defer add(total)
	looks := time.NewTicker(min(100*time.Millisecond, o.cfg.patience.every()))
	defer looks.Stop()
	for {
		select {
		case <-s.done:
			return
		case <-looks.C:
		}
		if written := s.written.Load(); written > shown {
			add(int(written - shown))
			shown = written
		}
	}
}
