//go:build gpu

package cuda

import (
	"errors"
	"fmt"
	"slices"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/cuda/probe"
	"github.com/metrixml/metrix/internal/engine/gpudriver"
	"github.com/metrixml/metrix/internal/engine/lower"
)

// Built says whether this program was built with the tag gpu, and so includes the engine.
const Built = true

// Engine opens replicas on one GPU. Find creates it.
type Engine struct {
	device    *device
	precision engine.Precision
}

var _ engine.Engine = (*Engine)(nil)

// Find returns the engine on a GPU, or an error that says what is missing and how to get it. The
// GPU's context lasts until Close, or as long as the process. GPUs are counted from 0 among those that
// CUDA_VISIBLE_DEVICES leaves visible.
func Find(precision engine.Precision, card int) (engine.Engine, error) {
	if !slices.Contains([]engine.Precision{engine.F32, engine.TF32, engine.BF16}, precision) {
		return nil, fmt.Errorf("cuda: there is no precision %v: use f32, tf32 or bf16", precision)
	}
	m := probe.Look()
	if problem := m.Problem(); problem != "" {
		return nil, &Error{Unavailable, problem}
	}
	// Some versions of cuBLAS silently corrupt results on some GPUs.
	if err := gpudriver.CheckCuBLAS([]int{card}, func() string { return m.CuBLAS.Version }); err != nil {
		return nil, err
	}
	d, err := openDevice(precision, card, m)
	if err != nil {
		return nil, err
	}
	return &Engine{d, precision}, nil
}

// Name returns "cuda".
func (e *Engine) Name() string { return "cuda" }

// Description names what the bits of a result depend on: the GPU model, the versions and the precision.
func (e *Engine) Description() string {
	d := e.device
	return fmt.Sprintf("cuda: %s, CUDA %s, cuDNN %d, %s", d.model, d.cudaVersion, d.dnn.version, e.precision)
}

// Close releases the GPU. The engine's replicas must be closed first.
func (e *Engine) Close() error {
	e.device.close()
	return nil
}

// Open implements engine.Engine.
func (e *Engine) Open(c engine.Config) (engine.Replica, error) {
	if err := c.Check(); err != nil {
		return nil, err
	}
	// lower.Check has the limits of the layers, such as the size of a pooling window. Computes knows the kinds that have kernels here.
	err := lower.Check(c.Network)
	if err == nil && !Computes(c.Network) {
		err = errors.New("this engine computes only convolutional networks with the pooling class and the heads linear, none and residual: use xla, onednn or gorgonia")
	}
	if err == nil {
		err = e.device.enter()
	}
	if err != nil {
		return nil, fmt.Errorf("cuda: opening %s: %w", c.Network.Name, err)
	}
	defer e.device.leave()
	r, err := open(e.device, c, e.precision)
	if err != nil {
		return nil, fmt.Errorf("cuda: opening %s: %w", c.Network.Name, err)
	}
	return r, nil
}
