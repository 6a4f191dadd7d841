package step

import (
	"fmt"
	"slices"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/numeric/bulk"
	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/sampler"
)

// sampledProxies is Partial FC. The proxies of all classes and their optimizer state stay on the host. The replica has room for
// one step's proxies, in Blocks.Proxies: they are gathered into it before the step and scattered back after the update. So every
// engine computes, sums, sends, clips and updates a problem of Config.SampledClasses classes, and needs to know nothing of the others.
//
// Partial FC (An et al. 2022) compares a batch with the proxies of only a sample of the classes. A proxy is a trained vector that
// stands for a class. In this file, a row is the proxies of one class, or one of their moments. A moment is a value that the optimizer
// keeps for each weight, such as the momentum. Blocks.Proxies is a range, and its method Of cuts that range out of a flat array.
type sampledProxies struct {
	width   int       // floats of one class's proxies
	weights []float32 // the proxies of all classes
	state   []float32 // the optimizer's state: one vector like weights for each moment
	classes []int32   // the classes of the current step, in ascending order
}

// newBlocks allocates the Blocks, the flat arrays of all that is trained, with the proxies that take part in a step. If the run
// samples its classes, it also sets t.sampled, which otherwise stays nil.
func (t *Trainer) newBlocks() *engine.Blocks {
	cfg := &t.cfg
	classes := cfg.Classes
	// NumProxies(1) counts the proxies of one class, and t.dim is the dimension of an embedding.
	width := cfg.Loss.NumProxies(1) * t.dim // floats of one class's proxies; 0 for a loss without proxies
	if width > 0 && cfg.SampledClasses > 0 && cfg.SampledClasses < classes {
		t.sampled = &sampledProxies{width: width, weights: make([]float32, classes*width)}
		classes = cfg.SampledClasses
	}
	return engine.NewBlocks(cfg.Network, classes*width)
}

// proxies returns the proxies of all classes.
func (t *Trainer) proxies() []float32 {
	if t.sampled != nil {
		return t.sampled.weights
	}
	return t.blocks.Proxies.Of(t.blocks.Weights)
}

// resetProxyState gives sampled proxies the optimizer state of a run that has not begun. Its first call allocates that state,
// and needs the optimizer of t.blocks to count the moments.
func (t *Trainer) resetProxyState() {
	p := t.sampled
	if p == nil {
		return
	}
	if p.state == nil {
		p.state = make([]float32, len(t.blocks.ProxyMoments())*len(p.weights))
	} else {
		bulk.Clear(p.state)
	}
}

// proxyState returns the optimizer state of the proxies of all classes, which is not a copy, or nil if the run samples none. averages
// are the averaged weights, laid out like Blocks.Weights, or empty.
//
// It also clears the proxies' moments in Blocks, and their part of averages. These are leftovers of one step's sample, and depend on
// whether a worker has begun the next step, or was resumed. So they must not enter the state that the workers compare and save.
func (t *Trainer) proxyState(averages []float32) []float32 {
	if t.sampled == nil {
		return nil
	}
	for _, part := range t.blocks.ProxyMoments() {
		clear(part)
	}
	if len(averages) > 0 {
		clear(t.blocks.Proxies.Of(averages))
	}
	return t.sampled.state
}

// gatherProxies draws the classes of a step and gives their rows to the replica.
func (t *Trainer) gatherProxies(b *Batch) error {
	p, cfg := t.sampled, &t.cfg
	if p == nil {
		return nil
	}
	// All workers draw the same sample: the batch's classes, and random others up to cfg.SampledClasses. It is larger only if the
	// batch alone has more classes.
	p.classes = sampler.SampleClasses(cfg.Seed, b.Step, b.Labels, cfg.Classes, cfg.SampledClasses)
	if len(p.classes) > cfg.SampledClasses {
		return fmt.Errorf("the batch has %d classes, and only %d are sampled; raise loss.sample_rate", len(p.classes), cfg.SampledClasses)
	}
	if err := t.eachSampledRow(func(sampled, stored []float32) { copy(sampled, stored) }); err != nil {
		return err
	}
	// The copies have changed only Blocks, on the host. SendProxies makes the replica use them.
	return engine.SendProxies(t.replica, t.blocks)
}

// scatterProxies copies the rows that a step has updated from the replica back to t.sampled.
func (t *Trainer) scatterProxies() error {
	if t.sampled == nil {
		return nil
	}
	return t.eachSampledRow(func(sampled, stored []float32) { copy(stored, sampled) })
}

// eachSampledRow calls do for the weights and for each moment of every class of the step, with the copy in Blocks and the stored one.
// The calls for different classes run in parallel. Row i of Blocks belongs to the class t.sampled.classes[i].
func (t *Trainer) eachSampledRow(do func(sampled, stored []float32)) error {
	if err := engine.FetchProxies(t.replica); err != nil { // A replica on a GPU may have newer values than Blocks.
		return err
	}
	p, hostBlocks := t.sampled, t.blocks
	// Both lists have a vector for each moment, and then the weights.
	sampledVectors := append(hostBlocks.ProxyMoments(), hostBlocks.Proxies.Of(hostBlocks.Weights))
	storedVectors := append(slices.Collect(slices.Chunk(p.state, len(p.weights))), p.weights)
	parallel.For(t.cfg.Threads, len(p.classes), func(_, i int) {
		class := int(p.classes[i])
		for k := range sampledVectors {
			do(sampledVectors[k][i*p.width:][:p.width], storedVectors[k][class*p.width:][:p.width])
		}
	})
	return nil
}

// relabel numbers the classes of a batch by their positions in the sample. The cross-batch memory can have other classes, which
// get distinct numbers that no proxy has. Negative labels stay as they are. If p is nil, b is returned unchanged.
func (p *sampledProxies) relabel(b metrix.Batch) metrix.Batch {
	if p == nil {
		return b
	}
	positions := func(labels []int32) []int32 {
		out := slices.Clone(labels)
		for i, class := range labels {
			if at, found := slices.BinarySearch(p.classes, class); found {
				out[i] = int32(at)
			} else if class >= 0 {
				out[i] += int32(len(p.classes))
			}
		}
		return out
	}
	b.Labels = positions(b.Labels)
	b.MemoryLabels = positions(b.MemoryLabels)
	b.Sampled = p.classes // With this list, the loss finds the class behind a position, as for a margin that depends on the class.
	return b
}
