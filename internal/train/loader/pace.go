package loader

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/sampler"
)

// paceSteps is the number of steps over which waiting is measured. The first paceSteps are ignored: they compile, and fill the caches.
const paceSteps = 20

// toleratedWaiting is the share of the time that steps may wait for images without a warning.
const toleratedWaiting = 0.15

// pace measures whether accelerators wait for images.
type pace struct {
	steps        int
	waited, busy time.Duration
}

// add records how long a step waited for its batch, and how long the previous step was busy. Every paceSteps steps, it returns
// a warning if much of their time went into waiting.
func (p *pace) add(waited, busy time.Duration, threads int) string {
	p.steps++
	p.waited += waited
	p.busy += busy
	if p.steps%paceSteps != 0 {
		return ""
	}
	share := p.waited.Seconds() / (p.waited + p.busy).Seconds()
	p.waited, p.busy = 0, 0
	if p.steps == paceSteps || !(share > toleratedWaiting) { // share is NaN if no time has passed
		return ""
	}
	return fmt.Sprintf("the GPUs wait for the data loader %.0f %% of the time; it has %d cores and needs about %.0f",
		100*share, threads, math.Ceil(float64(threads)/max(1-share, 0.01)))
}

// Cost measures the processor time of loading and augmenting one training image, on a small sample.
func Cost(ctx context.Context, split *dataset.Split, transform *dataset.Transform) (time.Duration, error) {
	const sample = 32
	items := make([]sampler.Item, min(sample, len(split.Images)))
	for i := range items {
		items[i].Image = i * len(split.Images) / len(items)
	}
	first, err := split.Decode(0)
	if err != nil {
		return 0, err
	}
	s := &Source{Split: split, Images: split.Cache(0), Transform: transform, Threads: 1, Loaded: new(atomic.Int64)}
	if len(first.Pix)*len(split.Images) <= CacheBytes { // all images fit into the cache, and are decoded only once
		s.Images = split.Cache(CacheBytes)
	}
	x := s.newBuffer(len(items))
	if err := s.fill(ctx, x, items); err != nil { // this pass fills the caches, and is not timed
		return 0, err
	}
	before, errBefore := processorTime()
	err = s.fill(ctx, x, items)
	after, errAfter := processorTime()
	return (after - before) / time.Duration(len(items)), errors.Join(errBefore, err, errAfter)
}

// processorTime returns the user and system time of this process.
func processorTime() (time.Duration, error) {
	var usage syscall.Rusage
	err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage)
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano()), err
}
