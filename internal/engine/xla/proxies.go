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
//
// An exactSum is a sum of gradients on the device. It has the buffers integers and largestBits, the largest magnitude of a summand.
// After a sum among the devices (isShare), integers is only this device's equal share, and remainder has the elements that are left over.
// trainedIn lists the ranges of a part of the weights that are not frozen. To donate an argument lets a result reuse its memory.

// adoptProxies makes the gradient of the proxies, which the loss has summed on the device, one of the sums of the step. It then goes to
// the host as the network's gradients do: only if other workers need it, and during the backward pass. If the
// proxies are frozen, or their sum is merged into an earlier one, the buffers of sum remain the caller's.
func (g *gradients) adoptProxies(sum *exactSum) error {
	if len(trainedIn(g.training, g.blocks.Proxies)) == 0 {
		return nil
	}
	// If the step has a sum of the proxies already, it comes from a comparison of other shards.
	if earlier := g.sumOf(g.blocks.Proxies); earlier != nil {
		return g.mergeSums(earlier, sum)
	}
	// The proxies' sum comes first, where deviceGradientsEnd looks for it. sum is emptied, since its buffers now belong to the step.
	sum.part = g.blocks.Proxies
	g.sums = slices.Insert(g.sums, 0, *sum)
	*sum = exactSum{}
	return nil
}

// mergeSums adds src, the sum of further shards, to dst, whose buffers it replaces. Either both are whole, or both are this device's
// share of a sum over all devices.
func (g *gradients) mergeSums(dst, src *exactSum) error {
	share, rest := dst.size(), 0 // the lengths of integers and of remainder
	if dst.isShare {
		share, rest = share/g.deviceCount, share%g.deviceCount
	}
	p := g.programFor(programKey{name: "merge", sizes: [4]int{share, rest}}, func() program { return mergeProgram(share, rest) })
	arguments := []handle{dst.integers, src.integers, dst.largestBits, src.largestBits}
	if rest > 0 {
		arguments = append(arguments, dst.remainder, src.remainder)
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
	b.donate(earlier, 0) // Result 0, the sum, overwrites it.
	sum := b.do("add", earlier, b.input("i64", share))
	// The bits of non-negative floats have the same order as the floats, so integers can be compared.
	largestBits := b.do("maximum", b.input("i32"), b.input("i32"))
	results := []tensor{sum, largestBits}
	if rest > 0 {
		results = append(results, b.do("add", b.input("i64", rest), b.input("i64", rest)))
	}
	return b.program(results...)
}

// deviceGradientsEnd returns the offset in the weights at which the gradients that the device has summed in this step end: behind the
// proxies if their sum was adopted, and otherwise before them.
func (g *gradients) deviceGradientsEnd() int {
	if len(g.sums) > 0 && g.sums[0].part == g.blocks.Proxies {
		return g.blocks.Proxies.Hi
	}
	return g.blocks.Proxies.Lo
}

// proxyBlock is a vector on the device whose last part belongs to the proxies.
type proxyBlock struct {
	deviceVector *handle   // the replica's field that holds the vector, which SendProxies replaces
	size         int       // length of the whole vector
	onHost       []float32 // the host's copy of the proxies' part
}

// proxyBlocks returns the proxyBlock of the weights, and that of each moment of the optimiser if the proxies are trained.
func (r *replica) proxyBlocks() []proxyBlock {
	// Of a worker's several devices, one leads. A replica that follows it takes the host's values from the leader's blocks.
	hostBlocks := cmp.Or(r.leader, r.blocks)
	vectors := []proxyBlock{{&r.weights, len(hostBlocks.Weights), hostBlocks.Proxies.Of(hostBlocks.Weights)}}
	if len(trainedIn(r.training, hostBlocks.Proxies)) == 0 {
		return vectors
	}
	for i := range r.moments {
		// The host has one moment after the other, each as long as the weights. The device's moments are packed: they have
		// values only for the trained weights.
		hostMoment := host.Moments(hostBlocks)[i*len(hostBlocks.Weights):]
		vectors = append(vectors, proxyBlock{&r.moments[i], r.trainedParts.size(), hostBlocks.Proxies.Of(hostMoment)})
	}
	return vectors
}

// FetchProxies implements engine.ProxyHolder. It downloads the proxies and their moments, unless the host's are as new.
func (r *replica) FetchProxies() (err error) {
	// The host's values are as new if the device has made no update, if they were fetched since the last one, or if the caller has
	// written to Blocks since the upload, which changes its Version.
	if !r.deviceIsNewer || r.proxiesFetched || r.uploadedVersion != r.blocks.Version {
		return nil
	}
	for _, block := range r.proxyBlocks() {
		err = errors.Join(err, r.downloadProxies(block))
	}
	r.proxiesFetched = err == nil
	return err
}

// downloadProxies copies the proxies' part of a vector to the host. A small program first slices that part off into a buffer of its own.
func (r *replica) downloadProxies(block proxyBlock) error {
	b := &builder{function: &function{}}
	proxies := b.part(b.input("f32", block.size), engine.Part{Lo: block.size - len(block.onHost), Hi: block.size})
	part, err := r.runSingle(b.program(proxies), *block.deviceVector)
	if err != nil {
		return err
	}
	defer r.free(part)
	return download(r.client, block.onHost, part)
}

// SendProxies implements engine.ProxyHolder. It overwrites the proxies and their moments on the device with the host's.
func (r *replica) SendProxies() error {
	if r.weights == nil || r.uploadedVersion != r.blocks.Version {
		return nil // The device has no weights yet, or outdated ones. uploadWeights will upload all of them, with the proxies.
	}
	for _, block := range r.proxyBlocks() {
		// The program writes the uploaded proxies over the end of the vector, in place. Its only result, number 0, is the new vector.
		v := newInvocation(r.client)
		whole := v.argument("f32", block.size, *block.deviceVector)
		v.donate(whole, 0)
		results, err := v.run(v.overwrite(whole, block.size-len(block.onHost), uploadArgument(v, block.onHost)))
		if err != nil {
			// The vector was donated to the failed program, so the device's state is lost.
			return r.markLost(err)
		}
		r.free(*block.deviceVector)
		*block.deviceVector = results[0]
	}
	return nil
}
