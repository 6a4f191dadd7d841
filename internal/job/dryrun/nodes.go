package dryrun

import (
	"fmt"
	"math"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/recipe"
)

// Nodes is an estimate for a run on several nodes with H100s, by package throughput. The bandwidth between the nodes is
// unknown, so it has one Link for each of several bandwidths. Fields turns it into text, of which some fields are finished pieces.
type Nodes struct {
	Cores          int     `json:"cores"`                   // cores that a node needs: the sum of the next three fields
	LaunchCores    int     `json:"launch_cores"`            // cores that launch kernels
	LoaderCores    int     `json:"loader_cores"`            // cores that load images
	AllReduceCores int     `json:"all_reduce_cores"`        // cores for the all-reduce on the fastest link
	FasterLoader   string  `json:"faster_loader,omitempty"` // how to load faster, as a clause, if LoaderCores exceeds LaunchCores
	MoreCores      string  `json:"more_cores,omitempty"`    // advice that package job adds if the launcher gives too few cores
	OnHost         string  `json:"on_host,omitempty"`       // what makes the GPUs wait for the host beyond the estimate, as a clause
	GivenCores     float64 `json:"given_cores,omitempty"`   // cores of a node that Links assume; 0 if they assume Cores
	Links          []Link  `json:"links"`

	Fabrics []Fabric `json:"fabrics,omitempty"` // empty if the run cannot use NCCL
	NoNCCL  string   `json:"no_nccl,omitempty"` // why the run cannot use NCCL, as a clause, if the command asks for it

	OmitsNATS bool `json:"omits_nats,omitempty"` // the run has --transport nats, but the estimates are for direct connections

	usesNCCL bool // Links are estimated for NCCL
}

// Link is the estimate for one network bandwidth.
type Link struct {
	Gbit   int     `json:"gbit_per_second"`
	Busy   int     `json:"gpu_busy_percent"`           // percent of a step in which the GPUs compute
	Speed  float64 `json:"speed_relative_to_one_node"` // speed-up of a step over one node
	Hours  float64 `json:"h100_hours"`                 // hours of the whole command
	Remedy *Remedy `json:"remedy,omitempty"`           // the remedy that helps most, if the GPUs would wait
}

// Remedy is a change of the command that keeps the GPUs busier.
type Remedy struct {
	Flags         string `json:"flags"`
	Busy          int    `json:"gpu_busy_percent"`
	ChangesResult bool   `json:"changes_result"`
}

// Alternative is the run as it would be with the flags of a remedy. OnNodes computes the remedy's Busy for each link.
type Alternative struct {
	Remedy
	Plan   *Plan
	Recipe *recipe.Recipe
	Layout Layout
}

const (
	busyEnough = 90   // percent of the time; GPUs that are less busy count as waiting
	leastGain  = 1.02 // a smaller speed-up is not worth a remedy
)

// linkSpeeds are common network bandwidths in Gbit/s, fastest first. A dry run cannot know the cluster's bandwidth.
var linkSpeeds = [...]int{100, 25, 10}

// OnNodes estimates this plan, which was made from the recipe r, on a layout. For each link, it names the alternative that helps most.
// loading is what an image costs the data loader.
func (plan *Plan) OnNodes(r *recipe.Recipe, layout Layout, loading Loading, alternatives []Alternative) (*Nodes, error) {
	network, err := r.NewNetwork()
	if err != nil {
		return nil, err
	}
	run := plan.place(r, network, layout, loading) // the run on this layout, from which all estimates come
	estimate := &Nodes{
		Cores: run.advisedCores(), LaunchCores: run.launchCores, LoaderCores: run.loaderCores, AllReduceCores: run.allReduceCores,
		GivenCores: run.givenCores, OnHost: plan.workOnHost(r), OmitsNATS: run.hasUnmodelledNATS(), usesNCCL: run.at.NCCL,
	}
	if estimate.LoaderCores > estimate.LaunchCores {
		estimate.FasterLoader = loading.speedRemedy()
	}
	// Fabrics compare the default transport with NCCL on InfiniBand or RoCE.
	estimate.Fabrics = run.fabrics()
	if layout.NCCL {
		estimate.NoNCCL = run.ncclObstacle
	}
	oneNode := run.onOneNode()
	// links returns linkSpeeds or, with NCCL, the speeds of fabrics. run.h100 has the speed of an H100, and its step the work of a step.
	bandwidths, _ := run.links()
	for _, gbit := range bandwidths {
		seconds, _ := run.totalSeconds(run.h100, gbit) // the time of the whole command
		speedUp := oneNode.stepSeconds(oneNode.h100.step, gbit) / run.stepSeconds(run.h100.step, gbit)
		// The speed is rounded to two decimals, but not to 0, which stands for an unknown speed.
		estimate.Links = append(estimate.Links, Link{Gbit: gbit, Busy: run.busyPercentInSteps(gbit),
			Speed: max(0.01, math.Round(100*speedUp)/100), Hours: seconds / secondsPerHour})
	}
	for _, alternative := range alternatives {
		other := alternative.Plan.place(alternative.Recipe, network, alternative.Layout, loading)
		for i := range estimate.Links {
			alternative.Busy = other.busyPercentInSteps(estimate.Links[i].Gbit)
			estimate.Links[i].consider(alternative.Remedy)
		}
	}
	return estimate, nil
}

