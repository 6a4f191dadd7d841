package step

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/numeric/exact"
	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/metrix"
)

// ErrDiverged ends a run whose loss is no longer a number.
var ErrDiverged = errors.New("the loss is no longer finite; lower optimizer.lr, set optimizer.clip_norm, or begin with schedule.warmup_epochs")

// Outcome is the result of a step, the same on every worker.
type Outcome struct {
	Loss     engine.Value
	Mix      metrix.Mix // the mixup that was drawn
	Replaced int        // number of images that replaced broken ones
	// Similarity is the mean cosine similarity between the batch's embeddings of different classes. It is 0 if they stayed on a GPU.
	Similarity float64
}

// Step trains on one batch: it computes the gradient together with the other workers, and updates the weights. After the update,
// the batch's embeddings enter the cross-batch memory.
func (t *Trainer) Step(ctx context.Context, place *Place, b *Batch) (Outcome, error) {
	if err := t.cfg.checkStep(place, b); err != nil {
		return Outcome{}, err
	}
	s := t.newStep(place, b)
	defer s.release()
	// With Partial FC, this copies the step's sample of proxies into the replica, and scatterProxies copies them back.
	if err := t.gatherProxies(b); err != nil {
		return Outcome{}, err
	}
	// The moving averages begin as the initial weights. They are cleared again if the first step fails, so that it changes nothing.
	if b.Step == 0 {
		if err := t.beginAverages(); err != nil {
			return Outcome{}, err
		}
	}
	out, err := s.gradient(ctx)
	if err != nil {
		if b.Step == 0 {
			t.clearAverages()
		}
		return out, diverged(err)
	}
	if err := s.update(); err != nil {
		return out, diverged(err)
	}
	t.memory.enqueue(b.Step, s.rows, b.Labels)
	return out, nil
}

// update takes the optimizer's step, stores the sampled proxies, and updates the moving averages.
func (s *step) update() error {
	defer s.cfg.Phase("update")
	// A replica with accelerators updates the average of the weights within Update, at AverageRate. updateAverages does the rest.
	decay := s.averageDecay(s.batch.Step)
	s.blocks.AverageRate = float32(1 - decay)
	rate := s.cfg.Schedule.LR(int64(s.batch.Step), s.cfg.PerEpoch)
	if err := s.replica.Update(rate, s.headOnly); err != nil {
		return err
	}
	if err := s.scatterProxies(); err != nil {
		return err
	}
	return s.updateAverages(decay)
}

// diverged translates the error of gradients that are out of range.
func diverged(err error) error {
	if errors.Is(err, exact.ErrRange) {
		return ErrDiverged
	}
	return err
}

// step is one step in progress. The package comment lists its stages.
//
// The embedded Trainer provides the replica, its blocks (the flat arrays of weights and sums), the loss (sum) and three buffers. rows has
// the embeddings of the global batch, dim values each. exact has the gradient with respect to them as exact sums, and grads has that of
// the own rows as floats. cfg.Phase(name) marks the end of a phase, for the timings.
type step struct {
	*Trainer
	residence                      // says whether the gradient cache is in effect (cache), and whether images stay on the accelerators (onDevice)
	path       path                // the functions that lead from the forward pass to the backward pass
	reduction  reduction           // sums the gradients over the workers
	own        uploadedImages      // own images, if they are on accelerators
	maps       []engine.DeviceRows // the feature maps of own shards, if they are kept on accelerators
	dMaps      []engine.DeviceRows // gradients with respect to maps, as far as the heads give them
	place      *Place              // the ring, and this worker's shards (Own) and rows [lo, hi)
	batch      *Batch
	mix        metrix.Mix     // the mixup that was drawn for this step; its Weight is 0 if there is none
	headOnly   bool           // the backbone is frozen in this step, and has no backward pass
	early      int            // number of own shards, the first ones, whose loss and backward pass follow their forward pass at once
	clean      []engine.Tape  // tapes of the clean rows, by own shard; already released if they are recomputed
	mixed      *mixing        // nil unless images or feature maps are mixed
	similarity float64        // mean cosine similarity between the embeddings of different classes
	loading    sync.Mutex     // guards the loading of images and the storing of rows
	background sync.WaitGroup // work beside the step, which ends before it does
}

