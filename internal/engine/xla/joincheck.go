package xla

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/gpulink"
	"github.com/metrixml/metrix/internal/engine/multidevice"
	"github.com/metrixml/metrix/internal/message/event"
)

// With an IOMMU or PCIe's ACS between two GPUs, their sums and copies can be wrong without an error, or hang (joinwatch.go). So the devices
// of a worker are checked before they first sum. The sums send and receive about 133 MiB on each device, and the copies at most 102 MiB.
//
// The check belongs to the type gradients (sums.go), which makes those sums. Its functions call enter to name the phase that begins, such
// as a compilation or a sum. The watchdog, patience.watch, times each phase, and reports the one that hangs.

// verdict is the result of checking the devices of a worker.
type verdict struct {
	once sync.Once
	err  error // why the devices must not sum among themselves
}

// checkJoint returns why the worker's devices must not sum among themselves, or nil. Only the first call for an engine checks them.
func (g *gradients) checkJoint() error {
	v := &g.sharedState.verdict
	v.once.Do(func() {
		// If watch gives up, the check is still hanging in the plugin. abandoned then keeps Close from calling the plugin.
		v.err = g.patience.watch(g.checkSumsAndCopies)
		g.abandoned.Store(errors.Is(v.err, multidevice.ErrHung))
	})
	return v.err
}

// checkSumsAndCopies checks the sums and the copies among the devices, and calls enter before each wait. The copies are checked even if
// the sums have failed, since mixup needs them.
func (g *gradients) checkSumsAndCopies(enter func(checkPhase)) error {
	sumsErr := g.checkSums(enter)
	if errors.Is(sumsErr, multidevice.ErrUnusable) { // A device does not even work alone.
		return sumsErr
	}
	// If only NCCL has failed, the GPUs still work one by one, so the failure must not stay recorded against them.
	if sumsErr != nil {
		g.forgiveNCCL(sumsErr)
	}
	enter(peerCopies)
	var devices []*client
	for _, peer := range g.allDevices {
		devices = append(devices, peer.client)
	}
	err := errors.Join(sumsErr, g.checkPeers(devices))
	// An error with a code is shown to the user, and so gets the advice on transfers between GPUs.
	if err != nil && event.OfError(err).Code != "" {
		return fmt.Errorf("%w. %s", err, peerAdvice())
	}
	return err
}

// checkSums starts NCCL, and sums a test pattern (sumcheck.go) at each trial length.
func (g *gradients) checkSums(enter func(checkPhase)) error {
	if err := g.startCollectives(enter); err != nil {
		return err
	}
	enter(compilation)
	// Each device adds the pattern times its own factor, so the result must be the pattern times the total of the factors.
	// checkSum returns the number of right elements.
	factors := gpulink.Factors(len(g.allDevices))
	for _, n := range slices.Concat([]int{gpulink.ShortSum}, gpulink.LongSums()) {
		p := trialSumProgram(n, len(g.allDevices))
		if _, err := g.jointClient().compile(p); err != nil {
			return err
		}
		sum := func(vectors []handle) error {
			enter(firstSum)
			defer enter(compilation) // Only the sum itself is timed as a sum.
			return g.sumInPlace(p, vectors)
		}
		right, err := checkSum(g.allDevices, factors, totalOf(factors), n, sum)
		if err != nil {
			return err
		}
		if right != n {
			kib := 8 * n / 1024 // The elements are 64-bit integers.
			return event.WrongSum.Mark(fmt.Errorf("a trial sum of %d KiB among the GPUs is wrong", kib))
		}
	}
	return nil
}

// sumInPlace runs a collective with one argument, and replaces each device's argument by its result.
func (g *gradients) sumInPlace(p program, vectors []handle) error {
	arguments := slices.Collect(slices.Chunk(vectors, 1)) // a list of one argument for each device
	results, err := g.runCollective(p, arguments)
	for d := range results {
		g.free(vectors[d])
		vectors[d] = results[d][0]
	}
	return err
}

// startCollectives makes XLA start NCCL, by launching a program that contains a sum but skips it. XLA connects all devices of a program
// before its launch returns. That can take minutes on a healthy machine, and must not count as a sum that hangs.
func (g *gradients) startCollectives(enter func(checkPhase)) error {
	arguments := make([][]handle, len(g.allDevices))
	defer func() { g.free(slices.Concat(arguments...)...) }()
	// Each device first runs a program alone, which shows that it works at all. The result, -1, makes skippedSumProgram skip its sum.
	for d, peer := range g.allDevices {
		v := newInvocation(peer.client)
		minusOne, err := v.run(v.do("negate", uploadArgument(v, []int32{1})))
		arguments[d] = minusOne
		if err == nil {
			err = peer.awaitBuffer(minusOne[0])
		}
		if err != nil {
			return fmt.Errorf("%w: %w", multidevice.ErrUnusable, err)
		}
	}
	joint, p := g.jointClient(), skippedSumProgram(len(g.allDevices))
	loaded, err := joint.compile(p)
	if err != nil {
		return err
	}
	enter(startOfNCCL)
	results, err := joint.launchGuarded(launch{program: loaded}, func() ([][]handle, error) {
		defer enter(firstSum) // Once the launch has returned, NCCL has started.
		return joint.launchCollective(loaded, p.results, arguments)
	})
	g.free(slices.Concat(results...)...)
	return err
}

// skippedSumProgram returns a program that sums only if its argument is 0. The argument never is 0, but the compiler cannot know that.
// The program is a StableHLO case, which takes its last branch for an index out of range:
//
//	case x[0] { 0: return allReduce(x); default: return x }
func skippedSumProgram(devices int) program {
	b := &builder{function: &function{}}
	x := b.input("i32", 1)
	// inner writes the first branch. Its values are numbered after those that b has yet to write.
	const valuesToWrite = 2 // the branch index and the result
	inner := &builder{function: &function{}, valueCount: b.valueCount + valuesToWrite}
	// A branch can use x directly. Marking x as inner's own value keeps inner from importing it as an argument.
	xInBranch := x
	xInBranch.definedIn = inner.function
	sum := inner.allReduce("add", xInBranch, devices)
	branches := fmt.Sprintf("({\n%s\"stablehlo.return\"(%s) : (%v) -> ()\n}, {\n\"stablehlo.return\"(%s) : (%[3]v) -> ()\n})", inner.body.String(), sum.name, x, x.name)
	return b.program(b.op("case", branches, x.dtype, x.dims, b.reshape(x)))
}

// trialSumProgram returns the program that gives every device the sum of n integers, by all collectives that steps use. One half of the
// vector is scattered and gathered, and the other half is all-reduced.
func trialSumProgram(n, devices int) program {
	b := &builder{function: &function{}}
	x := b.input("i64", n)
	half := n / 2 / devices * devices // rounded down, so that the devices get equal shares
	gathered := b.allGather(b.reduceScatter(b.part(x, engine.Part{Hi: half}), devices), devices)
	return b.program(b.concat(0, gathered, b.allReduce("add", b.part(x, engine.Part{Lo: half, Hi: n}), devices)))
}