// consider adopts a remedy if the GPUs wait, and if it helps more than the earlier remedies.
func (l *Link) consider(r Remedy) {
	helps := float64(r.Busy) > leastGain*float64(l.Busy)
	if l.Busy < busyEnough && helps && (l.Remedy == nil || r.Busy > l.Remedy.Busy) {
		l.Remedy = &r
	}
}

// workOnHost names the work of a step that the GPUs leave to the host, and that the throughput model omits. It is empty if there is none.
func (plan *Plan) workOnHost(r *recipe.Recipe) string {
	// MixupSetup has the recipe's settings that decide where the mixup and the loss are computed.
	switch placement := plan.mixupPlacement(r); {
	case placement.OnHost() && placement.Setting != "": // Setting moves the mixup to the GPUs, and Flags spells it for the command line.
		return "mixup on the host; " + r.MixupSetup(plan.Data.Train.Classes).Flags(placement.Setting) + " avoids it, and changes the result"
	case placement.OnHost():
		return "mixup on the host"
	// Either the engine has no loss on GPUs, or LossOnHost gives a reason why this recipe cannot use it.
	case !engine.HasOnGPUs(r.Engine.Name, engine.DeviceLoss), r.MixupSetup(plan.Data.Train.Classes).LossOnHost() != "":
		return "the loss on the host"
	}
	return ""
}

// HasNewFlaw reports whether the plan other, of otherRecipe, has a flaw that this plan, of r, lacks: too few steps, work left to
// the host, or live batch norm over shards of whole classes.
func (plan *Plan) HasNewFlaw(r *recipe.Recipe, other *Plan, otherRecipe *recipe.Recipe) bool {
	// With batch.spread, each shard has images of many classes. Without it, a shard has a few whole classes, which skews its statistics.
	losesSpread := r.Batch.Spread == "yes" && otherRecipe.Batch.Spread != "yes"
	if losesSpread && otherRecipe.Model.BatchNorm == "live" && otherRecipe.Batch.Shards > 1 {
		return true
	}
	if plan.workOnHost(r) == "" && other.workOnHost(otherRecipe) != "" {
		return true
	}
	// FewSteps returns warnings, and nil if there are enough steps.
	return plan.FewSteps(r) == nil && other.FewSteps(otherRecipe) != nil
}

// Fields returns the lines for people, each as a label and a text. A nil estimate has none.
func (e *Nodes) Fields() (fields [][2]string) {
	if e == nil {
		return nil
	}
	add := func(label, format string, args ...any) {
		fields = append(fields, [2]string{label, fmt.Sprintf(format, args...)})
	}
	add("cores", "a node with H100s needs an estimated %d cores: %d to launch kernels, %d for the data loader, %d for the all-reduce",
		e.Cores, e.LaunchCores, e.LoaderCores, e.AllReduceCores)
	if e.FasterLoader != "" {
		add("cores", "to need fewer, %s", e.FasterLoader)
	}
	if e.MoreCores != "" {
		add("cores", "%s", e.MoreCores)
	}
	if e.GivenCores > 0 {
		add("cores", "the estimates are for the %g that each node is given", e.GivenCores)
	} else {
		add("cores", "the estimates assume that each node has the advised %d", e.Cores)
	}
	for _, l := range e.Links {
		add("GPU busy", "an estimated %d %% at %d Gbit/s%s", l.Busy, l.Gbit, l.Remedy.clause())
	}
	if e.OnHost != "" {
		add("GPU busy", "less than that, since the GPUs also wait for %s", e.OnHost)
	}
	for _, l := range e.Links {
		if l.Speed > 0 { // A Kubernetes Job is planned in its container image, whose release may be too old to report the speed.
			add("speed", "an estimated %.2f times that of one node at %d Gbit/s%s", l.Speed, l.Gbit, l.verdict())
		}
	}
	if e.OmitsNATS {
		add("speed", "less than that, since these estimates are for direct connections, and not for --transport nats")
	}
	for _, f := range e.Fabrics {
		add("transport", "%v", f)
	}
	if e.NoNCCL != "" {
		add("transport", "gradients will take the default transport, and not NCCL: %s", e.NoNCCL)
	}
	return fields
}

// isSlower reports whether a step takes longer than on one node.
func (l Link) isSlower() bool { return l.Speed < 1 }

// verdict returns the end of the line on speed, which is empty unless one node is faster.
func (l Link) verdict() string {
	if l.isSlower() {
		return ", so one node is faster"
	}
	return ""
}

// clause returns the end of the line on busy GPUs, which is empty without a remedy.
func (r *Remedy) clause() string {
	if r == nil {
		return ""
	}
	return fmt.Sprintf("; %s helps most (%d %%), and %s the result", r.Flags, r.Busy, r.effect())
}

// effect is what the remedy does to the result, as a verb.
func (r *Remedy) effect() string {
	if r.ChangesResult {
		return "changes"
	}
	return "keeps"
}
