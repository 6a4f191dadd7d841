package step

import (
	"context"
	"errors"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/metrix"
)

// path is how a step gets from the forward pass of its images to their backward pass.
type path struct {
	stages     engine.Stages // the parts of the network that the images' forward pass runs; zero for backbone and head
	deviceMaps bool          // the forward pass leaves feature maps on the accelerators
	// loss computes the gradient with which the backward pass begins. finish is called after that pass has been launched.
	loss func(context.Context) (finish func() error, err error)
	// mix chooses the pairs and embeds their mixes. heads propagates the gradients through all passes of the head, before any
	// backward pass of the backbone. Either may be empty.
	mix, heads []stage
	// input returns the mixed images or feature maps of own shard i, and mapGradient the gradient with respect to its feature maps.
	// If mapGradient is nil, one backward pass goes through head and backbone.
	input, mapGradient func(i int) (engine.Input, error)
}

// stage is one part of a step, such as the choice of pairs. The stages of a list run in their order.
type stage func(context.Context) error

// isFused reports whether the accelerators compute head and loss without the host. Only then does the forward pass stop after the backbone.
func (p *path) isFused() bool { return p.stages == engine.BackboneOnly }

// choosePath decides whether the step is fused, whether it mixes with all negatives or with the hardest ones, and whether it mixes on the
// host or on the accelerators. The package comment has a table of the paths. s.onDevice says that own images and feature maps stay in
// device memory; choosePath clears it for the one path that needs them on the host.
func (s *step) choosePath() {
	s.path = path{loss: s.lossGradient, deviceMaps: s.onDevice}
	if !s.mixes(metrix.LevelInput) && !s.mixes(metrix.LevelFeature) { // The step mixes nothing, or only embeddings.
		if s.fusesLoss() {
			s.path = path{stages: engine.BackboneOnly, deviceMaps: true, loss: s.fuseLoss, mapGradient: s.fusedMapGradient}
		}
		return
	}
	s.mixed = &mixing{step: s, mixedRows: &s.mixedRows, k: s.mix.Hardest} // The buffers are the Trainer's.
	// Hardest is the number of negatives with which each row is mixed. 0 stands for all of them.
	withAllNegatives := s.mixes(metrix.LevelFeature) && s.mix.Hardest == 0
	p, m := &s.path, s.mixed
	switch {
	case withAllNegatives && s.fusesMixup():
		*p = path{stages: engine.BackboneOnly, deviceMaps: true, loss: m.fuseMixup, mapGradient: m.fusedMapGradient}
	// Unless it is fused, mixup with all negatives pools the feature maps on the host.
	case withAllNegatives:
		s.onDevice, p.deviceMaps = false, false
		// pairAll lists the pairs, and sets k. gatherPacked collects the partners' feature maps, and embedAll embeds the own mixes.
		p.mix = []stage{m.pairAll, m.gatherPacked, m.embedAll, m.gatherMixes}
		p.heads = []stage{m.backwardHeadsOfAll}
		p.mapGradient = m.mapGradientOfAll
	case s.onDevice: // The hardest negatives are mixed on the accelerators. shareRows copies the partners there.
		p.mix = []stage{m.pairHardest, m.shareRows, m.embedMixes, m.gatherMixes}
		p.input = m.mixOnDevice
		p.heads = []stage{m.backwardHeadsOnDevice}
		p.mapGradient = m.mapGradientOnDevice
	default: // The hardest negatives are mixed on the host. findPartners fetches or loads the partners.
		p.mix = []stage{m.pairHardest, m.findPartners, m.embedMixes, m.gatherMixes}
		p.input = m.mixOnHost
		p.heads = []stage{m.backwardHeads}
		p.mapGradient = m.mapGradient
	}
	// No gradient goes from a mix to its partners if these are images, or the feature maps of a frozen backbone.
	if !withAllNegatives && (s.headOnly || s.mixes(metrix.LevelInput)) {
		p.heads, p.mapGradient = nil, nil
	}
}

// mixing is what one step mixes before or within the network. Mixed row v is lambda x first +
// (1 - lambda) x second. Mixed rows are in the order of their first rows, k for each row of the
// batch. So the first rows of a shard's mixes are in that shard, and only second may be in another shard or on another worker.
//
// A mixing embeds its step, and so the Trainer. The fields of mixedRows hide those of the Trainer with the same names: m.rows, m.exact and
// m.grads belong to the mixes, and m.step.rows and so on to the clean rows. m.mix is the mixup that was drawn for the step, and m.cfg.Mix
// its configuration. m.place says that this worker owns the rows [lo, hi), in shards of shardRows.
type mixing struct {
	*step
	k             int                               // number of mixes for each row of the batch
	first, second []int32                           // the two rows of each mix, as indices in the global batch
	lambda        []float32                         // the weight of each mix's first row
	partners      func(shard int) (partners, error) // on the host: gives the rows that an own shard mixes; set by findPartners
	*mixedRows
	tapes    []engine.Tape // tapes of own mixed rows, by shard; already released with the gradient cache
	returned []int32       // mixed rows of other workers with an own second row, ascending
	pool     pool          // on accelerators: what is mixed, and later the gradients with respect to mixed feature maps
}

// mixedRows holds the embeddings of mixes, in buffers that each step reuses.
type mixedRows struct {
	rows  []float32 // the embeddings of all workers' mixes, one after the other
	exact []int64   // gradient with respect to rows, summed exactly
	grads []float32 // gradient with respect to own mixed rows, as floats
}

// mixes reports whether this step mixes images (metrix.LevelInput) or feature maps (metrix.LevelFeature).
func (s *step) mixes(level string) bool { return s.mix.Weight > 0 && s.mix.Level == level }

