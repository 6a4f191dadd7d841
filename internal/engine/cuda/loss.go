//go:build gpu

package cuda

import (
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/host"
)

// Compare implements engine.Replica. The host computes the loss, so it first downloads the proxies if the GPU has newer ones.
func (r *replica) Compare(c engine.Comparison) ([]engine.Value, error) {
	b := r.blocks
	c.Batch.Proxies = b.Proxies.Of(b.Weights)
	if r.gpuIsNewer && b.Proxies.Len() > 0 {
		if err := r.downloadProxies(); err != nil {
			return nil, err
		}
	}
	return host.Compare(b, r.training, c, nil)
}

func (r *replica) downloadProxies() error {
	if err := r.device.enter(); err != nil {
		return err
	}
	defer r.device.leave()
	p := r.blocks.Proxies
	return r.device.download(bytesOf(p.Of(r.blocks.Weights)), r.fixed[ofParams].Address+floatBytes*uintptr(p.Lo))
}