// newStep begins the step of a batch. Its release must be called.
func (t *Trainer) newStep(place *Place, b *Batch) *step {
	// The backbone is frozen if none of its weights is trained, or if the schedule freezes it in this step.
	headOnly := len(t.trained) == 0 || t.cfg.Schedule.HeadOnly(int64(b.Step), t.cfg.PerEpoch)
	s := &step{Trainer: t, place: place, batch: b, headOnly: headOnly}
	s.mix = t.mixOf(b)
	if t.cfg.Mix.WithinShards && s.mix.Level == metrix.LevelEmbed {
		s.mix.Blocks = t.cfg.Shards // The loss mixes the embeddings itself, so it must know within which blocks of rows.
	}
	t.lossSum.BeforeMemory = !t.memory.isRead(b.Step) // Some terms of the loss wait until the cross-batch memory is in use.
	// The path depends on the mix and the residence, and the early shards depend on the path.
	s.residence = t.residenceFor(place, b)
	s.choosePath()
	s.early = s.earlyShards()
	s.reduction = reduction{
		replica: t.replica, blocks: t.blocks, place: place, at: b.Step, trained: t.trained,
		params: len(t.cfg.Network.Params), headOnly: s.headOnly, training: t.settings,
	}
	return s
}

// gradient leaves in Blocks.Sums the gradient of the global loss with respect to all weights, each clipped
// to the recipe's value, on every worker.
func (s *step) gradient(ctx context.Context) (out Outcome, err error) {
	if err := s.replica.Begin(s.place.Own.Count); err != nil { // Begin clears the sums.
		return out, err
	}
	// joinFabric sets s.reduction.fabric if the GPUs of all workers sum this step directly. Such a step takes another path.
	if err := s.joinFabric(ctx); err != nil {
		return out, err
	}
	if s.reduction.fabric != nil {
		return s.gradientOverFabric(ctx)
	}
	finish, err := s.forwardAndLoss(ctx)
	if err != nil {
		return out, err
	}
	// The host does this work while the devices run the backward pass. backward calls each function as soon as it can.
	work := hostWork{
		readLoss: sync.OnceValue(func() error { return inStage("loss", finish()) }),
		prepare:  sync.OnceValue(func() error { return inStage("uploading the next batch", s.prepareNext()) }),
		computed: sync.OnceFunc(func() { s.cfg.Phase("backward") }), // the wait for the all-reduce belongs to the next phase
	}
	// A device queues an upload behind the work that was started before it. Without other workers, the device has no pause after the
	// backward pass in which to upload, and the host is ahead of it. So the next batch is uploaded first.
	if s.place.World == 1 {
		if err := work.prepare(); err != nil {
			return out, err
		}
	}
	if err := s.backward(ctx, work); err != nil {
		return out, err
	}
	// backward may have called these functions already, and each acts only once.
	if err := cmp.Or(work.readLoss(), work.prepare()); err != nil {
		return out, err
	}
	work.computed()
	err = s.reduction.reduceRest(ctx) // This sums over the workers whatever backward has not summed yet.
	s.cfg.Phase("reduce")
	if err != nil {
		return out, err
	}
	return s.outcome()
}

// forwardAndLoss takes the step up to its backward pass. finish reads the loss, and must be called after that pass has been launched.
func (s *step) forwardAndLoss(ctx context.Context) (finish func() error, err error) {
	if err := s.embed(ctx); err != nil {
		return nil, fmt.Errorf("forward: %w", err)
	}
	s.cfg.Phase("forward")
	return s.path.loss(ctx)
}

// inStage prefixes an error with the name of its stage. It returns nil for nil.
func inStage(stage string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", stage, err)
}

// lossGradient is path.loss for a step that is not fused. It runs in stages, each of which ends on the host, so its finish
// has nothing left to do.
func (s *step) lossGradient(ctx context.Context) (finish func() error, err error) {
	// batchParts gives the size of each rank's part of s.rows. The string names the collective.
	if err := s.place.Ring.AllGather(ctx, s.batch.Step, "embeddings", s.rows, s.place.batchParts(s.dim)); err != nil {
		return nil, err
	}
	if err := s.checkRows(); err != nil {
		return nil, err
	}
	s.measureRows()
	s.cfg.Phase("gather")
	for _, stage := range s.path.mix {
		if err := stage(ctx); err != nil {
			return nil, fmt.Errorf("mixing: %w", err)
		}
	}
	s.cfg.Phase("mix")
	// The first s.early shards have had their loss during embed.
	values, err := s.compare(ctx, s.early, s.place.Own.Count-s.early)
	if err := errors.Join(s.addLoss(values, err), s.addReplaced()); err != nil {
		return nil, fmt.Errorf("loss: %w", err)
	}
	s.cfg.Phase("loss")
	if err := s.scatter(ctx); err != nil {
		return nil, err
	}
	s.cfg.Phase("scatter")
	return func() error { return nil }, nil
}

// checkRows refuses embeddings that are not finite.
func (s *step) checkRows() error {
	if !allFinite(s.cfg.Threads, s.rows) {
		return ErrDiverged
	}
	return nil
}

// measureRows sets s.similarity from the batch's embeddings.
func (s *step) measureRows() { s.similarity = meanSimilarity(s.rows, s.batch.Labels, s.dim) }