// shardMixes returns the index of the first mix of own shard i, and the number of its mixes.
func (m *mixing) shardMixes(i int) (first, n int) {
	n = m.place.shardRows * m.k
	return m.place.lo*m.k + i*n, n
}

// gatherMixes collects the embeddings of all mixes, and clears their gradient. It is a collective, which all workers must call.
func (m *mixing) gatherMixes(ctx context.Context) error {
	m.exact = resized(m.exact, len(m.rows))
	inBlocks(m.cfg.Threads, m.exact, func(block []int64) { clear(block) })
	// batchParts gives the size of each rank's part, from the number of values for each row of the batch.
	return m.place.Ring.AllGather(ctx, m.batch.Step, "mixed embeddings", m.rows, m.place.batchParts(m.k*m.dim))
}

// embedMixes writes the embeddings of own mixes to m.rows.
func (m *mixing) embedMixes(ctx context.Context) error {
	m.tapes = make([]engine.Tape, m.place.Own.Count)
	m.rows = resized(m.rows, len(m.first)*m.dim)
	forward := func(i int) (err error) {
		const repeat = false
		m.tapes[i], err = m.forward(i, repeat)
		return err
	}
	collect := func(i int) error {
		firstMix, _ := m.shardMixes(i)
		copy(m.rows[firstMix*m.dim:], m.tapes[i].Embeddings())
		if m.cache { // The gradient cache repeats the forward pass instead of keeping its tape.
			m.tapes[i].Release()
		}
		return nil
	}
	// forward runs for one shard on each device at the same time. collect then runs for each of these shards in order.
	return m.eachShardThen(ctx, forward, collect)
}

// pairHardest mines the hardest negatives. Each worker mines those of its own rows, and all gather the result.
// It sets m.first, m.second and m.lambda.
func (m *mixing) pairHardest(ctx context.Context) error {
	choice := metrix.PairChoice{Hardest: m.k, Threads: m.cfg.Threads}
	if m.cfg.Mix.WithinShards { // A row's negatives are chosen only from its own shard.
		choice.Blocks = m.cfg.Shards
	}
	// own has k indices of negatives for each own row. AllGather takes floats, so they are converted for the all-gather and back.
	own, err := metrix.ChooseNegatives(m.lossBatch(), choice, m.place.lo, m.place.hi)
	if err != nil {
		return err
	}
	all := make([]float32, len(m.batch.Labels)*m.k) // indices of rows are exact as floats below 2^24
	for i, j := range own {
		all[m.place.lo*m.k+i] = float32(j)
	}
	if err := m.place.Ring.AllGather(ctx, m.batch.Step, "pairs", all, m.place.batchParts(m.k)); err != nil {
		return err
	}
	chosen := make([]int32, len(all))
	for i, j := range all {
		chosen[i] = int32(j)
	}
	m.first, m.second = metrix.PairsOf(chosen, m.k)
	m.lambda = m.mix.Lambdas(len(m.batch.Labels), m.first, m.second)
	return nil
}

// forward mixes and embeds the mixed rows of own shard i. repeat says that the gradient cache repeats an earlier pass.
func (m *mixing) forward(i int, repeat bool) (engine.Tape, error) {
	x, err := m.path.input(i)
	if err != nil {
		return nil, err
	}
	defer release([]engine.DeviceRows{x.Device}) // x.Device is nil if the mixes are on the host.
	firstMix, n := m.shardMixes(i)
	// Still says that the backbone is frozen, and StillLive that its batch norms nevertheless stay in Mode.
	opt := engine.Forward{Shard: i, Mode: m.mode, Repeat: repeat, Still: m.headOnly, StillLive: m.blocks.StillLive}
	// For the factors of stochastic depth, the mixes are numbered after the rows of the batch.
	opt.Keep = m.keepFactors(m.cfg.Rows+firstMix, n)
	if m.mixes(metrix.LevelFeature) { // Mixed feature maps have passed the backbone already.
		opt.Stages = engine.HeadOnly
	}
	return m.replica.Forward(x, n, opt)
}

// mixOnHost makes the mixed images or feature maps of own shard i, k for each of its rows.
func (m *mixing) mixOnHost(i int) (engine.Input, error) {
	sources, err := m.partners(i)
	if err != nil {
		return engine.Input{}, err
	}
	firstMix, n := m.shardMixes(i)
	width := m.width()
	out := make([]float32, n*width)
	// Each mix is made from a copy of its two rows, so the operator needs no indices of the batch.
	pair, operator := make([]float32, 2*width), metrix.Operator{{I: 0, J: 1}}
	for at := range n {
		v := firstMix + at
		// row copies the image or the feature map of a row of the batch.
		if err := errors.Join(sources.readRow(pair[:width], m.first[v]), sources.readRow(pair[width:], m.second[v])); err != nil {
			return engine.Input{}, err
		}
		m.round(pair)
		operator[0].Lambda = m.lambda[v]
		operator.Apply(out[at*width:][:width], pair, width)
	}
	return engine.Input{Floats: out}, nil
}

// round rounds local feature maps to the precision in which other workers' maps are sent, so that the result does not
// depend on which maps are local.
func (m *mixing) round(x []float32) {
	if m.mixes(metrix.LevelFeature) && m.cfg.Mix.Wire == allreduce.BFloat16 {
		allreduce.RoundBFloat16(x)
	}
}

// width is the number of floats of what is mixed, an image or a feature map.
func (s *step) width() int {
	if s.mixes(metrix.LevelFeature) {
		return s.cfg.Network.Features.Size()
	}
	return s.cfg.Network.Input.Size()
}
