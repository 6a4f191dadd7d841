package onednn

import "github.com/metrixml/metrix/model"

func (g *graph) pad(l *model.Pad, x *value) *value {
	out := l.Output(x.shape)
	return g.addKernelOp(&kernelOp{
		x: x, y: g.newValue(out), noteBytes: noNotes,
		kernelName: "pad",
		numbers: func(_ *builder, rows int64) [8]int64 {
			return [8]int64{rows, int64(x.shape.C), int64(out.C), int64(l.Before)}
		},
	})
}
