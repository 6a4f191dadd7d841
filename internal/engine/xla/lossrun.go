package xla

import (
	"errors"
	"slices"
	"sync"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/host"
	"github.com/metrixml/metrix/internal/engine/mixpool"
	"github.com/metrixml/metrix/internal/message/errprefix"
	"github.com/metrixml/metrix/internal/numeric/classorder"
	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/metrix"
)

// loss is one term of the training loss, for which there is a program.
type loss struct {
	metrix.Form
	form
	host *metrix.Loss // the host's loss, which checks rows and computes the factors from the labels

	weight float64
	term   int // 0 for the first term of the sum

	sum     *engine.LossSum // only the first term has sum and further
	further []*loss
}

// newLoss returns the first term of the training loss, or nil if the host must compute the loss.
func newLoss(t *engine.Training) *loss {
	if t == nil {
		return nil
	}
	sum := engine.AsSum(t.Loss)
	if sum == nil {
		return nil
	}
	first := newTerm(sum.First, sum.Weight, 0)
	first.sum = sum
	for i, term := range sum.Terms {
		first.further = append(first.further, newTerm(term.Supervised, term.Weight, i+1))
	}
	if first.formula == nil || slices.ContainsFunc(first.further, func(l *loss) bool { return l.formula == nil }) {
		return nil
	}
	return first
}

func newTerm(l engine.Supervised, weight float64, term int) *loss {
	return &loss{Form: l.Form(), form: formOf(l.Form()), host: l.Loss, weight: weight, term: term}
}

// Compare implements engine.Replica. The devices evaluate the loss if it has a program and fits them, and otherwise the host does.
func (r *replica) Compare(c engine.Comparison) ([]engine.Value, error) {
	b := r.blocks
	c.Batch.Proxies = b.Proxies.Of(b.Weights)
	if r.loss != nil {
		if err := r.take(); err != nil {
			return nil, err
		}
		if x := newComparison(r, c); x.fits() {
			own := c.Batch // other workers check their own rows
			at := func(shard int) int { return own.Size() * shard / r.training.Shards * own.Dim }
			own.Embeddings = own.Embeddings[at(c.First):at(c.First+c.Count)]
			if r.ahead { // the host's proxies are outdated
				own.Proxies, own.Sampled = nil, nil
			}
			if err := r.loss.host.Check(own, metrix.Mix{}); err != nil {
				return nil, err
			}
			return x.evaluate()
		}
	}
	r.usedHost = true
	// ahead says that the device has newer weights than the host, which needs the present proxies for the loss.
	if r.ahead && b.Proxies.Len() > 0 {
		if err := r.bringProxies(r.proxyBlocks()[0]); err != nil {
			return nil, errprefix.XLA.Errorf("reading the proxies: %w", err)
		}
	}
	r.clearStaleProxies()
	r.proxiesOnHost = true
	return host.Compare(b, r.training, c, nil)
}

// fits reports whether there is a program for each term of the comparison, and room for its similarities.
func (x *comparison) fits() bool {
	_, shards, _ := x.training.LossShard(0)
	terms := mixpool.Terms{Anchors: x.anchors, Firsts: x.firsts, Candidates: x.candidates(), Memory: x.memory, Operator: len(x.mixes) * len(x.Rows) / x.Batch.Dim}
	mixable := !x.loss.lists && !x.loss.unmixed
	further := !slices.ContainsFunc(x.further, func(term *comparison) bool { return !term.fits() })
	return terms.Fit(shards) && (mixable || x.Mix.Weight == 0) && further
}

// comparison is the batch of a step, as one term of the loss sees it. Programs depend only on its sizes. All that changes from step
// to step is an argument.
type comparison struct {
	*replica
	engine.Comparison
	loss            *loss         // one term of the replica's loss
	further         []*comparison // comparisons of the further terms that count in this step; see lossterms.go
	anchors, shards int
	memory          int               // rows of the cross-batch memory, with padding
	members         map[int32][]int32 // the rows of each class, if rows are candidates
	// classRows, if not 0, says that the classes are numbered in order and that each has this many rows, so labels need no upload.
	classRows int
	// order, if not nil, is the order in which programs take the rows. Batch.Labels and Mix.Draws are already in that order.
	order    classorder.Order
	blockOf  []int32         // each row's block among Mix.Blocks; nil if the blocks are ranges of rows
	grouped  groupShape      // the groups of negatives; see lossgroups.go
	slotOf   []int32         // the slot of each row, if the negatives are grouped
	firsts   int             // number of first rows of an anchor's mixed pairs, or of its listed positives
	numbers  []float32       // see share.numbers
	counting bool            // the terms above zero must be counted first, because the factors depend on them
	mixes    metrix.Operator // makes the enlarged batch, if it includes mixes within a class
	starts   []int           // for each original row, the index of its first row in the enlarged batch

	sent map[string]vector
	sums []*sum // sums of gradients on this device
}

