package xla

import (
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/message/errprefix"
)

// Try opens a device as Open does and runs one convolution on it, which loads the libraries that training needs. With
// libraries that do not fit together, the plugin can crash the process.
func (p *Plugin) Try(precision engine.Precision, ordinal int) error {
	devices, err := p.open(precision, []int{ordinal})
	if err != nil {
		return err
	}
	d := devices[0]
	defer d.Close()
	const side, channels, kernel = 8, 16, 3
	kind, v := "f32", newInvocation(d.client)
	if precision == engine.BF16 {
		kind = "bf16"
	}
	pixels := make([]float32, side*side*channels)
	x := v.reshape(uploadArgument(v, pixels), 1, side, side, channels)
	w := v.reshape(uploadArgument(v, make([]float32, channels*kernel*kernel*channels)), channels, kernel, kernel, channels)
	y := v.convolve(v.convert(kind, x), v.convert(kind, w), "[b, 0, 1, f]x[o, 0, 1, i]->[b, 0, 1, f]", plainWindow(1, kernel/2), x.dims...)
	results, err := v.run(v.convert("f32", v.reshape(y, y.size())))
	if err == nil {
		defer d.free(results...)
		err = download(d.client, pixels, results[0])
	}
	if err != nil {
		return errprefix.XLA.Errorf("a trial convolution failed: %w", err)
	}
	return nil
}
