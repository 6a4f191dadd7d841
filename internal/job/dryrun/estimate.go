package dryrun

import (
	"fmt"

	"github.com/metrixml/metrix/recipe"
)

// Estimate is how long a command takes on GPUs, with its start, its compilation, its evaluations and its refit.
type Estimate struct {
	H100 float64 `json:"h100_hours"`       // hours on H100s, in the recipe's precision
	T4   float64 `json:"t4_hours"`         // hours on T4s, in f32
	Busy int     `json:"gpu_busy_percent"` // percent of the whole time in which the H100s compute
	GPUs int     `json:"gpus"`

	AdvisedCores int     `json:"advised_cores"`         // cores that a node needs
	GivenCores   float64 `json:"given_cores,omitempty"` // cores that a node has; 0 if the estimate assumes AdvisedCores

	OmitsNATS bool `json:"omits_nats,omitempty"` // the run has --transport nats, and the estimate is for direct connections

	// Gbit is the bandwidth that is assumed between nodes, and OneNode the hours on the H100s of one of them. Both are 0 for a single node.
	Gbit    int     `json:"gbit_per_second,omitempty"`
	OneNode float64 `json:"h100_hours_on_one_node,omitempty"`
}

// Estimate returns the GPU time that train, sweep and job report for the plan of r on a layout. For several nodes, it assumes a fast
// network of a common kind. It is nil for a recipe that trains on cached features.
func (d *Plan) Estimate(r *recipe.Recipe, at Layout, loading Loading) *Estimate {
	n, err := r.NewNetwork()
	if err != nil || r.KeepsFeatures() { // No error is expected, since the function Of has built this network for the plan.
		return nil
	}
	p := d.place(r, n, at, loading) // the run on the layout, with its speeds on an H100 and on a T4
	_, gbit := p.links()            // the usual bandwidth
	h100Seconds, busySeconds := p.totalSeconds(p.h100, gbit)
	t4Seconds, _ := p.totalSeconds(p.t4, gbit)
	e := &Estimate{
		H100: h100Seconds / secondsPerHour, T4: t4Seconds / secondsPerHour, Busy: percent(busySeconds / h100Seconds),
		GPUs: at.allGPUs(), AdvisedCores: p.advisedCores(), GivenCores: p.givenCores,
	}
	e.OmitsNATS = p.hasUnmodelledNATS()
	if at.Nodes > 1 {
		alone := p.onOneNode()
		seconds, _ := alone.totalSeconds(alone.h100, gbit)
		e.Gbit = gbit
		e.OneNode = seconds / secondsPerHour
	}
	return e
}

// Duration converts the estimate to the expected time of a command. It returns nil for a nil estimate.
func (e *Estimate) Duration() *Duration {
	if e == nil {
		return nil
	}
	return &Duration{Seconds: secondsPerHour * e.H100, OnGPUs: e}
}

// String describes the estimate. For several nodes it omits the cores, which Nodes.Fields reports.
func (e *Estimate) String() string {
	if e.OmitsNATS {
		return e.hours() + "; " + natsIsOmitted
	}
	return e.hours()
}

// natsIsOmitted is the caveat for --transport nats. Its factor is the measurement in docs/reference/performance.md.
const natsIsOmitted = "this is for direct connections, and not for --transport nats, which takes 2.7 times their CPU time and sends all bytes through one server"

func (e *Estimate) hours() string {
	h100 := timeText(secondsPerHour * e.H100)
	busy := fmt.Sprintf("busy for %d %% of the whole run", e.Busy)
	switch {
	case e.Gbit > 0: // several nodes
		return fmt.Sprintf("by estimate, %s on %d H100s at %d Gbit/s, which are %s; on one node, %s", h100, e.GPUs, e.Gbit, busy, timeText(secondsPerHour*e.OneNode))
	case e.GPUs > 1:
		return fmt.Sprintf("by estimate, %s on %d H100s, which are %s, %s", h100, e.GPUs, busy, e.cores())
	}
	return fmt.Sprintf("by estimate, %s on an H100 and %s on a T4; the H100 is %s, %s", h100, timeText(secondsPerHour*e.T4), busy, e.cores())
}

func (e *Estimate) cores() string {
	if e.GivenCores > 0 {
		return fmt.Sprintf("with the %g core(s) that it is given (%d are advised)", e.GivenCores, e.AdvisedCores)
	}
	return fmt.Sprintf("assuming the advised %d cores", e.AdvisedCores)
}
