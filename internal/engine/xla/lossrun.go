package xla

import (
	"errors"
	"slices"
	"sync"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/host"
	"github.com/metrixml/metrix/internal/message/errprefix"
	"github.com/metrixml/metrix/metrix"
)

// This file evaluates the loss of a step that is not fused. It launches the program of each shard (lossprogram.go) on that shard's device,
// and collects the values and the gradients. comparison.go describes the batch to these programs.
//
// The training loss is a sum of a first term and further terms, each of which is a loss of its own. The summands of one such loss, such
// as those of its pairs, are of summandKinds kinds: positive and negative, clean and mixed.
//
// In the methods of comparison, x is the comparison of the step, and comparisons has its copy for each device (copyToDevices). Only the
// copies have uploads and sums. A comparison embeds its device's replica, which provides blocks (the host's weights and sums), client,
// free and the methods that sum gradients. x.joined says that several devices sum among themselves. This worker's shards are the x.Count
// shards from x.First on.

// loss is one term of the training loss, for which there is a program.
type loss struct {
	metrix.Form              // the definition of the loss
	form                     // how programs compute it; its formula is nil if none can
	host        *metrix.Loss // the host's loss, which checks rows and computes the factors from the labels

	weight float64 // the weight of this term in the sum
	term   int     // 0 for the first term of the sum

	sum          *engine.LossSum // only the first term has sum and furtherTerms
	furtherTerms []*loss
}

// newLoss returns the first term of the training loss, or nil if the host must compute the loss.
func newLoss(t *engine.Training) *loss {
	if t == nil { // The replica does not train.
		return nil
	}
	sum := engine.AsSum(t.Loss)
	if sum == nil { // The loss is not a supervised one.
		return nil
	}
	first := newTerm(sum.First, sum.Weight, 0)
	first.sum = sum
	for i, term := range sum.Terms {
		first.furtherTerms = append(first.furtherTerms, newTerm(term.Supervised, term.Weight, i+1))
	}
	if first.formula == nil || slices.ContainsFunc(first.furtherTerms, func(l *loss) bool { return l.formula == nil }) {
		return nil
	}
	return first
}

// newTerm returns the term with the given index in the sum. Its formula is nil if no program can compute it.
func newTerm(l engine.Supervised, weight float64, term int) *loss {
	return &loss{Form: l.Form(), form: formOf(l.Form()), host: l.Loss, weight: weight, term: term}
}

// Compare implements engine.Replica. The devices evaluate the loss if it has a program and fits them, and otherwise the host does.
// It returns the value of each own shard, and adds the gradients to c.Rows, c.Mixed and the proxies' sum.
func (r *replica) Compare(c engine.Comparison) ([]engine.Value, error) {
	b := r.blocks
	c.Batch.Proxies = b.Proxies.Of(b.Weights) // The proxies are a range of the host's weights.
	if r.loss != nil {
		if err := r.uploadWeights(); err != nil {
			return nil, err
		}
		if x := newComparison(r, c); x.fits() {
			if err := r.checkOwnRows(c); err != nil {
				return nil, err
			}
			return x.evaluate()
		}
	}
	return r.compareOnHost(c)
}

// checkOwnRows lets the host's loss check the embeddings of this worker's shards. Other workers check their own.
func (r *replica) checkOwnRows(c engine.Comparison) error {
	batch := c.Batch
	// offset is the index in the embeddings at which a shard begins.
	offset := func(shard int) int { return c.Batch.Size() * shard / r.training.Shards * batch.Dim }
	batch.Embeddings = batch.Embeddings[offset(c.First):offset(c.First+c.Count)]
	if r.deviceIsNewer { // the host's proxies are outdated
		batch.Proxies, batch.Sampled = nil, nil
	}
	return r.loss.host.Check(batch, metrix.Mix{})
}

