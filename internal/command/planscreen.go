package command

import (
	"fmt"

	"github.com/metrixml/metrix/internal/job/dryrun"
	"github.com/metrixml/metrix/internal/message/console"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/runner/sweep"
)

// This file has what a brief printer shows of a dry run.

const dryRunHeading = "nothing is trained; --verbose adds the details"

// plan shows that of metrix train.
func (p *printer) plan(plan *dryrun.Plan, host dryrun.Host) {
	p.field("dry run", dryRunHeading)
	for _, field := range plan.Outline() {
		p.field(field[0], field[1])
	}
	p.warnings(plan.Advice)
	fmt.Fprintln(p.out)
	if plan.Nodes != nil {
		p.console.Table(console.Plain, "estimate", plan.Nodes.Cells())
		p.console.Paragraph(console.Plain, "", plan.Nodes.Caption())
	}
	p.field("result", plan.Verdict(host))
}

// estimate shows that of metrix sweep.
func (p *printer) estimate(e *sweep.Estimate) {
	p.field("dry run", dryRunHeading)
	for _, field := range e.Outline() {
		p.field(field[0], field[1])
	}
	p.warnings(e.Advice)
	fmt.Fprintln(p.out)
	cells, minor := e.BriefCells()
	p.console.Table(console.Plain, "estimate", cells, minor...)
	p.field("result", e.Verdict())
}

// warnings shows those that it has not shown yet.
func (p *printer) warnings(texts []string) {
	for _, text := range texts {
		p.tellBriefly(event.Warn(usertext.Sentence(text)))
	}
}
