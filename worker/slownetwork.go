package worker

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/gpulink"
	"github.com/metrixml/metrix/internal/engine/mixpool"
	"github.com/metrixml/metrix/internal/machine/idletime"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/run"
)

// Workers on several machines compare their times of the last timedSteps steps: after the first steps of a generation, which
// also compile and connect, and then at intervals. That is after the steps 9, 209, 409 and so on.
const (
	timedSteps      = 5
	firstComparison = 9
	comparisonEvery = 200
)

const (
	slowWaitingShare = 1. / 3  // fraction of a step spent waiting, above which the network is slow
	fewBytes         = 1 << 20 // bytes per step below which latency dominates, and compression does not help
)

// stepTraffic is what a worker has measured of a step.
type stepTraffic struct {
	seconds float32 // duration of the whole step
	waited  float32 // seconds in which the worker only communicated
	busy    float32 // seconds of communication, including any that overlaps the backward pass
	bytes   float32 // bytes sent
	nccl    bool    // NCCL did the step's all-reduces, so busy and bytes are NCCL's; the same on all ranks
}

// trafficFloats is the number of floats of a stepTraffic, as gatherTraffic sends it.
const trafficFloats = 4

// traffic measures the steps of a generation. After each step, observe appends the ring's figures to recent. addNCCLTally and then
// discountWork correct that last entry. A step is timed if it is among the timedSteps that the next comparison uses.
type traffic struct {
	steps  int           // steps that were observed in this generation
	recent []stepTraffic // the last timedSteps steps, the oldest first

	// The following are running totals as they were after the last step. A step's own figures are differences from them.
	totalTime, waited time.Duration   // total time and total waiting up to the last step
	ringStats         allreduce.Stats // the ring's statistics
	ncclTally         gpulink.Tally   // NCCL's count of its all-reduces
	clock             idletime.Clock  // the process's processor times after the last step, if the next step is timed
}

// observe takes the totals after a step, and reports whether a comparison is due. p has the time that each phase of the steps has taken.
func (t *traffic) observe(p *phases, ring allreduce.Stats) (due bool) {
	// gather, scatter and reduce are the phases of communication: for the embeddings, their gradients, and the weights' gradients.
	// They also contain computation, so the waiting is limited to the time in which the ring was busy.
	totalTime, waited := p.sum(), p.total["gather"]+p.total["scatter"]+p.total["reduce"]
	busy := ring.Busy - t.ringStats.Busy
	dropped := max(0, len(t.recent)+1-timedSteps) // The oldest step makes room for this one.
	t.recent = append(t.recent[dropped:], stepTraffic{
		seconds: float32((totalTime - t.totalTime).Seconds()),
		waited:  float32(min(busy, waited-t.waited).Seconds()),
		busy:    float32(busy.Seconds()),
		bytes:   float32(ring.BytesSent - t.ringStats.BytesSent),
	})
	t.totalTime, t.waited, t.ringStats = totalTime, waited, ring
	t.steps++
	return t.steps%comparisonEvery == firstComparison
}

// addNCCLTally takes NCCL's tally after the last observed step. waited is that step's time in the phases of communication, which
// include the wait for the last all-reduces. Earlier all-reduces count as far as the GPUs could not compute during them.
func (t *traffic) addNCCLTally(now gpulink.Tally, waited time.Duration) {
	before := t.ncclTally
	t.ncclTally = now
	// The step has not used NCCL, so the ring's figures stand.
	if now.Queued == before.Queued {
		return
	}
	last := &t.recent[len(t.recent)-1]
	busy := float32((now.Busy - before.Busy).Seconds())
	blocked := now.Blocked - before.Blocked // the part of busy in which the GPUs could not compute
	// The waiting is at most the whole step, and at most the time in which the ring (last.busy) or NCCL was busy.
	last.waited = min(last.seconds, last.busy+busy, float32((waited + blocked).Seconds()))
	last.busy = busy
	last.bytes = float32(now.Bytes - before.Bytes)
	last.nccl = true
}

