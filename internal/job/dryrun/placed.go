package dryrun

import (
	"cmp"
	"math"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/gpumemory"
	"github.com/metrixml/metrix/internal/job/throughput"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/recipe"
)

// Layout is where the GPUs of a run are.
type Layout struct {
	Nodes   int
	Workers int     // workers of each node
	GPUs    int     // GPUs of each worker
	Cores   float64 // cores that a flag or a launcher gives each node; 0 if none does
	NCCL    bool    // the command has --transport nccl
	NATS    bool    // the command has --transport nats
}

func (at Layout) allGPUs() int { return at.Nodes * at.Workers * at.GPUs }

// placedRun is a run on a particular layout. Every estimate for GPUs comes from it. bench/model/README.md lists the inputs of the
// estimates; none of them was measured on a GPU. There are estimates for two cards, the fast H100 and the slow T4. In the methods, gbit
// is the bandwidth between the nodes, in Gbit/s.
//
// throughput.Measured() is the model of a step's time, with the costs that were measured for this release. It takes the step as a
// throughput.Work, and the nodes as a throughput.Cluster.
type placedRun struct {
	plan    Plan          // a shallow copy, whose Batch.Own is adapted to the layout
	recipe  recipe.Recipe // a shallow copy, whose Workers counts the workers of all nodes
	network *model.Network
	at      Layout  // its NCCL is cleared if the steps cannot use NCCL
	loading Loading // what it costs the cores to load an image

	h100, t4     gpuSpeed
	ncclObstacle string // why the steps cannot use NCCL, whatever the transport; empty if they can

	// These fields count the cores of one node.
	launchCores, loaderCores, allReduceCores int     // cores that the node needs with H100s: to launch kernels, to load images and to sum
	givenCores                               float64 // cores that the node has; 0 if unknown
}

// gpuSpeed has the speed of a kind of GPU, and a run's steps on it.
type gpuSpeed struct {
	flops, rankingFlops float64         // FLOP/s in the network, and in the searches of an evaluation
	step                throughput.Work // a step that trains the backbone; Compute and Launch are a shard's seconds on GPU and host
	headOnly            throughput.Work // a step in which the backbone has no backward pass
}

// startSeconds is the time that a run takes to start, to compile its programs and to write its report.
const startSeconds = 30

// place puts the plan of r on a layout, whatever number of workers it was made for.
func (d *Plan) place(r *recipe.Recipe, n *model.Network, at Layout, loading Loading) *placedRun {
	p := &placedRun{plan: *d, recipe: *r, network: n, at: at, loading: loading, givenCores: at.Cores}
	p.complete()
	return p
}

// complete adapts the placedRun's copies of the plan and the recipe to its layout, and then derives all its other fields.
func (p *placedRun) complete() {
	plan, r, n, at := &p.plan, &p.recipe, p.network, p.at
	r.Workers = min(at.Nodes*at.Workers, plan.Batch.Shards) // further workers are spares
	plan.Batch.Own = ceilDiv(plan.Batch.Shards, r.Workers)  // the shards of the busiest worker

	// gpuWork describes the work of the busiest GPU, for an estimate of its memory.
	gpuWork := plan.workOfBusiestGPU(r, n, at.GPUs)
	gpuWork.Recompute = false // a worker skips the gradient cache if it has the room
	cards := gpumemory.CommonCards()
	h100 := cards[len(cards)-1]
	// Whether the steps can use NCCL and must recompute activations is decided for an H100, the largest of the common cards.
	p.ncclObstacle = plan.whyNoNCCLOnCard(r, n, gpuWork, h100)
	p.at.NCCL = at.NCCL && p.ncclObstacle == ""

	// Within gives the fastest variant of the work that fits the card's memory, and so tells whether an H100 repeats forward passes.
	// A T4 is simply assumed to repeat them if the recipe has the gradient cache or mixes images.
	onH100, _ := gpuWork.Within(h100.Limit)
	mixedImages, _ := hardestMixes(r) // the number of mixed images for each row
	p.h100 = p.speedOn(h100Flops(r), onH100.Recompute)
	p.t4 = p.speedOn(t4Flops, r.Batch.GradientCache == "on" || mixedImages > 0)
	p.h100.rankingFlops = h100RankingFlops
	p.t4.rankingFlops = t4RankingFlops
	p.countCores()
}

// countCores sets the cores that a node has and needs.
func (p *placedRun) countCores() {
	r, at := &p.recipe, p.at
	// engine.threads can limit a node to fewer cores than it has. It counts the threads of a worker, and 0 sets no limit.
	if threads := float64(at.Workers * r.Engine.Threads); threads > 0 {
		p.givenCores = min(cmp.Or(at.Cores, threads), threads)
	}
	// Each GPU that has a shard needs one core to launch its kernels. The all-reduce's cores are sized for the fastest link,
	// linkSpeeds[0]: they are the fewest with which a step is about as fast as with any number.
	p.launchCores = min(at.Workers*at.GPUs, p.plan.Batch.Shards)
	p.loaderCores = p.loading.cores(r, p.network, p.launchCores) // The last argument is the number of busy GPUs.
	if at.Nodes*at.Workers > 1 {
		cluster := p.cluster(linkSpeeds[0])
		cluster.OtherCores = float64(p.launchCores + p.loaderCores)
		p.allReduceCores = throughput.Measured().Cores(p.h100.step, cluster)
	}
}

