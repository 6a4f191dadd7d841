package enginetest

import (
	"errors"
	"fmt"
	"math"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/xla"
	"github.com/metrixml/metrix/internal/numeric/exact"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/optim"
)

// tolerance says how far an engine may be from the reference. Distances are relative: the Euclidean
// norm of the difference, divided by the norm of the reference.
type tolerance struct {
	Output   float64 // distance of embeddings, feature maps and statistics
	Gradient float64 // distance of each parameter's gradient
	// Deciding, if not 0, is Gradient for the networks of transformers' tests that have a backbone of ReLUs and maxima, whose
	// decisions a coarse precision turns.
	Deciding float64
	// ResNet, if not nil, is the tolerance of the ResNet with inner blocks among them, which rounds as much as a plain one.
	ResNet *tolerance
	// Compiles is set for engines that compile programs for every number of rows, which takes most of the time of a
	// test: they go through fewer networks, sizes and losses.
	Compiles bool
}

// networks returns the networks to test. The last one has the layers for which engines cache data derived from the weights.
func (x tolerance) networks(t testing.TB) []*model.Network {
	if x.Compiles {
		return []*model.Network{smooth(t), windows(t), pieces(t)}
	}
	return networks(t)
}

// rows is the greatest number of rows of a test; 3 is the least.
func (x tolerance) rows() int {
	if x.Compiles {
		return 4
	}
	return 9
}

// single is the tolerance of single precision.
func single() tolerance { return tolerance{Output: 2e-5, Gradient: 5e-4} }

// conform holds an engine to the contract of package engine. With -short, it checks what starts goroutines, and one network against
// the reference, which would take minutes under the race detector.
func conform(t *testing.T, e engine.Engine, tol tolerance) {
	if testing.Short() {
		if !testenv.UnderRace {
			t.Run("reference", func(t *testing.T) { testReference(t, e, pieces(t), tol) })
		}
		conformExactly(t, e)
		return
	}
	networks := tol.networks(t)
	for _, m := range networks {
		t.Run(fmt.Sprintf("reference/%s-%d", m.Name, m.Input.W), func(t *testing.T) { testReference(t, e, m, tol) })
	}
	t.Run("frozen", func(t *testing.T) { testFrozen(t, e, networks, tol) })
	last := networks[len(networks)-1]
	first := slices.Clip(networks[:min(4, len(networks)-1)])
	t.Run("bits", func(t *testing.T) { testBits(t, e, append(first, last), tol.rows()) })
	keepContract(t, e, tol)
}

// keepContract checks what the reference keeps, too.
func keepContract(t *testing.T, e engine.Engine, tol tolerance) {
	conformExactly(t, e)
	m, networks := pieces(t), tol.networks(t)
	t.Run("loss", func(t *testing.T) { testLosses(t, e, m, !tol.Compiles) })
	t.Run("equal and nearly opposite rows", func(t *testing.T) { testCloseRows(t, e, m) })
	t.Run("grouped negatives", func(t *testing.T) { testGroups(t, e, m) })
	t.Run("a sum of losses", func(t *testing.T) { testSums(t, e, m) })
	t.Run("version", func(t *testing.T) { testVersion(t, e, networks[len(networks)-1]) })
	t.Run("rows", func(t *testing.T) { testRows(t, e, networks) })
	t.Run("misuse", func(t *testing.T) { testMisuse(t, e, m) })
	t.Run("growth", func(t *testing.T) { testGrowth(t, e, m, tol.rows()) })
}

// conformWithNonSquareImages holds an engine to the reference in single precision with images that are tall, and with wide ones.
func conformWithNonSquareImages(t *testing.T, e engine.Engine, tol tolerance) {
	if testing.Short() {
		return
	}
	for _, s := range []model.Spec{
		{Arch: "conv4", Side: 34, ImageWidth: 17, Dim: 6, Width: 8, Norm: "batch"},
		{Arch: "dinov3_s16", Side: 32, ImageWidth: 48, Dim: 6, Width: 48, Registers: 2},
		{Arch: "resnet18", Side: 96, ImageWidth: 40, Dim: 5, Width: 8, Norm: "group"},
		{Arch: "convnext_tiny", Side: 32, ImageWidth: 68, Dim: 6, Width: 8},
	} {
		if tol.Compiles && s.Arch == "resnet18" {
			return
		}
		m, err := model.Build(s)
		require.NoError(t, err)
		if m.Tokens {
			m, err = model.Assemble(s.Arch, m.Input, slices.Concat(m.Backbone[:4], m.Backbone[len(m.Backbone)-1:]), m.Head)
			require.NoError(t, err)
		}
		t.Run("non-square/"+m.Name, func(t *testing.T) {
			testReference(t, e, m, tol)
			testRows(t, e, []*model.Network{m})
		})
	}
}