// outcome reads the figures of the step, summed over all workers. They lie in the part Blocks.Extra of the sums, at indices such as
// extraClean.
func (s *step) outcome() (Outcome, error) {
	sums := s.blocks.Extra.Of(s.blocks.Sums)
	v := engine.Value{Clean: float64(sums[extraClean]), Mixed: float64(sums[extraMixed]), Mined: float64(sums[extraMined])}
	for i := range s.lossSum.Terms { // the further terms of the loss, after the first
		v.Terms[i] = float64(sums[extraTerms+i])
	}
	if total := v.Total(); math.IsNaN(total) || math.IsInf(total, 0) {
		return Outcome{}, ErrDiverged
	}
	return Outcome{Loss: v, Mix: s.mix, Replaced: int(sums[extraReplaced]), Similarity: s.similarity}, nil
}

// allFinite reports whether x has neither a NaN nor an infinity.
func allFinite(threads int, x []float32) bool {
	var broken atomic.Bool
	inBlocks(threads, x, func(block []float32) {
		for _, v := range block {
			// The difference is NaN for NaN and for infinities, and otherwise 0.
			if v-v != 0 {
				broken.Store(true)
				return
			}
		}
	})
	return !broken.Load()
}

// inBlocks cuts x into blocks, and calls do for each block on several threads.
func inBlocks[T any](threads int, x []T, do func(block []T)) {
	const size = 1 << 16
	parallel.For(threads, (len(x)+size-1)/size, func(_, i int) { do(x[i*size : min((i+1)*size, len(x))]) })
}

// release waits for background work, and frees all tapes and device rows of the step.
func (s *step) release() {
	s.background.Wait()
	tapes := s.clean
	if s.mixed != nil {
		tapes = append(tapes, s.mixed.tapes...)
		s.mixed.pool.release()
	}
	release(s.own.shards, s.maps, s.dMaps) // the package's function for device rows, not this method
	for _, tape := range tapes {
		if tape != nil {
			tape.Release()
		}
	}
}

// ownImages returns the images of own shard i.
func (s *step) ownImages(i int) (engine.Input, error) {
	if s.onDevice {
		return engine.Input{Device: s.own.shards[i]}, nil
	}
	n := s.place.shardRows
	return s.images(i*n, (i+1)*n)
}

// embed runs the network forward over own images, shard by shard, and writes their embeddings to their
// place in s.rows. Live batch norm therefore normalises over one shard, whoever owns it. With the gradient
// cache only the last tapes are kept: backward makes the others again.
func (s *step) embed(ctx context.Context) error {
	shardRows := s.place.shardRows
	if err := s.takeImages(); err != nil { // On accelerators, this uploads the images unless the previous step has.
		return err
	}
	s.clean, s.maps = make([]engine.Tape, s.place.Own.Count), make([]engine.DeviceRows, s.place.Own.Count)
	images := make([]engine.Input, s.place.Own.Count)
	if s.early > 0 {
		s.fillRows() // The early shards meet the loss before the other rows are embedded, so those need placeholders.
	}
	turns, devices := s.turns(), engine.Devices(s.replica)
	// forward runs for the shards of a turn at the same time, one on each device. collect then runs for each of them in order.
	forward := func(i int) (err error) {
		if images[i], err = s.ownImages(i); err != nil {
			return err
		}
		opt := s.cleanForward(i)
		// Feature maps are needed again if they are mixed or cached (keepsMaps), or if a fused head follows. They then stay in s.maps.
		if s.path.deviceMaps && (s.keepsMaps() || s.path.isFused()) {
			opt.DeviceMaps = &s.maps[i]
		}
		s.clean[i], err = s.replica.Forward(images[i], shardRows, opt)
		return err
	}
	collect := func(i int) error {
		copy(s.rows[(s.place.lo+i*shardRows)*s.dim:], s.clean[i].Embeddings())
		err := s.keepMixable(i, images[i], s.clean[i]) // stores the images or feature maps that are needed again
		if s.recomputes(i) {                           // The backward pass will repeat this forward pass, so the tape is not kept.
			s.clean[i].Release()
		}
		// When the last shard of an early turn is embedded, the turn's loss and backward pass follow at once.
		endsEarlyTurn := i < s.early && (i+1)%devices == 0
		if err == nil && endsEarlyTurn {
			return s.finishEarly(ctx, turns[i/devices])
		}
		return err
	}
	return s.eachShardThen(ctx, forward, collect)
}

// cleanForward describes the forward pass of own shard i. Still freezes the backbone, and StillLive keeps its batch norms in
// Mode nevertheless. Maps asks for the feature maps on the host, and Keep has the factors of stochastic depth.
func (s *step) cleanForward(i int) engine.Forward {
	return engine.Forward{
		Shard: i, Stages: s.path.stages, Mode: s.mode, Maps: s.keepsMaps() && !s.path.deviceMaps,
		Still: s.headOnly, StillLive: s.blocks.StillLive, Keep: s.keepShard(i),
	}
}

