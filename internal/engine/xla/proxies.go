package xla

import (
	"cmp"
	"errors"
	"slices"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/host"
)

// Proxies are the vectors that a loss learns for the classes. They are the last part of the weights, blocks.Proxies. This file first adds
// their gradient to the sums of a step (the methods of gradients), and then copies the proxies themselves between the host and the device.

// adoptProxies makes the gradient of the proxies, which the loss has summed on the device, one of the sums of the step. It then goes to
// the host as the network's gradients do: only if other workers need it, and during the backward pass.
func (g *gradients) adoptProxies(x *exactSum) error {
	if len(trainedIn(g.training, g.blocks.Proxies)) == 0 {
		return nil
	}
	// If the step has a sum of the proxies already, it comes from a comparison of other shards.
	if earlier := g.sumOf(g.blocks.Proxies); earlier != nil {
		return g.mergeSums(earlier, x)
	}
	// The proxies' sum comes first, where deviceGradientsEnd looks for it. x is emptied, since its buffers now belong to the step.
	x.part = g.blocks.Proxies
	g.sums = slices.Insert(g.sums, 0, *x)
	*x = exactSum{}
	return nil
}

// mergeSums adds x, the sum of further shards, to dst. Either both are whole, or both are this device's share of a sum over all devices.
func (g *gradients) mergeSums(dst, x *exactSum) error {
	share, rest := dst.size(), 0
	if dst.isShare {
		share, rest = share/g.deviceCount, share%g.deviceCount
	}
	p := g.programFor(programKey{name: "merge", sizes: [4]int{share, rest}}, func() program { return mergeProgram(share, rest) })
	arguments := []handle{dst.integers, x.integers, dst.largestBits, x.largestBits}
	if rest > 0 {
		arguments = append(arguments, dst.remainder, x.remainder)
	}
	results, err := g.run(p, arguments...)
	if err != nil {
		return err
	}
	g.free(dst.integers, dst.largestBits, dst.remainder)
	dst.integers, dst.largestBits = results[0], results[1]
	if rest > 0 {
		dst.remainder = results[2]
	}
	return nil
}

// mergeProgram returns the program of mergeSums. Each call of input declares the next argument, in the order in which mergeSums passes
// them: two vectors of share integers, their largest magnitudes, and two remainders of rest integers, if there are any.
func mergeProgram(share, rest int) program {
	b := &builder{function: &function{}}
	earlier := b.input("i64", share)
	b.donate(earlier, 0)
	sum := b.do("add", earlier, b.input("i64", share))
	largestBits := b.do("maximum", b.input("i32"), b.input("i32"))
	results := []tensor{sum, largestBits}
	if rest > 0 {
		results = append(results, b.do("add", b.input("i64", rest), b.input("i64", rest)))
	}
	return b.program(results...)
}

// deviceGradientsEnd returns the end offset of the gradients that the device has summed in this step. They may include the proxies' gradients.
func (g *gradients) deviceGradientsEnd() int {
	if len(g.sums) > 0 && g.sums[0].part == g.blocks.Proxies {
		return g.blocks.Proxies.Hi
	}
	return g.blocks.Proxies.Lo
}

// proxyBlock is a vector on the device whose last part belongs to the proxies.
type proxyBlock struct {
	device *handle   // the replica's field that holds the vector, which SendProxies replaces
	size   int       // length of the whole vector
	onHost []float32 // the host's copy of the proxies' part
}

// proxyBlocks returns the proxyBlock of the weights, and that of each moment if the proxies are trained.
func (r *replica) proxyBlocks() []proxyBlock {
	// A replica that follows another device takes the host's values from the blocks of that leader.
	b := cmp.Or(r.leader, r.blocks)
	blocks := []proxyBlock{{&r.weights, len(b.Weights), b.Proxies.Of(b.Weights)}}
	if len(trainedIn(r.training, b.Proxies)) == 0 {
		return blocks
	}
	for i := range r.moments {
		// The host has one moment after the other, each as long as the weights. The device's moments are packed.
		hostMoment := host.Moments(b)[i*len(b.Weights):]
		blocks = append(blocks, proxyBlock{&r.moments[i], r.trainedParts.size(), b.Proxies.Of(hostMoment)})
	}
	return blocks
}

// FetchProxies implements engine.ProxyHolder. It downloads the proxies and their moments, unless the host's are as new.
func (r *replica) FetchProxies() (err error) {
	// The host's values are as new if the device has made no update, if they were fetched since the last one, or if the caller has
	// written to Blocks since the upload.
	if !r.deviceIsNewer || r.proxiesFetched || r.uploadedVersion != r.blocks.Version {
		return nil
	}
	for _, block := range r.proxyBlocks() {
		err = errors.Join(err, r.downloadProxies(block))
	}
	r.proxiesFetched = err == nil
	return err
}

// downloadProxies copies the proxies' part of a vector to the host.
func (r *replica) downloadProxies(x proxyBlock) error {
	b := &builder{function: &function{}}
	proxies := b.part(b.input("f32", x.size), engine.Part{Lo: x.size - len(x.onHost), Hi: x.size})
	part, err := r.runSingle(b.program(proxies), *x.device)
	if err != nil {
		return err
	}
	defer r.free(part)
	return download(r.client, x.onHost, part)
}

// SendProxies implements engine.ProxyHolder. It overwrites the proxies and their moments on the device with the host's.
func (r *replica) SendProxies() error {
	if r.weights == nil || r.uploadedVersion != r.blocks.Version {
		return nil // uploadWeights will upload all weights
	}
	for _, x := range r.proxyBlocks() {
		v := newInvocation(r.client)
		all := v.argument("f32", x.size, *x.device)
		v.donate(all, 0)
		results, err := v.run(v.overwrite(all, x.size-len(x.onHost), uploadArgument(v, x.onHost)))
		if err != nil {
			// The vector was donated to the failed program, so the device's state is lost.
			return r.markLost(err)
		}
		r.free(*x.device)
		*x.device = results[0]
	}
	return nil
}