// conformWithTokens holds an engine that computes vision transformers to the contract with them.
func conformWithTokens(t *testing.T, e engine.Engine, tol tolerance) {
	if testing.Short() {
		return
	}
	networks := transformers(t)
	for _, m := range networks {
		own := tol
		if m.Name == "conv4" {
			own.Gradient = max(tol.Gradient, tol.Deciding)
		}
		if m.Name == "resnet18" && tol.ResNet != nil {
			own = *tol.ResNet
		}
		t.Run("reference/"+m.Name, func(t *testing.T) { testReference(t, e, m, own) })
	}
	if tol.Compiles {
		networks = networks[:1]
	}
	t.Run("frozen", func(t *testing.T) { testFrozen(t, e, networks[:1], tol) })
	t.Run("bits", func(t *testing.T) { testBits(t, e, networks, tol.rows()) })
	t.Run("version", func(t *testing.T) { testVersion(t, e, networks[0]) })
	t.Run("rows", func(t *testing.T) { testRows(t, e, networks) })
}

// conformSmoothly compares a low-precision engine with the reference on a smooth network, without
// ReLU or maximum, so that all errors come from rounding alone.
func conformSmoothly(t *testing.T, e engine.Engine, most float64) {
	if testing.Short() {
		return
	}
	m := smooth(t)
	testReference(t, e, m, tolerance{Output: most, Gradient: most})
	t.Run("rows", func(t *testing.T) { testRows(t, e, []*model.Network{m, pieces(t)}) })
}

// conformExactly checks what no precision excuses: sums over shards and updates have the bits of the host.
func conformExactly(t *testing.T, e engine.Engine) {
	m := pieces(t)
	t.Run("workers", func(t *testing.T) { testWorkers(t, e, m) })
	t.Run("update", func(t *testing.T) { testUpdates(t, e, m) })
}

// computed is what an engine makes of a network: a step of two shards in each mode that has one, and embeddings in the third.
type computed struct {
	engine.Layout
	out, maps, sums [engine.Eval][]float32
	eval            []float32
}

func compute(t *testing.T, e engine.Engine, m *model.Network) *computed {
	var c computed
	for mode := range engine.Eval {
		b := open(t, e, m)
		b.mode = mode
		c.out[mode], c.maps[mode] = b.step(t, 0, 2)
		c.Layout, c.sums[mode] = b.Layout, b.Sums
	}
	b := open(t, e, m, func(c *engine.Config) { c.Training = nil })
	b.mode = engine.Eval
	tape := b.forward(t, 1, 3, engine.Forward{})
	defer tape.Release()
	c.eval = slices.Clone(tape.Embeddings())
	return &c
}

// references are what the reference computed, which takes it longer than any engine, for the engines that come later.
var references = map[string]*computed{}

// testReference compares an engine with the reference.
func testReference(t *testing.T, e engine.Engine, m *model.Network, tol tolerance) {
	network := fmt.Sprint(m.Name, m.Input, m.Features, m.Params)
	want := references[network]
	if want == nil {
		want = compute(t, newReference(), m)
		references[network] = want
	}
	got := compute(t, e, m)
	for mode, name := range []string{"train", "frozen"} {
		sums, wantSums := got.sums[mode], want.sums[mode]
		near(t, want.maps[mode], got.maps[mode], tol.Output, "%s: feature maps", name)
		near(t, want.out[mode], got.out[mode], tol.Output, "%s: embeddings", name)
		near(t, want.Statistics.Of(wantSums), want.Statistics.Of(sums), tol.Output, "%s: statistics", name)
		assert.Equal(t, wantSums[want.Forwards.Lo:], sums[want.Forwards.Lo:], "%s: forwards and the caller's sums", name)
		assert.Empty(t, wrongGradients(m, wantSums, sums, tol.Gradient), name)
	}
	near(t, want.eval, got.eval, tol.Output, "eval: embeddings")
}

