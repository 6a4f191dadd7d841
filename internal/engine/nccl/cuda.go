package nccl

import "fmt"

// Contexts are the primary CUDA contexts of some GPUs. NCCL gives a rank the GPU whose context is current on the calling thread.
type Contexts struct {
	set     func(context uintptr) int32
	release func(device int32) int32

	devices  []int32
	contexts []uintptr
}

// RetainContexts retains the primary contexts of the GPUs with the given ordinals. XLA computes in the same contexts.
func RetainContexts(ordinals []int) (*Contexts, error) {
	c := new(Contexts)
	var find func(device *int32, ordinal int32) int32
	var retain func(context *uintptr, device int32) int32
	err := bind("libcuda.so.1", map[string]any{
		"cuDeviceGet": &find, "cuDevicePrimaryCtxRetain": &retain, "cuDevicePrimaryCtxRelease_v2": &c.release, "cuCtxSetCurrent": &c.set,
	})
	if err != nil {
		return nil, fmt.Errorf("NCCL needs NVIDIA's driver: %w", err)
	}
	for _, ordinal := range ordinals {
		var device int32
		var context uintptr
		code := find(&device, int32(ordinal))
		if code == 0 {
			code = retain(&context, device)
		}
		if code != 0 {
			c.close()
			return nil, fmt.Errorf("GPU %d has no CUDA context: error %d of the driver", ordinal, code)
		}
		c.devices = append(c.devices, device)
		c.contexts = append(c.contexts, context)
	}
	return c, nil
}

// enter makes the context of device d current. The receiver is nil if the devices are not GPUs, and enter then does nothing.
func (c *Contexts) enter(d int) error {
	if c == nil {
		return nil
	}
	if code := c.set(c.contexts[d]); code != 0 {
		return fmt.Errorf("cuCtxSetCurrent: error %d of the driver", code)
	}
	return nil
}

func (c *Contexts) close() {
	if c == nil {
		return
	}
	for _, device := range c.devices {
		c.release(device) // XLA keeps its own reference, so a failure loses nothing
	}
}
