package worker

import (
	"maps"
	"slices"

	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/models/trained"
	"github.com/metrixml/metrix/internal/numeric/bulk"
	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/internal/train/step"
)

// This file turns a worker's state into what is saved: the best model and the checkpoint. Both are a rundir.Contents, which is a manifest
// and files of tensors. A view is a slice that shares its memory with the state, so the next step changes it.
//
// A split.Record lists, by their content hashes, the images that a model was fitted on. Its method Write adds it to a manifest and its
// files, and does nothing for a nil record. s.training.Plan is the split of the images, and not a plan of the coordinator.

// snapshot is a network to be saved as the best model.
type snapshot struct {
	manifest    checkpoint.Manifest
	tensors     []checkpoint.Tensor
	beforeRefit []checkpoint.Tensor // the file split.ModelBeforeRefit; nil for most models
	record      *split.Record       // the images that the model has seen; nil means this run's record
	stored      bool                // this worker has stored the snapshot
	visible     <-chan bool         // delivers whether this worker sees the model on its disk; nil unless a check is running
}

// snapshotOf turns the contents of a best model, as another worker sends them, into a snapshot. The two share their tensors.
func snapshotOf(c rundir.Contents) *snapshot {
	record := split.RecordOf(c.Manifest, c.Files[split.RecordFile])
	return &snapshot{manifest: c.Manifest, tensors: c.Files[rundir.ModelFile], beforeRefit: c.Files[split.ModelBeforeRefit], record: record}
}

// contents returns the snapshot as it is saved. It shares the tensors with the snapshot.
func (s *snapshot) contents() rundir.Contents {
	c := rundir.Contents{Manifest: s.manifest, Files: map[string][]checkpoint.Tensor{rundir.ModelFile: s.tensors}}
	c.Manifest.Extra = maps.Clone(s.manifest.Extra) // Write changes Extra, and a write in the background may be reading the original.
	if s.beforeRefit != nil {
		c.Files[split.ModelBeforeRefit] = s.beforeRefit
	}
	s.record.Write(&c.Manifest, c.Files)
	return c
}

// cloned replaces views of the state, which the next step will change, by copies. It changes the list in place, and returns it.
func cloned(tensors []checkpoint.Tensor) []checkpoint.Tensor {
	for i := range tensors {
		tensors[i].Data = bulk.Clone(tensors[i].Data)
	}
	return tensors
}

// defersBest reports whether the best model need not be saved yet. That is so if the run delivers its last model whatever it scores,
// and has yet to evaluate that model. Until then, the newest checkpoint serves as the best model.
func (s *state) defersBest() bool {
	return s.best.IsInterim(s.cfg.Recipe, s.training.Evaluated, s.training.Total)
}

// holdBest keeps a copy of the current network as the best model. All ranks hold it until it is written, so that whichever worker is
// rank 0 by then has it. e is the evaluation whose scores the manifest gets.
func (s *state) holdBest(e *scoring.Evaluation) error {
	views, err := s.steps.State()
	if err != nil {
		return err
	}
	samplesProxies := len(views.ProxyState) > 0 // Only sampled proxies (Partial FC) have an optimizer's state of their own.
	if samplesProxies {                         // sampled proxies are too many to copy, and only a checkpoint needs them
		views.Proxies = nil
	}
	bestManifest, err := s.manifest(e) // An error is returned at the end, once the model is held.
	// A stand-in is a model that the method has set aside, to be saved for step 0 in place of the current state.
	var best *snapshot
	if s.standIn != nil && s.step == 0 {
		best = s.standIn
		// The new manifest replaces the stand-in's, so the classes that the stand-in was trained on are copied over. nil adds no others.
		trained.ClassesOf(best.manifest).Write(&bestManifest, nil)
	} else {
		// Heads are the tensors that the method saves beside the network, such as the earlier heads of a head search.
		best = &snapshot{tensors: cloned(append(s.modelTensors(views), s.method.Heads(s.step)...))}
	}
	best.manifest = bestManifest
	s.bestNetwork = best
	s.standIn = nil
	return err
}

// recordAt returns the record of the images that the model of a step has seen; nil if this worker has to stop before they are hashed.
func (s *state) recordAt(step int64) *split.Record {
	// seenBefore has the images that the initial model had seen. From its first step on, the run adds those that the method fits.
	if step == 0 {
		return split.NewRecord(s.cfg.Recipe, s.training.Plan, s.seenBefore, nil)
	}
	// unpackedHashes waits for the content hashes of all images, of which Fitted selects those that the steps train on.
	if hashes := s.cfg.images.unpackedHashes(); hashes != nil {
		return split.NewRecord(s.cfg.Recipe, s.training.Plan, s.seenBefore, s.method.Fitted(hashes))
	}
	return nil
}

// noteHashes gives the split the content hashes of the images, so that the stored split identifies the data. It waits for the hashes.
func (s *state) noteHashes() {
	if s.training.Plan != nil { // It is nil if the run has no test stage.
		s.training.Plan.NoteSums(s.cfg.Data, s.cfg.images.unpackedHashes())
	}
}

// checkpointOf returns a checkpoint of the whole state, whose tensors are views. It waits until the images are hashed. It must be
// called within Trainer.Averaged, as optimizerTensors requires.
func (s *state) checkpointOf(views step.State) (*rundir.Contents, error) {
	var e *scoring.Evaluation
	// If this step has been evaluated, its evaluation is the last line of the step log.
	if s.lines.Has(s.step, evaluationLine) {
		lastLine := s.lines[len(s.lines)-1:]
		e = lastLine.Records()[0].Evaluation // Records decodes the line.
	}
	m, err := s.manifest(e)
	if err != nil {
		return nil, err
	}
	files := map[string][]checkpoint.Tensor{
		rundir.ModelFile: append(s.modelTensors(views), s.method.Heads(s.step)...),
		optimizerFile:    s.optimizerTensors(views),
	}
	s.cfg.images.saveHashes(&m, files) // These are the hashes of all images, whereas the record tells which were fitted.
	s.recordAt(m.Step).Write(&m, files)
	return &rundir.Contents{Manifest: m, Files: files}, nil
}

// floatCountOf is the number of floats in a checkpoint.
func floatCountOf(c *rundir.Contents) (n int) {
	for _, tensors := range c.Files {
		for _, t := range tensors {
			n += len(t.Data)
		}
	}
	return n
}

// copyIntoBuffer replaces the views of the state by copies in buffer, which has at least floatCountOf(c) floats. The buffer must stay
// unchanged while c is in use.
func copyIntoBuffer(c *rundir.Contents, buffer []float32, threads int) {
	const piece = 1 << 20 // floats that a thread copies at a time
	var from, to [][]float32
	for _, tensors := range c.Files {
		for i, t := range tensors {
			n := len(t.Data)
			tensors[i].Data, buffer = buffer[:n], buffer[n:]
			from = slices.AppendSeq(from, slices.Chunk(t.Data, piece))
			to = slices.AppendSeq(to, slices.Chunk(tensors[i].Data, piece))
		}
	}
	parallel.For(threads, len(from), func(_, i int) { bulk.Copy(to[i], from[i]) })
}

// hashedTensors returns the tensors that the parameter hash covers: the parameters and the proxies, but no batch norm statistics. The
// parameters are the first paramTensors tensors of a model.
func hashedTensors(model []checkpoint.Tensor, paramTensors int) []checkpoint.Tensor {
	hashed := slices.Clone(model[:paramTensors])
	for _, t := range model[paramTensors:] {
		if t.Name == proxiesName {
			hashed = append(hashed, t)
		}
	}
	return hashed
}