// lossBatch is the global batch as the loss sees it. ByClass makes the loss divide its anchors among the shards in the order of the classes.
func (s *step) lossBatch() metrix.Batch {
	b := metrix.Batch{Embeddings: s.rows, Labels: s.batch.Labels, Dim: s.dim, Proxies: s.blocks.Proxies.Of(s.blocks.Weights), ByClass: true}
	b.Memory, b.MemoryLabels = s.memory.read(s.batch.Step)
	return b
}

// comparison is the input for the loss of own shards, without mixed images or feature maps. With sampled proxies, relabel numbers the
// classes by their positions in the sample. Enqueued lets a replica copy only the new rows of the cross-batch memory.
func (s *step) comparison(ctx context.Context) engine.Comparison {
	return engine.Comparison{
		Context: ctx, Batch: s.sampled.relabel(s.lossBatch()), Mix: s.mix, First: int(s.place.Own.First), Count: s.place.Own.Count, Rows: s.exactRowGrads,
		Enqueued: s.memory.enqueued(s.batch.Step),
	}
}

// compare evaluates the loss of the own shards [first, first+n) against the whole batch. It leaves the gradient with respect to all rows
// in s.exact, and that with respect to the mixed rows in s.mixed.exact.
func (s *step) compare(ctx context.Context, first, n int) ([]engine.Value, error) {
	if s.semi != nil {
		// Semi-supervised training first mines its triplets, for which it needs all embeddings.
		if err := s.semi.begin(s.rows, s.batch.Labels, s.dim); err != nil {
			return nil, err
		}
	}
	inBlocks(s.cfg.Threads, s.exactRowGrads, func(block []int64) { clear(block) })
	c := s.comparison(ctx)
	c.First += first // The comparison is narrowed from all own shards to the given ones.
	c.Count = n
	if m := s.mixed; m != nil {
		c.Mix.Rows = &metrix.MixedRows{Embeddings: m.rows, First: m.first, Second: m.second, Lambda: m.lambda}
		c.Mixed = m.exact
	}
	return s.replica.Compare(c)
}

// addLoss adds the losses of own shards to this worker's figures. It takes both results of compare, and returns err joined with its
// own errors.
func (s *step) addLoss(values []engine.Value, err error) error {
	for _, v := range values {
		err = errors.Join(err, s.addFigure(extraClean, v.Clean), s.addFigure(extraMixed, v.Mixed), s.addFigure(extraMined, v.Mined))
		for i := range s.lossSum.Terms {
			err = errors.Join(err, s.addFigure(extraTerms+i, v.Terms[i]))
		}
	}
	return err
}

// addReplaced adds the number of images that have replaced broken ones to this worker's figures.
func (s *step) addReplaced() error {
	if s.batch.Replaced == nil {
		return nil
	}
	return s.addFigure(extraReplaced, float64(s.batch.Replaced()))
}

// addFigure adds a summand to the figure with the index i in Blocks.Extra, which is summed over the workers with the gradients.
// It fails if the summand is out of the range of an exact sum.
func (s *step) addFigure(i int, v float64) error {
	x, err := exact.Of(v, s.cfg.Shards) // v in fixed point, as one of at most Shards summands
	s.blocks.ExactOf(s.blocks.Extra)[i] += x
	return err
}

// scatter gives each worker the whole gradient with respect to its own rows and mixed rows.
func (s *step) scatter(ctx context.Context) (err error) {
	s.ownRowGrads, err = s.scatterRows(ctx, "embedding gradients", s.ownRowGrads, s.exactRowGrads, s.dim)
	if err != nil || s.mixed == nil {
		return err
	}
	s.mixed.grads, err = s.scatterRows(ctx, "mixed embedding gradients", s.mixed.grads, s.mixed.exact, s.mixed.k*s.dim)
	return err
}

// scatterRows sums gradients with respect to all rows, width values for each row of the batch, and returns
// the gradients of own rows, in the memory of grads if that is large enough. phase names the collective.
func (s *step) scatterRows(ctx context.Context, phase string, grads []float32, sums []int64, width int) ([]float32, error) {
	if s.place.World > 1 {
		if err := s.place.Ring.ReduceScatterInt64(ctx, s.batch.Step, phase, sums, s.place.batchParts(width)); err != nil {
			return nil, err
		}
	}
	own := sums[s.place.lo*width : s.place.hi*width]
	grads = resized(grads, len(own))
	exact.Float32(grads, own) // This converts the fixed-point sums to floats.
	return grads, nil
}

// resized returns n elements, in the memory of x if that is large enough.
func resized[T any](x []T, n int) []T { return slices.Grow(x[:0], n)[:n] }