// discountWork limits the last step's waiting to the time in which the worker was idle, because a worker that is short of cores is slow
// to communicate on any network. NCCL is exempt, since its threads poll while it waits. Only the steps of the next comparison are
// measured.
func (t *traffic) discountWork(readClock func() idletime.Clock) {
	// toGo is the number of steps until the next comparison. The clock is first read one step before the timed ones.
	toGo := (firstComparison - t.steps%comparisonEvery + comparisonEvery) % comparisonEvery
	if toGo > timedSteps {
		return
	}
	before := t.clock
	t.clock = readClock()
	last := &t.recent[len(t.recent)-1]
	isTimed := toGo < timedSteps
	if isTimed && !last.nccl { // Since returns how long the process's cores were idle between two readings.
		last.waited = min(last.waited, float32(t.clock.Since(before).Seconds()))
	}
}

// typicalTraffic returns the step with the median share of waiting. For each step it takes the rank that has waited least: that rank
// waited only for the network, whereas the others also waited for that rank.
func typicalTraffic(byRank [][]stepTraffic) stepTraffic {
	steps := slices.Clone(byRank[0])
	for _, rank := range byRank[1:] {
		for i, s := range rank {
			if s.waited < steps[i].waited {
				steps[i] = s
			}
		}
	}
	slices.SortFunc(steps, func(a, b stepTraffic) int { return cmp.Compare(a.waited/a.seconds, b.waited/b.seconds) })
	return steps[len(steps)/2]
}

// watchNetwork warns once if the workers spend much of a step waiting for the network. Every rank must call it after each
// step, since a comparison is a collective. Only rank 0 warns.
func (t *trainer) watchNetwork(ctx context.Context, g *generation) error {
	if !g.networked { // All ranks are on one machine.
		return nil
	}
	waitedBefore := g.traffic.waited
	due := g.traffic.observe(t.phases, g.ring.Stats())
	if g.ncclRing != nil {
		g.traffic.addNCCLTally(g.ncclRing.Total(), g.traffic.waited-waitedBefore)
	}
	g.traffic.discountWork(idletime.Now)
	if !due {
		return nil
	}
	byRank, err := gatherTraffic(ctx, g, t.step)
	if err != nil {
		return err
	}
	if g.Rank == 0 {
		s := typicalTraffic(byRank)
		canScale := engine.ReplicaHas(t.steps.Replica(), engine.ScalesGradients)
		remedy := networkRemedy(t.cfg, len(t.cfg.Data.Train.Classes), canScale, s)
		if s.nccl {
			remedy = ncclRemedy(t.ncclHistory.noGPUDirect)
		}
		t.slowNetwork.judge(t.log, s, remedy)
		t.report() // The heartbeats then carry any warning to the coordinator.
	}
	return nil
}

// networkWatch holds the warning about a slow network, once there is one.
type networkWatch struct {
	warning        string // the latest warning; it is part of the progress that heartbeats carry
	ofRing, ofNCCL bool   // a warning has been given for the default transport, and for NCCL
}

// judge warns if a typical step waits too long, once for each transport.
func (w *networkWatch) judge(log *slog.Logger, s stepTraffic, remedy string) {
	warned := &w.ofRing
	advice := "If the machines have a faster network, --address chooses it. " + remedy + " (see 'metrix help docs/guides/scaling.md')"
	if s.nccl {
		warned = &w.ofNCCL
		advice = remedy + seeNCCLGuide
	}
	if *warned || s.waited <= slowWaitingShare*s.seconds {
		return
	}
	*warned = true
	w.warning = fmt.Sprintf("the workers wait for the network during %.0f %% of a step: each sends %.3g MB at %.0f Mbit/s. %s",
		100*s.waited/s.seconds, s.bytes/1e6, 8*s.bytes/s.busy/1e6, advice)
	log.Warn(w.warning)
}

