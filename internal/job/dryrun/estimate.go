package dryrun

import (
	"fmt"

	"github.com/metrixml/metrix/recipe"
)

// Estimate is how long a command takes on GPUs, with its start, its compilation, its evaluations and its refit.
type Estimate struct {
	H100 float64 `json:"h100_hours"`       // in the recipe's precision
	T4   float64 `json:"t4_hours"`         // in f32
	Busy int     `json:"gpu_busy_percent"` // of the H100s, in all of that time
	GPUs int     `json:"gpus"`

	AdvisedCores int     `json:"advised_cores"`         // of a node
	GivenCores   float64 `json:"given_cores,omitempty"` // of a node; 0 if the estimate assumes the advised ones

	OmitsNATS bool `json:"omits_nats,omitempty"` // the run has --transport nats, and the estimate is for direct connections

	// These are 0 for a single node.
	Gbit    int     `json:"gbit_per_second,omitempty"`
	OneNode float64 `json:"h100_hours_on_one_node,omitempty"`
}

// Estimate is that of train, sweep and job, for the plan of r on a layout. Several nodes have a fast common link. It is nil for
// a recipe that trains on cached features.
func (d *Plan) Estimate(r *recipe.Recipe, at Layout, loading Loading) *Estimate {
	n, err := r.NewNetwork()
	if err != nil || r.KeepsFeatures() { // Of has made the same network
		return nil
	}
	p := d.place(r, n, at, loading)
	_, gbit := p.links()
	h100, busy := p.seconds(p.h100, gbit)
	t4, _ := p.seconds(p.t4, gbit)
	e := &Estimate{H100: h100 / 3600, T4: t4 / 3600, Busy: percent(busy / h100), GPUs: at.allGPUs(), AdvisedCores: p.advised(), GivenCores: p.given}
	e.OmitsNATS = p.omitsNATS()
	if at.Nodes > 1 {
		alone := p.onOneNode()
		seconds, _ := alone.seconds(alone.h100, gbit)
		e.Gbit = gbit
		e.OneNode = seconds / 3600
	}
	return e
}

// Duration is the estimate as the expected time of a command. That of a nil estimate is nil.
func (e *Estimate) Duration() *Duration {
	if e == nil {
		return nil
	}
	return &Duration{Seconds: 3600 * e.H100, OnGPUs: e}
}

// String leaves the cores of several nodes to Nodes.Fields.
func (e *Estimate) String() string {
	if e.OmitsNATS {
		return e.hours() + "; " + natsIsOmitted
	}
	return e.hours()
}

// natsIsOmitted has the measurement of docs/reference/performance.md.
const natsIsOmitted = "this is for direct connections, and not for --transport nats, which takes 2.7 times their CPU time and sends all bytes through one server"

func (e *Estimate) hours() string {
	h100 := timeText(3600 * e.H100)
	busy := fmt.Sprintf("busy for %d %% of the whole run", e.Busy)
	switch {
	case e.Gbit > 0:
		return fmt.Sprintf("by estimate, %s on %d H100s at %d Gbit/s, which are %s; on one node, %s", h100, e.GPUs, e.Gbit, busy, timeText(3600*e.OneNode))
	case e.GPUs > 1:
		return fmt.Sprintf("by estimate, %s on %d H100s, which are %s, %s", h100, e.GPUs, busy, e.cores())
	}
	return fmt.Sprintf("by estimate, %s on an H100 and %s on a T4; the H100 is %s, %s", h100, timeText(3600*e.T4), busy, e.cores())
}

func (e *Estimate) cores() string {
	if e.GivenCores > 0 {
		return fmt.Sprintf("with the %g core(s) that it is given (%d are advised)", e.GivenCores, e.AdvisedCores)
	}
	return fmt.Sprintf("assuming the advised %d cores", e.AdvisedCores)
}
