package app

import (
	"fmt"

	"github.com/metrixml/metrix/internal/console"
	"github.com/metrixml/metrix/internal/event"
	"github.com/metrixml/metrix/internal/job/dryrun"
	"github.com/metrixml/metrix/internal/job/sweep"
	"github.com/metrixml/metrix/internal/usertext"
)

// This file has what a brief printer shows of a dry run.

// plan shows that of metrix train.
func (p *printer) plan(plan *dryrun.Plan) {
	for _, field := range plan.Outline() {
		p.field(field[0], field[1])
	}
	p.warnings(plan.Advice)
	fmt.Fprintln(p.out)
	p.field("result", "This was a dry run, and nothing was trained. --verbose adds the details.")
}

// estimate shows that of metrix sweep.
func (p *printer) estimate(e *sweep.Estimate) {
	p.field("data", e.Data.String())
	for _, fit := range e.GPUFit {
		p.field("GPU fit", fit)
	}
	for _, sentence := range e.Summary {
		p.field("GPUs", sentence)
	}
	p.warnings(e.Advice)
	fmt.Fprintln(p.out)
	p.console.Columns(console.Plain, "estimate", e.Cells())
	p.field("result", "This was a dry run, and nothing was trained. The hours are for one GPU per worker unless stated; the memory is the host's.")
}

// warnings shows those that it has not shown yet.
func (p *printer) warnings(texts []string) {
	for _, text := range texts {
		p.tellBriefly(event.Warn(usertext.Sentence(text)))
	}
}