// A gradient of zero is at distance 1 from the reference, and rounding can take a small tensor of a deep network that far. So two more
// limits hold at any tolerance. In bfloat16 on XLA, the test networks reach 0.35 and 0.69.
const (
	mostOfWholeGradient = 0.7  // distance over all parameters
	leastGradientNorm   = 0.25 // lowest norm of each parameter's gradient, relative to the reference's
)

// wrongGradients describes the gradients that are too far from the reference's.
func wrongGradients(m *model.Network, want, got []float32, most float64) (faults []string) {
	var allWanted, allGot []float32
	for _, p := range m.Params {
		if p.Frozen {
			continue
		}
		w, g := p.Slice(want), p.Slice(got)
		allWanted = append(allWanted, w...)
		allGot = append(allGot, g...)
		d := distance(g, w)
		if !(d <= most) || norm(g) < leastGradientNorm*norm(w) {
			faults = append(faults, fmt.Sprintf("gradient with respect to %s: distance %.3g, norm %.3g instead of %.3g", p.Name, d, norm(g), norm(w)))
		}
	}
	whole := distance(allGot, allWanted)
	if whole > mostOfWholeGradient {
		faults = append(faults, fmt.Sprintf("whole gradient: distance %.3g", whole))
	}
	return faults
}

// norm is the Euclidean length of x.
func norm(x []float32) float64 { return distance(x, make([]float32, len(x))) }

// near compares two vectors.
func near(t *testing.T, want, got []float32, most float64, what string, args ...any) {
	t.Helper()
	require.Less(t, most, 1.0, "a vector of zeros would meet this tolerance")
	require.Len(t, got, len(want))
	assert.LessOrEqual(t, distance(got, want), most, append([]any{what}, args...)...)
}

// testWorkers holds sums to package exact: two workers with a shard each get the bits of one with both.
func testWorkers(t *testing.T, e engine.Engine, m *model.Network) {
	const clip = 1.0 / 64
	clipped := func(c *engine.Config) { c.Training.ClipValue = clip }
	// own is what a worker with one shard sends.
	own := func(shard int) []int64 {
		b := open(t, e, m, clipped)
		sums := make([]int64, len(b.Sums))
		b.reduce = func(p engine.Part) error {
			return b.Reduce(p, func(s engine.Summands) error {
				half := p.Len() / 2
				return errors.Join(s.Load(sums[p.Lo:p.Lo+half], 0), s.Add(sums[p.Lo+half:p.Hi], half))
			})
		}
		b.step(t, shard, 1)
		return sums
	}
	first, sums := own(0), own(1)
	for i, v := range first {
		sums[i] += v
	}
	want := make([]float32, len(sums))
	exact.Float32(want, sums)

	both := open(t, e, m, clipped)
	optim.ClipValue(want[:both.Proxies.Hi], clip)
	require.Contains(t, want, float32(clip), "nothing is clipped")
	both.step(t, 0, 2)
	assert.Equal(t, want, both.Sums, "one worker")

	second := open(t, e, m, clipped)
	second.reduce = func(p engine.Part) error {
		return second.Reduce(p, func(s engine.Summands) error {
			half := p.Len() / 2
			return errors.Join(s.Finish(first[p.Lo:p.Lo+half], 0), s.Finish(first[p.Lo+half:p.Hi], half))
		})
	}
	second.step(t, 1, 1)
	assert.Equal(t, want, second.Sums, "two workers")
}

// conformInShort checks that Training.Short rounds the gradients of each shard to the bits of exact.AddRounded.
func conformInShort(t *testing.T, e engine.Engine) {
	m := pieces(t)
	want := make([]int64, engine.NewBlocks(m, classes*m.Dim).Proxies.Lo)
	for shard := range 2 {
		b := open(t, e, m)
		b.step(t, shard, 1)
		for _, p := range []engine.Part{b.Backbone, b.Head} {
			require.NoError(t, exact.AddRounded(want[p.Lo:p.Hi], p.Of(b.Sums), 2))
		}
	}
	b := open(t, e, m, func(c *engine.Config) { c.Training.Short = true })
	b.reduce = func(p engine.Part) error { // in parts that cut no block
		if p.Lo < b.Backbone.Hi {
			return nil
		}
		return errors.Join(b.alone(b.Backbone), b.alone(p))
	}
	b.step(t, 0, 2)
	sums := make([]float32, len(want))
	exact.Float32(sums, want)
	assert.Equal(t, sums, b.Sums[:len(sums)])
}