// speedOn describes the steps on GPUs that reach the given FLOP/s. recomputes says that they lack the memory to keep all activations.
// The caller sets rankingFlops.
func (p *placedRun) speedOn(flops float64, recomputes bool) gpuSpeed {
	const forwardShare = 1 - throughput.Backward // the forward pass's share of a shard's time
	fullStep := p.plan.stepOf(&p.recipe, p.network, flops)
	speed := gpuSpeed{flops: flops, step: fullStep, headOnly: fullStep}
	speed.headOnly.Compute *= forwardShare
	speed.headOnly.Launch *= forwardShare
	// A leg is a part of the backbone's backward pass, with its shares of that pass's time. A head-only step has a single leg, whose
	// shares are therefore 1, and which yields no gradients.
	speed.headOnly.Legs = []throughput.Leg{{Compute: 1, Launch: 1}}
	if recomputes {
		gpus := p.at.allGPUs()
		// repeatedShare is the share of a GPU's forward passes that it runs a second time.
		slowdown := 1 + forwardShare*repeatedShare(&p.recipe, ceilDiv(fullStep.Shards, gpus))
		speed.step.Compute *= slowdown
		speed.step.Launch *= slowdown
	}
	return speed
}

// hasUnmodelledNATS reports whether gradients pass through NATS, which the throughput model does not cover.
func (p *placedRun) hasUnmodelledNATS() bool { return p.at.NATS && p.recipe.Workers > 1 }

// onOneNode places the same batch on one of the nodes, with the same cores. If the engine allows it, one worker gets all the node's GPUs,
// and then has no gradients to compress.
func (p *placedRun) onOneNode() *placedRun {
	r := p.recipe
	at := Layout{Nodes: 1, Workers: p.at.Workers, GPUs: p.at.GPUs, Cores: p.assumedCores()}
	if engine.HasOnGPUs(r.Engine.Name, engine.SeveralDevices) {
		at.Workers, at.GPUs = 1, at.Workers*at.GPUs
		r.Train.Wire = "exact" // the uncompressed format
		r.Engine.Threads = 0   // at.Cores already counts the threads of all workers
	}
	return p.plan.place(&r, p.network, at, p.loading)
}

// advisedCores is the number of cores that a node needs.
func (p *placedRun) advisedCores() int { return p.launchCores + p.loaderCores + p.allReduceCores }

// assumedCores is the number of cores per node that the estimates assume: those that it has if known, or else those that it needs.
func (p *placedRun) assumedCores() float64 { return cmp.Or(p.givenCores, float64(p.advisedCores())) }

// cluster describes the layout for the throughput model.
func (p *placedRun) cluster(gbit int) throughput.Cluster {
	return throughput.Cluster{Nodes: p.at.Nodes, Workers: p.at.Workers, GPUs: p.at.GPUs, Cores: p.assumedCores(), Gbit: float64(gbit), NCCL: p.at.NCCL}
}

// stepSeconds is the time of a step, in which the data loader competes with the all-reduce for the cores.
func (p *placedRun) stepSeconds(w throughput.Work, gbit int) float64 {
	loadingCoreSeconds := float64(p.plan.Batch.Rows) * p.loading.secondsPerImage(&p.recipe) // for the whole batch, on all nodes together
	return throughput.Measured().Loaded(w, p.cluster(gbit), loadingCoreSeconds)
}

// gpuBusySeconds is the mean time for which a GPU computes in a step.
func (p *placedRun) gpuBusySeconds(w throughput.Work) float64 {
	return float64(w.Shards) * w.Compute / float64(p.at.allGPUs())
}

// busyPercentInSteps is the percentage of a step in which the H100s compute.
func (p *placedRun) busyPercentInSteps(gbit int) int {
	return percent(p.gpuBusySeconds(p.h100.step) / p.stepSeconds(p.h100.step, gbit))
}

func percent(share float64) int { return int(math.Round(100 * share)) }

// totalSeconds is the time of all runs of the plan and of its refit, and the mean time for which a GPU computes in them. A plan
// has two runs if the recipe has a twin. Both count as the same work, and only one is refitted.
func (p *placedRun) totalSeconds(speed gpuSpeed, gbit int) (whole, busy float64) {
	runWork, refitWork := p.plan.work()
	runs := float64(max(1, len(p.plan.Runs)))
	runWhole, runBusy := p.stageSeconds(speed, gbit, runWork)
	refitWhole, refitBusy := p.stageSeconds(speed, gbit, refitWork)
	return runs*runWhole + refitWhole, runs*runBusy + refitBusy
}

// stageSeconds is like totalSeconds, for the work of one run or one refit.
func (p *placedRun) stageSeconds(speed gpuSpeed, gbit int, work Stage) (whole, busy float64) {
	plan := &p.plan
	steps := float64(work.Trained) / float64(plan.Batch.Rows) // Trained and Embedded count images.
	// The steps of the first schedule.head_only_epochs train only the head. They are taken as a share of the planned steps.
	// PerEpoch is the number of steps in an epoch.
	headOnlySteps := steps * min(1, p.recipe.Schedule.HeadOnlyEpochs*float64(plan.PerEpoch)/float64(max(1, plan.Steps)))
	fullSteps := steps - headOnlySteps
	training := fullSteps*p.stepSeconds(speed.step, gbit) + headOnlySteps*p.stepSeconds(speed.headOnly, gbit)
	busyTraining := fullSteps*p.gpuBusySeconds(speed.step) + headOnlySteps*p.gpuBusySeconds(speed.headOnly)
	// Outside the steps, a run embeds images and ranks the gallery for each query, as in its evaluations.
	embedding, busyEmbedding := p.embedding(speed, work.Embedded)
	ranking, busyRanking := p.ranking(speed, work)
	whole = training + embedding + ranking
	if work.Trained > 0 { // A plan without a refit has empty work for it, which must cost nothing.
		whole += startSeconds
	}
	return whole, busyTraining + busyEmbedding + busyRanking
}
