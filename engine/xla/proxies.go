package xla

import (
	"errors"
	"slices"

	"github.com/metrixml/metrix/engine/host"
)

// adoptProxies makes the gradient of the proxies, which the loss has summed on the device, one of the sums of the step. It then goes to
// the host as those of the network do: if other workers need it, and during the backward pass.
func (g *gradients) adoptProxies(x *sum) {
	x.part = g.blocks.Proxies
	g.sums = slices.Insert(g.sums, 0, *x)
	*x = sum{}
}

// onDevice is the end of the gradients that the device has summed in this step.
func (g *gradients) onDevice() int {
	if len(g.sums) > 0 && g.sums[0].part == g.blocks.Proxies {
		return g.blocks.Proxies.Hi
	}
	return g.blocks.Proxies.Lo
}

// proxyBlocks are the vectors of the device with a part for the proxies, and those parts on the host.
func (r *replica) proxyBlocks() (device []*handle, home [][]float32) {
	b := r.blocks
	device, home = []*handle{&r.weights}, [][]float32{b.Proxies.Of(b.Weights)}
	for i := range r.moments {
		device, home = append(device, &r.moments[i]), append(home, b.Proxies.Of(host.Moments(b)[i*len(b.Weights):]))
	}
	return device, home
}

// FetchProxies implements engine.ProxyHolder.
func (r *replica) FetchProxies() (err error) {
	if !r.ahead || r.proxiesFetched || r.version != r.blocks.Version {
		return nil
	}
	device, home := r.proxyBlocks()
	for i := range device {
		err = errors.Join(err, r.bringProxies(home[i], *device[i]))
	}
	r.proxiesFetched = err == nil
	return err
}

// bringProxies copies the proxies' part of a vector like the weights to the host.
func (r *replica) bringProxies(dst []float32, from handle) error {
	p := &builder{function: &function{}}
	part, err := r.one(p.program(p.part(p.input("f32", len(r.blocks.Weights)), r.blocks.Proxies)), from)
	if err != nil {
		return err
	}
	defer r.free(part)
	return download(r.client, dst, part)
}

// SendProxies implements engine.ProxyHolder.
func (r *replica) SendProxies() error {
	if r.weights == nil || r.version != r.blocks.Version {
		return nil // take brings everything
	}
	device, home := r.proxyBlocks()
	for i, block := range device {
		v := newInvocation(r.client)
		network := v.part(v.argument("f32", len(r.blocks.Weights), *block), r.blocks.Params())
		results, err := v.run(v.join(0, network, send(v, home[i])))
		if err != nil {
			return err
		}
		r.free(*block)
		*block = results[0]
	}
	return nil
}