// vector is a vector on the device.
type vector struct {
	at handle
	n  int
}

// compareTerm returns the comparison of one term of the loss, without its factors.
func compareTerm(r *replica, l *loss, c engine.Comparison) *comparison {
	x := &comparison{replica: r, Comparison: c, loss: l, anchors: metrix.NumAnchors(l.Form, c.Batch), shards: r.training.Shards}
	if c.Mix.Weight > 0 && l.Virtual {
		x.enlarge()
	}
	c = x.Comparison
	x.counting = l.Reduction == metrix.MeanOverNonZero
	x.memory = mixpool.PaddedMemory(len(c.Batch.MemoryLabels))
	if c.Mix.Weight > 0 && c.Mix.Rows == nil || x.loss.lists {
		x.group()
	}
	x.findBlocks()
	x.groupNegatives()
	return x
}

// enlarge adds the mixes within each class to the batch, as further rows. The device computes them.
func (x *comparison) enlarge() {
	x.mixes, x.starts = x.Mix.Enlarged(x.Batch)
	labels := make([]int32, len(x.mixes))
	for i, p := range x.mixes {
		labels[i] = x.Batch.Labels[p.I]
	}
	x.Batch.Labels, x.Mix, x.anchors = labels, metrix.Mix{}, len(labels)
}

func (x *comparison) setFactors(factors [4]float64) {
	x.numbers = []float32{float32(x.Mix.Lambda), float32(x.Mix.Weight)}
	for _, f := range factors {
		x.numbers = append(x.numbers, float32(f))
	}
	x.numbers = appendDraws(x.numbers, x.Mix.Draws)
}

// own reports whether anchors are candidates themselves.
func (x *comparison) own() bool { return !x.loss.UsesProxies() }

// withAnchor reports whether every anchor is itself mixed with negatives, and not its positives.
func (x *comparison) withAnchor() bool {
	return x.own() && x.Mix.Draws == nil && x.Mix.Pairs == metrix.AnchorNegative
}

func (x *comparison) candidates() int {
	if x.loss.Candidates == metrix.Proxy {
		return x.Batch.Classes()
	}
	return x.Batch.Size()
}

// group lists the rows of each class in members, and sets firsts, which follows from the size of the largest class.
func (x *comparison) group() {
	x.members = map[int32][]int32{}
	add := func(labels []int32, from int) {
		for i, class := range labels {
			x.members[class] = append(x.members[class], int32(from+i))
			x.firsts = max(x.firsts, len(x.members[class]))
		}
	}
	add(x.Batch.Labels, 0)
	if x.loss.lists && x.memory > 0 {
		add(x.Batch.MemoryLabels, x.candidates())
		x.firsts = mixpool.PaddedFirsts(x.firsts)
	}
	// An anchor's first rows are its listed positives; or itself or its proxy alone; or the rows of its class other than itself.
	switch {
	case x.loss.lists:
	case x.withAnchor(), x.loss.Candidates == metrix.Proxy:
		x.firsts = 1
	case x.pairTypesDiffer():
		x.firsts = max(1, x.firsts-1)
	case x.own():
		x.firsts--
	}
}

// pairs lists the first rows of the mixed pairs of the anchors [lo, hi). Each anchor has x.firsts entries, padded with -1.
func (x *comparison) pairs(lo, hi int) []int32 {
	table := make([]int32, 0, (hi-lo)*x.firsts)
	for a := lo; a < hi; a++ {
		class := int32(a)
		if x.loss.Anchors == metrix.Example {
			class = x.Batch.Labels[a]
		}
		switch {
		case x.mixesItself(a):
			table = append(table, int32(a))
		case x.loss.Candidates == metrix.Proxy:
			table = append(table, class)
		default:
			for _, p := range x.members[class] {
				if !x.own() || int(p) != a || x.loss.self {
					table = append(table, p)
				}
			}
		}
		for len(table) < (a-lo+1)*x.firsts {
			table = append(table, -1)
		}
	}
	return table
}

