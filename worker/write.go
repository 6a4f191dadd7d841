package worker

import (
	"fmt"

	"github.com/metrixml/metrix/checkpoint"
	"github.com/metrixml/metrix/internal/networks/trained"
	"github.com/metrixml/metrix/internal/numeric/bulk"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/split"
	"github.com/metrixml/metrix/step"
)

// snapshot is a network to be saved.
type snapshot struct {
	manifest checkpoint.Manifest
	tensors  []checkpoint.Tensor
	record   *split.Record // nil for that of this run
	copied   bool
}

// snapshotOf returns the network of a checkpoint or of a best model.
func snapshotOf(c contents) *snapshot {
	record := split.RecordOf(c.manifest, c.files[split.RecordFile])
	return &snapshot{manifest: c.manifest, tensors: c.files[rundir.ModelFile], record: record, copied: true}
}

// contents returns the snapshot as it is saved.
func (n *snapshot) contents() contents {
	c := contents{n.manifest, map[string][]checkpoint.Tensor{rundir.ModelFile: n.tensors}}
	n.record.Write(&c.manifest, c.files)
	return c
}

// copy makes a copy of the tensors, which the next step will change.
func (n *snapshot) copy() {
	if n == nil || n.copied {
		return
	}
	n.copied = true
	for i := range n.tensors {
		n.tensors[i].Data = bulk.Clone(n.tensors[i].Data)
	}
}

// holdBest holds the network at hand as that of the best evaluation. All ranks do until it is written: whoever is rank 0 by then has it.
func (o *output) holdBest(e *Evaluation) error {
	now, err := o.steps.State()
	if err != nil {
		return err
	}
	if len(now.ProxyState) > 0 { // too many for a copy, and of use only to a checkpoint
		now.Proxies = nil
	}
	m, err := o.manifest(e)
	n := o.standIn
	if n != nil && o.step == 0 {
		trained.ClassesOf(n.manifest).Write(&m, nil)
	} else {
		n = &snapshot{tensors: append(o.modelTensors(now), o.method.Heads(o.step)...)}
	}
	n.manifest, o.bestNetwork, o.standIn = m, n, nil
	return err
}

// recordAt says which images the model of a step has seen; nil if this worker is to stop before it knows them.
func (o *output) recordAt(step int64) *split.Record {
	if step == 0 {
		return split.NewRecord(o.cfg.Recipe, o.training.Plan, o.seenBefore, nil)
	}
	if sums := o.cfg.images.known(); sums != nil {
		return split.NewRecord(o.cfg.Recipe, o.training.Plan, o.seenBefore, o.method.Fitted(sums))
	}
	return nil
}

// noteSums tells the split what is in the files, so that the stored split identifies the data. It waits until they are hashed.
func (s *state) noteSums() {
	if s.training.Plan != nil {
		s.training.Plan.NoteSums(s.cfg.Data, s.cfg.images.known())
	}
}

// writeDue writes what is due. Unless it has to wait for them, it only begins to write the best model and the checkpoint.
func (o *output) writeDue(g *generation, wait bool) error {
	if err := g.journal.Write(o.step, o.evaluated, o.lines); err != nil {
		return fmt.Errorf("step log: %w", err)
	}
	if o.checkpoint { // it waits for the sums anyway
		o.noteSums()
	}
	if o.training.Plan != nil && !o.training.Plan.Stored {
		if err := split.Store(o.cfg.Out, o.training.Plan); err != nil {
			return err
		}
		o.training.Plan.Stored = true
	}
	if n := o.bestNetwork; n != nil && n.manifest.Step != int64(o.best.BestAt) { // another rank 0 had a better one since
		o.bestNetwork = nil
	}
	for name, q := range o.queries {
		if err := o.cfg.folder.WriteQueries(name, q); err != nil {
			return err
		}
		delete(o.queries, name)
	}
	if err := o.writeForPeople(); err != nil { // it must not hold up the log and the checkpoints
		o.log.Warn("the TensorBoard events or the sample neighbours could not be written; trying again after the next step", "error", err)
	}
	if o.checkpoint || o.bestNetwork != nil {
		if err := o.steps.Averaged(o.step, func() error { return o.save(!wait) }); err != nil {
			return err
		}
	}
	if o.result != nil {
		if err := o.cfg.folder.WriteResult(o.result()); err != nil {
			return err
		}
		o.result = nil
	}
	return nil
}

// checkpointOf returns views of the whole state.
func (o *output) checkpointOf(now step.State) (*contents, error) {
	e := o.evaluation
	if e != nil && e.Step != o.step {
		e = nil
	}
	m, err := o.manifest(e)
	if err != nil {
		return nil, err
	}
	files := map[string][]checkpoint.Tensor{rundir.ModelFile: append(o.modelTensors(now), o.method.Heads(o.step)...), optimizerFile: o.optimizerTensors(now)}
	o.cfg.images.describe(&m, files)
	o.recordAt(m.Step).Write(&m, files)
	return &contents{m, files}, nil
}

// writeForPeople writes the events for TensorBoard, the error analysis and the sample neighbours.
func (o *output) writeForPeople() error {
	if err := o.eventFile.Append(o.events); err != nil {
		return fmt.Errorf("events for TensorBoard: %w", err)
	}
	o.events = o.events[:0]
	if o.analysis != nil {
		if err := o.cfg.folder.WriteAnalysis(o.analysis); err != nil {
			return err
		}
		o.analysis = nil
	}
	if o.neighbours == nil {
		return nil
	}
	if err := o.cfg.folder.WriteNeighbours(o.neighbours); err != nil {
		return err
	}
	o.neighbours = nil
	return nil
}