// testUpdates checks that weights and optimizer state are bit-identical to package optim's, also for a replica that
// may leave the sums where it computed them.
func testUpdates(t *testing.T, e engine.Engine, m *model.Network) {
	for name, edit := range map[string]func(x *engine.Training){
		"adamw": func(*engine.Training) {},
		"adam":  func(x *engine.Training) { x.Optimizer.Name = "adam" },
		"sgd":   func(x *engine.Training) { x.Optimizer.Name = "sgd" },
		"value": func(x *engine.Training) { x.ClipValue = 1e-3 },
		"norm":  func(x *engine.Training) { x.ClipNorm = 0.1 },
		"norm of what is trained": func(x *engine.Training) {
			x.ClipNorm, x.Groups = 0.1, slices.Clone(x.Groups)
			x.Groups[1].LRScale = 0
		},
		"constrained": func(x *engine.Training) {
			x.Constrain = func(w []float32) error { w[1], w[2] = w[2], w[1]; return nil }
		},
	} {
		t.Run(name, func(t *testing.T) {
			var x *engine.Training
			configure := func(c *engine.Config) { x = c.Training; edit(x) }
			b, settled := open(t, e, m, configure), open(t, e, m, configure)
			settled.reduce = func(p engine.Part) error { return settled.Reduce(p, nil) }
			weights, buffers := slices.Clone(b.Weights), slices.Clone(b.Buffers)
			o, err := optim.New(x.Optimizer, len(weights), x.Groups)
			require.NoError(t, err)
			for step := range 4 {
				const lr = 1e-2
				headOnly := step%2 == 1
				b.step(t, 0, 2)
				settled.step(t, 0, 2)
				expect(t, b, x, o, weights, buffers, lr, headOnly)
				require.NoError(t, b.Update(lr, headOnly))
				require.NoError(t, settled.Update(lr, headOnly))
			}
			for _, b := range []*bench{b, settled} {
				require.NoError(t, b.Fetch())
				assert.Equal(t, weights, b.Weights)
				assert.Equal(t, o.Block(), b.Optimizer.Block())
				near(t, buffers, b.Buffers, 1e-6, "statistics")
			}
		})
	}
}

// expect makes the update that a replica is about to make.
func expect(t *testing.T, b *bench, x *engine.Training, o *optim.Optimizer, weights, buffers []float32, lr float64, headOnly bool) {
	active := optim.Range{Hi: b.Proxies.Hi}
	if headOnly {
		active.Lo = b.Head.Lo
	}
	grads := slices.Clone(b.Sums[:active.Hi])
	var trained [][]float32
	for _, p := range optim.Trained(x.Groups, active) {
		trained = append(trained, p.Of(grads))
	}
	optim.ClipNormOf(x.ClipNorm, trained...)
	require.NoError(t, o.Step(weights, grads, lr, active))
	if x.Constrain != nil {
		require.NoError(t, x.Constrain(weights))
	}
	for _, p := range b.network.Buffers {
		if headOnly && p.Stage == model.Backbone {
			continue // what is not trained stands still
		}
		for i := p.Offset; i < p.Offset+p.Size; i++ {
			buffers[i] = 0.9*buffers[i] + 0.1*b.Statistics.Of(b.Sums)[i]/b.Sums[b.Forwards.Lo]
		}
	}
}

// testVersion checks that a replica takes over what the caller writes, in every mode and whichever it has
// seen before, again and again.
func testVersion(t *testing.T, e engine.Engine, m *model.Network) {
	b := open(t, e, m)
	for round, mode := range []engine.Mode{engine.Train, engine.Eval, engine.Frozen, engine.Eval, engine.Train, engine.Frozen} {
		b.mode = engine.Train
		b.step(t, 0, 1)
		require.NoError(t, b.Update(1e-3, false))
		require.NoError(t, b.Fetch())
		for _, block := range [][]float32{b.Weights, b.Buffers} {
			for i := range block {
				block[i] = 1.25 * block[i]
			}
		}
		b.Version++
		fresh := open(t, e, m, func(c *engine.Config) {
			copy(c.Blocks.Weights, b.Weights)
			copy(c.Blocks.Buffers, b.Buffers)
		})
		b.mode, fresh.mode = mode, mode
		for range 2 { // the second time nothing has changed
			got, want := b.forward(t, 1, 2, engine.Forward{}), fresh.forward(t, 1, 2, engine.Forward{})
			assert.Equal(t, want.Embeddings(), got.Embeddings(), "round %d", round)
			got.Release()
			want.Release()
		}
	}
}