// compareOnHost evaluates the loss on the host, with the device's proxies if these are newer.
func (r *replica) compareOnHost(c engine.Comparison) ([]engine.Value, error) {
	b := r.blocks
	r.lossRanOnHost = true // LossOnHost tells the user about it.
	if r.deviceIsNewer && b.Proxies.Len() > 0 {
		// The first block is that of the weights. The others are the optimizer's moments, which the loss does not need.
		if err := r.downloadProxies(r.proxyBlocks()[0]); err != nil {
			return nil, errprefix.XLA.Errorf("reading the proxies: %w", err)
		}
	}
	// The host is about to add to its sums of the proxies' gradients, so those of an earlier step are cleared first. proxiesOnHost records
	// that this step has written them.
	r.clearStaleProxies()
	r.proxiesOnHost = true
	return host.Compare(b, r.training, c, nil) // With nil, the shards are evaluated with training.Loss.
}

// evaluate has each device evaluate the loss of its own shards. The devices sum the gradients.
func (x *comparison) evaluate() ([]engine.Value, error) {
	// These vectors are copied to or from the devices in every step, so they stay page-locked. The names identify them across steps.
	keepPinned(x.replica.gradients, "rows", x.Batch.Embeddings)
	keepPinned(x.replica.gradients, "gradients", x.Rows)
	comparisons := x.copyToDevices()
	defer func() {
		for _, c := range comparisons {
			c.release()
		}
	}()
	if err := x.uploadEmbeddings(comparisons); err != nil {
		return nil, err
	}
	// A loss that is a mean over its non-zero summands needs their number first. countFurtherTerms counts them for the further losses.
	if x.needsCounts {
		if err := x.countNonZeroSummands(comparisons); err != nil {
			return nil, err
		}
	}
	if err := countFurtherTerms(comparisons); err != nil {
		return nil, err
	}
	values := make([]engine.Value, x.Count)
	err := onEachDevice(comparisons, func(d int, c *comparison) error { return c.evaluateDeviceShards(values, d, len(comparisons)) })
	// Each sum is added up over the devices, and its download begins.
	for i, onHost := range x.hostGradientSums() {
		if err == nil {
			err = x.finishSum(comparisons, i, onHost)
		}
	}
	// The first device's sums track the downloads of all devices. These must end even after an error, since they write to the caller's
	// memory. checkRange reports gradients that were too large for an exact sum.
	for _, s := range comparisons[0].sums {
		err = errors.Join(err, s.awaitDownloads(), x.checkRange(s))
	}
	return values, err
}

// finishSum adds up sum i over the devices, and starts its download to onHost. The proxies' sum stays on the devices instead.
func (x *comparison) finishSum(comparisons []*comparison, i int, onHost []int64) (err error) {
	sums := make([]*exactSum, len(comparisons))
	for d, c := range comparisons {
		sums[d] = c.sums[i]
	}
	if x.joined { // Afterwards, each device has its share of the total.
		if err := x.reduceScatterSum(sums, noRounding); err != nil {
			return err
		}
	}
	if sums[0].integers == nil { // no shard had anchors
		return nil
	}
	if !x.isProxiesSum(i) {
		return x.downloadShares(onHost, sums)
	}
	// The proxies are weights, so their sum joins those of the network's gradients, and is reduced with them.
	for d, c := range comparisons {
		err = errors.Join(err, c.adoptProxies(sums[d]))
	}
	return err
}

// copyToDevices gives each device its copy of the comparison, with no uploads and with empty sums. It sends nothing to the devices.
// If the devices are not joined, only the replica's own device gets a copy.
func (x *comparison) copyToDevices() (comparisons []*comparison) {
	devices := x.allDevices
	if !x.joined {
		devices = []*replica{x.replica}
	}
	for _, peer := range devices {
		c := *x
		c.replica, c.uploads = peer, map[string]vector{}
		// Each sum is as long as the host's vector for it.
		for _, onHost := range x.hostGradientSums() {
			c.sums = append(c.sums, &exactSum{part: engine.Part{Hi: len(onHost)}})
		}
		c.copyFurtherTerms()
		comparisons = append(comparisons, &c)
	}
	return comparisons
}