// lambdas draws a lambda for each pair of a row in firsts and a column.
func (x *comparison) lambdas(firsts []int32, columns int) []float32 {
	at := map[int32]int{} // the index at which each row first occurs in firsts
	var rows []int
	for i, p := range firsts {
		if _, ok := at[p]; !ok && p >= 0 {
			at[p] = i
			rows = append(rows, i)
		}
	}
	out := make([]float32, len(firsts)*columns)
	row := func(i int) []float32 { return out[i*columns:][:columns] }
	parallel.For(x.threads, len(rows), func(_, i int) { x.Mix.PerPair(row(rows[i]), int(firsts[rows[i]])) })
	for i, p := range firsts {
		if p >= 0 && at[p] != i {
			copy(row(i), row(at[p]))
		}
	}
	return out
}

// evaluate has each device evaluate the loss of its own shards. The devices sum the gradients.
func (x *comparison) evaluate() ([]engine.Value, error) {
	keepLocked(x.replica.gradients, "rows", x.Batch.Embeddings)
	keepLocked(x.replica.gradients, "gradients", x.Rows)
	own := x.deal()
	defer func() {
		for _, c := range own {
			c.release()
		}
	}()
	if err := x.give(own); err != nil {
		return nil, err
	}
	if x.counting {
		if err := x.count(own); err != nil {
			return nil, err
		}
	}
	if err := countFurther(own); err != nil {
		return nil, err
	}
	values := make([]engine.Value, x.Count)
	err := each(own, func(d int, c *comparison) error { return c.evaluateOwn(values, d, len(own)) })
	for i, to := range x.gradients() {
		all := make([]*sum, len(own))
		for d, c := range own {
			all[d] = c.sums[i]
		}
		if err == nil && x.joined {
			err = x.add(all, false)
		}
		switch {
		case err != nil || all[0].whole == nil:
		// Sum 1 is that of the proxies, which stays on the devices. The other sums are downloaded.
		case i == 1 && !x.own():
			for d, c := range own {
				err = errors.Join(err, c.adoptProxies(all[d]))
			}
		default:
			err = x.carry(to, all)
		}
	}
	for _, s := range own[0].sums {
		err = errors.Join(err, s.arrive(), x.check(s))
	}
	return values, err
}

// deal gives each device its copy of the comparison.
func (x *comparison) deal() (own []*comparison) {
	devices := x.all
	if !x.joined {
		devices = []*replica{x.replica}
	}
	for _, one := range devices {
		c := *x
		c.replica, c.sent = one, map[string]vector{}
		for _, to := range x.gradients() {
			c.sums = append(c.sums, &sum{part: engine.Part{Hi: len(to)}})
		}
		c.dealFurther()
		own = append(own, &c)
	}
	return own
}

// give uploads the embeddings if the devices are joined. Each device gets its share from the host, and gathers the other shares.
func (x *comparison) give(own []*comparison) error {
	large := map[string][]float32{"rows": x.Batch.Embeddings}
	if x.Mix.Rows != nil {
		large["mixed"] = x.Mix.Rows.Embeddings
	}
	for name, rows := range large {
		if !x.joined || len(rows) < len(own) {
			continue
		}
		all, err := x.send(rows)
		if err != nil {
			return err
		}
		for d, c := range own {
			c.sent[name] = vector{all[d][0], len(rows)}
		}
	}
	return nil
}

// each calls do concurrently for all devices, once each has the present weights.
func each(own []*comparison, do func(device int, c *comparison) error) error {
	errs := make([]error, len(own))
	one := func(d int) {
		errs[d] = own[d].take()
		if errs[d] == nil {
			errs[d] = do(d, own[d])
		}
	}
	var calls sync.WaitGroup
	for d := 1; d < len(own); d++ {
		calls.Go(func() { one(d) })
	}
	one(0)
	calls.Wait()
	return errors.Join(errs...)
}