// compilesForGPU reports whether e is the engine xla with a plugin for GPUs.
func compilesForGPU(e engine.Engine) bool {
	plugin, err := xla.Look()
	return e.Name() == "xla" && err == nil && plugin.Accelerates()
}

// testRows checks that a row does not depend on the rows beside it, nor on whether it comes as bytes.
func testRows(t *testing.T, e engine.Engine, networks []*model.Network) {
	const n = 3
	for _, m := range networks {
		b := open(t, e, m)
		for _, mode := range []engine.Mode{engine.Frozen, engine.Eval} {
			x := engine.Input{Floats: noise(1, n*m.Input.Size())}
			if m.Input.C == 3 && (m.Input.H == m.Input.W || e.Name() != "cuda") {
				bytes := engine.Input{Mirrored: []bool{false, true, false}, Mean: [3]float32{0.4, 0.5, 0.6}, Deviation: [3]float32{0.3, 0.2, 0.25}}
				for _, v := range x.Floats {
					bytes.Pixels = append(bytes.Pixels, byte(128+50*v))
				}
				bytes.Write(x.Floats, m.Input.W)
				assert.Equal(t, b.embed(t, x, n, mode), b.embed(t, bytes, n, mode), "%s: bytes", m.Name)
			}
			// A GPU has other kernels for another number of rows, which a coarse precision makes visible. Only xla's Eval mode pads the rows.
			most := 1e-5
			xlaInBF16 := compilesForGPU(e) && strings.Contains(e.Description(), "bf16")
			cudaInTF32 := e.Name() == "cuda" && strings.Contains(e.Description(), "tf32")
			if mode == engine.Frozen && xlaInBF16 || cudaInTF32 {
				most = 2e-3
			}
			all := b.embed(t, x, n, mode)
			for i := range n {
				one := b.embed(t, x.Slice(i, i+1, m.Input.Size()), 1, mode)
				assert.InDeltaSlice(t, all[i*m.Dim:][:m.Dim], one, most, "%s, %v, row %d", m.Name, mode, i)
			}
		}
	}
}

// testBatchInvariance checks that an embedding has the same bits in a batch of any size, and when the head gets its features later.
func testBatchInvariance(t *testing.T, e engine.Engine, networks []*model.Network) {
	const n = 32
	for _, m := range networks {
		b, size := open(t, e, m, func(c *engine.Config) { c.Training = nil }), m.Input.Size()
		x := engine.Input{Floats: noise(1, n*size)}
		all, err := b.Forward(x, n, engine.Forward{Mode: engine.Eval, Maps: true})
		require.NoError(t, err)
		want := b.embed(t, x, n, engine.Eval)
		for _, p := range []engine.Part{{Lo: 0, Hi: 1}, {Lo: 31, Hi: 32}, {Lo: 3, Hi: 8}, {Lo: 5, Hi: 24}} {
			assert.Equal(t, want[p.Lo*m.Dim:p.Hi*m.Dim], b.embed(t, x.Slice(p.Lo, p.Hi, size), p.Len(), engine.Eval), "%s, rows %v", m.Name, p)
			head, err := b.Forward(engine.Input{Floats: all.Maps()}.Slice(p.Lo, p.Hi, m.Features.Size()), p.Len(), engine.Forward{Mode: engine.Eval, Stages: engine.HeadOnly})
			require.NoError(t, err)
			assert.Equal(t, all.Embeddings()[p.Lo*m.Dim:p.Hi*m.Dim], head.Embeddings(), "%s, head of rows %v", m.Name, p)
			head.Release()
		}
		all.Release()
	}
}

// embed returns the embeddings of n rows.
func (b *bench) embed(t *testing.T, x engine.Input, n int, mode engine.Mode) []float32 {
	tape, err := b.Forward(x, n, engine.Forward{Mode: mode})
	require.NoError(t, err)
	defer tape.Release()
	return slices.Clone(tape.Embeddings())
}