// uploadEmbeddings uploads the embeddings if the devices are joined. Each device gets its share from the host, and gathers the other shares.
// What is not uploaded here is uploaded whole by each device when a program first needs it.
func (x *comparison) uploadEmbeddings(comparisons []*comparison) error {
	if !x.joined {
		return nil
	}
	byName := map[string][]float32{"rows": x.Batch.Embeddings} // by their names among the uploads
	if x.Mix.Rows != nil {
		byName["mixed"] = x.Mix.Rows.Embeddings
	}
	for name, floats := range byName {
		if len(floats) < len(comparisons) { // Some device would get no share.
			continue
		}
		all, err := x.uploadToAll(floats)
		if err != nil {
			return err
		}
		for d, c := range comparisons {
			c.uploads[name] = vector{all[d][0], len(floats)} // all[d][0] is device d's buffer with the whole vector.
		}
	}
	return nil
}

// onEachDevice calls do concurrently for all devices, once each has the present weights.
func onEachDevice(comparisons []*comparison, do func(device int, c *comparison) error) error {
	errs := make([]error, len(comparisons))
	runDevice := func(d int) {
		errs[d] = comparisons[d].uploadWeights()
		if errs[d] == nil {
			errs[d] = do(d, comparisons[d])
		}
	}
	var calls sync.WaitGroup
	for d := 1; d < len(comparisons); d++ {
		calls.Go(func() { runDevice(d) })
	}
	runDevice(0)
	calls.Wait()
	return errors.Join(errs...)
}

// countNonZeroSummands counts the summands above zero of all anchors, including other workers' anchors. It then sets the factors that make the
// loss a mean over these summands.
func (x *comparison) countNonZeroSummands(comparisons []*comparison) error {
	counts := make([][summandKinds]int64, len(comparisons))
	err := onEachDevice(comparisons, func(d int, c *comparison) (err error) {
		for shard := d; shard < x.shards && err == nil; shard += len(comparisons) {
			err = c.addShardCounts(&counts[d], shard)
		}
		return err
	})
	// The loss is otherwise a mean over the anchors, so each factor replaces their number by that of the summands.
	var factors [summandKinds]float64
	for kind := range factors {
		var n int64
		for _, ofDevice := range counts {
			n += ofDevice[kind]
		}
		if n > 0 {
			factors[kind] = float64(x.anchorCount) / float64(n)
		}
	}
	for _, c := range comparisons {
		c.needsCounts = false // From now on, launchShard starts the program of the loss, and not the counting one.
		c.setFactors(factors)
		// The vector with the old factors is dropped, so that the next program uploads the new one. termKey gives its key for this term.
		x.free(c.uploads[c.termKey("numbers")].at)
		delete(c.uploads, c.termKey("numbers"))
	}
	return err
}

// addShardCounts runs the counting program of a shard, and adds its numbers of non-zero summands to dst. x.needsCounts must be set.
func (x *comparison) addShardCounts(dst *[summandKinds]int64, shard int) error {
	results, err := x.launchShard(shard)
	if err != nil || results == nil {
		return err
	}
	defer x.free(results...)
	counts := make([]int32, summandKinds)
	if err := download(x.client, counts, results[0]); err != nil {
		return err
	}
	for i, n := range counts {
		dst[i] += int64(n)
	}
	return nil
}

// hostGradientSums returns the host's vector for each of comparison.sums: for the gradients with respect to the embeddings, to the proxies
// if there are any, and to the mixed rows if there are any.
func (x *comparison) hostGradientSums() [][]int64 {
	vectors := [][]int64{x.Rows}
	if x.hasProxies() {
		vectors = append(vectors, x.blocks.ExactOf(x.blocks.Proxies))
	}
	if x.Mix.Rows != nil {
		vectors = append(vectors, x.Mixed)
	}
	return vectors
}

