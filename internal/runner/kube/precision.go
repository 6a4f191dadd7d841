package kube

import (
	"context"
	"strings"

	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/recipe"
)

// The default of engine.precision depends on the GPU or the processor, which is known only in the pod. A recipe that has that default
// therefore goes to the pods without the key, and the first worker decides, as metrix train does. The same applies to data.decoder
// (job.Request.LeavesDecoder).

// withoutBF16 returns the recipe that each run, by its folder, would have on GPUs without bf16. It is nil for an order without GPUs.
func (o *Order) withoutBF16(ctx context.Context, q job.Request) (map[string]*recipe.Recipe, error) {
	if o.GPUs == 0 {
		return nil, nil
	}
	q.Target = func(*recipe.Recipe) (gpus, bf16 bool) { return true, false }
	events := q.Events
	q.Events = func(e event.Event) {
		if e.Kind == event.Detail { // The warnings and remarks are those of the recipes that the pods get.
			events.Send(e)
		}
	}
	recipes := map[string]*recipe.Recipe{}
	return recipes, o.eachRun(ctx, q, func(_ *job.Job, r job.Run, _ *Row) error {
		recipes[r.Out] = r.Recipe
		return nil
	})
}

// leavesPrecision reports whether the text of a job's recipe can leave the precision to the pods. older is the recipe for a GPU without bf16.
func leavesPrecision(j *job.Job, r, older *recipe.Recipe) bool {
	switch {
	case j.LeavesCPUPrecision():
		older = new(*r)
		older.Engine.Precision = "f32"
	case older == nil || older.Engine.Precision == r.Engine.Precision:
		return false
	}
	read, err := recipe.Parse(r.Name, []byte(Planned{AnyPrecision: true}.textOf(r)), nil)
	return err == nil && read.Hash() == older.Hash()
}

// canLeaveDecoder reports whether removing data.decoder from a recipe's text changes no other key.
func canLeaveDecoder(r *recipe.Recipe) bool {
	read, err := recipe.Parse(r.Name, []byte(Planned{AnyDecoder: true}.textOf(r)), r.Settings("data.decoder"))
	return err == nil && read.Hash() == r.Hash()
}

// textOf returns the recipe text that a run's pods get, without the keys that are left to them.
func (p Planned) textOf(r *recipe.Recipe) string {
	text := string(r.Canonical())
	if p.AnyPrecision {
		text = strings.Replace(text, "\n  precision: "+r.Engine.Precision+"\n", "\n", 1)
	}
	if p.AnyDecoder {
		text = strings.Replace(text, "\n  decoder: "+r.Data.Decoder+"\n", "\n", 1)
	}
	return text
}