// testBits checks that results have the same bits from step to step and for any number of threads.
func testBits(t *testing.T, e engine.Engine, networks []*model.Network, rows int) {
	for _, m := range networks {
		var want []float32
		for _, threads := range []int{1, 2, 5} {
			b := open(t, e, m, func(c *engine.Config) { c.Threads = threads })
			for _, b.rows = range []int{rows, 3, rows} {
				out, _ := b.step(t, 0, 2)
				if b.rows == 3 {
					continue // must leave nothing behind
				}
				got := append(out, b.Sums...)
				if want == nil {
					want = got
				}
				require.Equal(t, want, got, "%s, %d threads", m.Name, threads)
			}
		}
	}
}

// testMisuse checks that mistakes are errors, and that releasing twice is none.
func testMisuse(t *testing.T, e engine.Engine, m *model.Network) {
	b, other := open(t, e, m), open(t, e, m)
	x, dOut := noise(1, 2*m.Input.Size()), noise(2, 2*m.Dim)
	require.NoError(t, b.Begin(1))
	_, err := b.Forward(engine.Input{Floats: x[1:]}, 2, engine.Forward{})
	assert.Error(t, err, "too few floats")
	_, err = b.Forward(engine.Input{Floats: x[:0]}, 0, engine.Forward{})
	assert.Error(t, err, "no rows")
	refused := func(tape engine.Tape, dOut []float32, why string) {
		_, err := b.Backward(tape, dOut, engine.Backward{Stages: engine.HeadOnly})
		assert.Error(t, err, why)
	}
	refused(other.forward(t, 1, 2, engine.Forward{}), dOut, "a tape of another replica")
	b.mode = engine.Eval
	refused(b.forward(t, 1, 2, engine.Forward{}), dOut, "a tape of an Eval forward")
	b.mode = engine.Train
	tape := b.forward(t, 1, 2, engine.Forward{})
	refused(tape, dOut[1:], "a gradient of the wrong size")
	_, err = b.Backward(tape, dOut, engine.Backward{Stages: engine.HeadOnly, Whole: true})
	assert.NoError(t, err, "after a refusal")
	refused(tape, dOut, "backward twice")
	tape.Release()
	tape.Release()
	refused(tape, dOut, "a released tape")

	for i := range dOut {
		dOut[i] = float32(math.Inf(1))
	}
	_, err = b.Backward(b.forward(t, 1, 2, engine.Forward{}), dOut, engine.Backward{Stages: engine.HeadOnly, Whole: true})
	if err == nil {
		err = b.reduce(b.Rest())
	}
	if err == nil {
		err = b.Update(1, true)
	}
	assert.ErrorIs(t, err, exact.ErrRange, "gradients that are not finite")
}

// testGrowth checks that many steps with changing numbers of rows, and replicas opened and closed, leave no
// memory and no goroutine behind.
func testGrowth(t *testing.T, e engine.Engine, m *model.Network, most int) {
	b := open(t, e, m)
	steps := func(b *bench, rows ...int) {
		for _, b.rows = range rows {
			b.step(t, 0, 2)
		}
	}
	checkGrowth(t, "steps", 3, 12, func() { steps(b, 3, 4, 3) })
	checkGrowth(t, "numbers of rows", 1, 3, func() {
		for rows := 3; rows < most; rows++ {
			steps(b, rows)
		}
	})
	checkGrowth(t, "openings", 2, 8, func() {
		t.Run("open", func(t *testing.T) { steps(open(t, e, m), 3, 4) })
	})
}

// checkGrowth repeats do, first to settle, then to see what it leaves.
func checkGrowth(t *testing.T, name string, settle, repeat int, do func()) {
	measure := func() (heap uint64, goroutines int) {
		var stats runtime.MemStats
		runtime.GC()
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return stats.HeapAlloc, runtime.NumGoroutine()
	}
	for range settle {
		do()
	}
	heap, goroutines := measure()
	for range repeat {
		do()
	}
	heap2, goroutines2 := measure()
	const slack = 256 << 10
	assert.Less(t, heap2, heap+slack, "bytes on the heap after more %s", name)
	assert.LessOrEqual(t, goroutines2, goroutines+1, "goroutines after more %s", name)
}