// ncclRemedy is the advice for a network that is slow with NCCL.
func ncclRemedy(noGPUDirect bool) string {
	const remedy = "Try the default transport, without --transport nccl"
	if noGPUDirect {
		return "That is with NCCL, whose log says that GPUDirect RDMA is off. " + remedy
	}
	return "That is with NCCL. " + remedy
}

// gatherTraffic returns the recent steps of all ranks.
func gatherTraffic(ctx context.Context, g *generation, step run.Step) ([][]stepTraffic, error) {
	const floatsPerRank = timedSteps * trafficFloats
	all := make([]float32, g.World*floatsPerRank)
	for i, s := range g.traffic.recent {
		copy(all[int(g.Rank)*floatsPerRank+i*trafficFloats:], []float32{s.seconds, s.waited, s.busy, s.bytes})
	}
	// The last argument has the number of floats that each rank contributes. step and "step times" only label the messages.
	if err := g.ring.AllGather(ctx, step, "step times", all, slices.Repeat([]int{floatsPerRank}, g.World)); err != nil {
		return nil, err
	}
	var steps []stepTraffic
	for s := range slices.Chunk(all, trafficFloats) {
		usedNCCL := g.traffic.recent[len(steps)%timedSteps].nccl // The flag is not sent, because it is the same on all ranks.
		steps = append(steps, stepTraffic{seconds: s[0], waited: s[1], busy: s[2], bytes: s[3], nccl: usedNCCL})
	}
	return slices.Collect(slices.Chunk(steps, timedSteps)), nil
}

// networkRemedy names the setting that helps most, as a sentence for the warning. train.wire is the format in which gradients are
// sent. classes is the number of training classes, and canScale says whether the engine can scale gradients by Adam's second
// moment, which train.wire=byte needs.
func networkRemedy(cfg *Config, classes int, canScale bool, s stepTraffic) string {
	r := cfg.Recipe
	allowsByteWire := canScale && (r.Optimizer.Name == "adam" || r.Optimizer.Name == "adamw")
	mixupFlags := lighterMixup(r, classes, s)
	switch {
	// The first remedy that applies is taken. cfg.Ring is set with --transport nats.
	case cfg.Ring:
		return "Without --transport nats, they connect to each other directly"
	case mixupFlags != "":
		return "Most of that is for mixup. A new run with " + mixupFlags + " sends less"
	case s.bytes >= fewBytes && allowsByteWire && r.Train.Wire != "byte":
		return "A new run with --set train.wire=byte sends one byte per gradient"
	case s.bytes >= fewBytes && r.Train.Wire == "exact":
		return "A new run with --set train.wire=short sends two bytes per gradient"
	}
	return "Use fewer machines, or start a new run with a larger batch.classes"
}

// lighterMixup returns the command-line flags that lower the traffic of feature mixup. It returns "" if gradients may make up more
// than half of what a step sends, or if no flag helps.
func lighterMixup(r *recipe.Recipe, classes int, s stepTraffic) string {
	const mostGradientBytes = 8 + 4 // for each weight: an exact sum, and the float that comes back
	setup := r.MixupSetup(classes)
	level := setup.Mix.Level
	if level != metrix.LevelFeature && level != metrix.LevelRandom { // A random level mixes feature maps in some steps.
		return ""
	}
	parameters := setup.Network.NumParams() + setup.Proxies*setup.Network.Dim
	if s.bytes < float32(max(fewBytes, 2*mostGradientBytes*parameters)) {
		return ""
	}
	withinShards := *r
	withinShards.Mix.Partners = "shard"
	// If only the size of the batch keeps mixup off the GPUs, the setting that removes that obstacle is named. Otherwise the partners
	// can be taken from the same shard, if the recipe is valid that way. A setting has the form key=value, and Flags makes flags of it.
	switch placement := mixpool.Place(setup); {
	case placement.TooLarge && placement.Setting != "":
		return setup.Flags(placement.Setting)
	case !setup.WithinShards && withinShards.Validate() == nil:
		return setup.Flags(mixpool.WithinShards)
	}
	return ""
}