// count counts the terms above zero of all anchors, including other workers' anchors. It then sets the factors that make the loss a mean
// over these terms.
func (x *comparison) count(own []*comparison) error {
	counts := make([][4]int64, len(own))
	err := each(own, func(d int, c *comparison) error {
		for shard := d; shard < x.shards; shard += len(own) {
			results, err := c.start(shard)
			if err != nil {
				return err
			}
			if results == nil {
				continue
			}
			n := make([]int32, len(counts[d]))
			err = download(c.client, n, results[0])
			x.free(results...)
			if err != nil {
				return err
			}
			for i, v := range n {
				counts[d][i] += int64(v)
			}
		}
		return nil
	})
	var factors [4]float64
	for i := range factors {
		var n int64
		for _, c := range counts {
			n += c[i]
		}
		if n > 0 {
			factors[i] = float64(x.anchors) / float64(n)
		}
	}
	for _, c := range own {
		c.counting = false
		c.setFactors(factors)
		// The vector with the old factors is dropped, so that the next program uploads the new one.
		x.free(c.sent[c.ofTerm("numbers")].at)
		delete(c.sent, c.ofTerm("numbers"))
	}
	return err
}

// gradients returns the host's vectors to which the sums of gradients are downloaded.
func (x *comparison) gradients() [][]int64 {
	to := [][]int64{x.Rows}
	if !x.own() {
		to = append(to, x.blocks.ExactOf(x.blocks.Proxies))
	}
	if x.Mix.Rows != nil {
		to = append(to, x.Mixed)
	}
	return to
}

// evaluateOwn evaluates this device's shards: the worker's shards first, first+devices, and so on. It starts all programs
// before it waits for the values.
func (x *comparison) evaluateOwn(values []engine.Value, first, devices int) error {
	parts := make([][]handle, len(values))
	defer func() { x.free(slices.Concat(parts...)...) }()
	for i := first; i < len(values); i += devices {
		var err error
		if parts[i], err = x.shareAll(x.First + i); err != nil {
			return errprefix.XLA.Errorf("loss of shard %d: %w", x.First+i, err)
		}
	}
	for i := first; i < len(values); i += devices {
		var value shardValue
		for term, part := range parts[i] {
			if part == nil {
				continue
			}
			if err := download(x.client, value[term][:], part); err != nil {
				return err
			}
			x.progress()
		}
		values[i] = value.joined()
	}
	return nil
}

// progress polls the context, which tells the watchdog that the step is progressing. It ignores the answer, since programs that have been
// started are waited for even if the context has ended.
func (x *comparison) progress() {
	if x.Context != nil {
		_ = x.Context.Err()
	}
}

// share adds the gradients of a shard's loss to the sums and returns its value, or nil if it has no anchors.
func (x *comparison) share(shard int) (value handle, err error) {
	results, err := x.start(shard)
	if err != nil || results == nil {
		return nil, err
	}
	for i, to := range x.sums {
		to.shard = results[i+1]
		err = errors.Join(err, x.accumulate(to, x.training.Short && i == 1 && !x.own())) // the gradients of proxies are rounded as those of other weights are
	}
	return results[0], err
}

// start starts the program of a shard, if it has anchors.
func (x *comparison) start(shard int) ([]handle, error) {
	part, parts, evaluates := x.training.LossShard(shard)
	lo, hi := x.anchors*part/parts, x.anchors*(part+1)/parts
	// In an enlarged batch, the shards are still ranges of the original rows, each with its mixes.
	if rows := len(x.starts) - 1; rows > 0 {
		lo, hi = x.starts[rows*part/parts], x.starts[rows*(part+1)/parts]
	}
	if lo == hi || !evaluates {
		return nil, nil
	}
	x.progress()
	s := &share{invocation: newInvocation(x.client), of: x, lo: lo, n: hi - lo, shard: shard}
	return s.perform(nil, s.write)
}

// release frees what the comparison has on its device.
func (x *comparison) release() {
	for _, v := range x.sent {
		x.free(v.at)
	}
	for _, s := range x.sums {
		x.replica.release(s)
	}
}

// margins returns the margin of each class that takes part in the step.
func (x *comparison) margins() []float32 {
	all := make([]float32, x.Batch.Classes()/x.loss.Centers)
	for i := range all {
		class := int32(i)
		if x.Batch.Sampled != nil {
			class = x.Batch.Sampled[i]
		}
		all[i] = float32(x.loss.Margin(class))
	}
	return all
}