// evaluateDeviceShards evaluates this device's shards: the worker's shards first, first+devices, and so on. It starts all programs
// before it waits for the values. It sets values[i] for these shards i, which count from the worker's first shard.
func (x *comparison) evaluateDeviceShards(values []engine.Value, first, devices int) error {
	// onDevice has, for each shard and each term of the loss, the buffer with its value, or nil if the term has none.
	onDevice := make([][]handle, len(values))
	defer func() { x.free(slices.Concat(onDevice...)...) }()
	for i := first; i < len(values); i += devices {
		var err error
		onDevice[i], err = x.addAllTerms(x.First + i) // This calls addShardLoss for each term.
		if err != nil {
			return errprefix.XLA.Errorf("loss of shard %d: %w", x.First+i, err)
		}
	}
	for i := first; i < len(values); i += devices {
		var value shardValue // the clean and the mixed loss of each term
		for term, buffer := range onDevice[i] {
			if buffer == nil {
				continue
			}
			if err := download(x.client, value[term][:], buffer); err != nil {
				return err
			}
			x.reportProgress()
		}
		values[i] = value.value() // the same numbers as an engine.Value
	}
	return nil
}

// reportProgress polls the context, which tells the watchdog that the step is progressing. It ignores the answer, since programs that have been
// started are waited for even if the context has ended.
func (x *comparison) reportProgress() {
	if x.Context != nil {
		_ = x.Context.Err()
	}
}

// addShardLoss adds the gradients of a shard's loss to the sums and returns its value, or nil if it has no anchors.
// The value is a buffer on the device, which the caller frees.
func (x *comparison) addShardLoss(shard int) (value handle, err error) {
	results, err := x.launchShard(shard)
	if err != nil || results == nil {
		return nil, err
	}
	// The program's first result is the value, and a gradient for each sum follows. accumulate converts that to integers and adds it.
	for i, sum := range x.sums {
		sum.shardFloats = results[i+1]
		err = errors.Join(err, x.accumulate(sum, x.roundsSum(i)))
	}
	return results[0], err
}

// launchShard starts the program of a shard, if it has anchors. Otherwise it returns nil. The results belong to the caller.
// While x.needsCounts is set, the program only counts the non-zero summands.
func (x *comparison) launchShard(shard int) ([]handle, error) {
	// The anchors are cut into equal parts, usually one for each shard. With loss.shards, several shards share a part, and only the first
	// of them evaluates it.
	part, parts, evaluates := x.training.LossShard(shard)
	lo, hi := x.anchorCount*part/parts, x.anchorCount*(part+1)/parts
	// An enlarged batch has mixes within a class among its rows. Its parts are still ranges of the original rows, each with its mixes.
	// enlargedStarts has the start of each original row, and then the end.
	if rows := len(x.enlargedStarts) - 1; rows > 0 {
		lo, hi = x.enlargedStarts[rows*part/parts], x.enlargedStarts[rows*(part+1)/parts]
	}
	if lo == hi || !evaluates {
		return nil, nil
	}
	x.reportProgress()
	s := &shardLoss{invocation: newInvocation(x.client), comparison: x, firstAnchor: lo, anchorCount: hi - lo, shard: shard}
	// runScript calls s.write to write the program only the first time. The nil says that this program adds nothing to the loss.
	return s.runScript(nil, s.write)
}

// release frees what the comparison has on its device.
func (x *comparison) release() {
	for _, v := range x.uploads {
		x.free(v.at)
	}
	for _, s := range x.sums {
		x.replica.releaseSum(s)
	}
}

// margins returns the margin of each class that takes part in the step.
func (x *comparison) margins() []float32 {
	// Batch.Classes counts the proxies, of which each class has Centers.
	all := make([]float32, x.Batch.Classes()/x.loss.Centers)
	for i := range all {
		class := int32(i)
		if x.Batch.Sampled != nil { // The step uses a sample of the classes (Partial FC).
			class = x.Batch.Sampled[i]
		}
		all[i] = float32(x.loss.Margin(class))
	}
	return all
}
