package workerprocess

import (
	"context"

	"github.com/metrixml/metrix/internal/devices"
	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/message/event"
)

// This file gives a worker the CPU instruction set of its run (engine.isa).

// chooseISA sets the instruction set with which a standalone worker would create the run of a resolved request. A run with a
// checkpoint keeps its own.
func (p *Process) chooseISA(ctx context.Context, q job.Request) error {
	if q.Begun != nil {
		newest, err := newestManifest(ctx, q.Out)
		if err != nil {
			return err
		}
		if newest != nil {
			q.Events.Send(job.KeepISA(q.Recipe, q.Begun.Engine.ISA)...)
			return nil
		}
	}
	q.Events.Send(event.Advice("").Each(devices.SettleISA(q.Recipe, p.Engine))...)
	return nil
}

// useISA is devices.UseISA, except inside another program. There, job.Prepare has limited the libraries already, as far as it could.
// A further limit would only mislead the program's later runs about the instruction set in use.
func (p *Process) useISA(level string) error {
	if p.inHostProgram {
		return nil
	}
	return devices.UseISA(level)
}
