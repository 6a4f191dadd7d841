package xla

import "errors"

// invocation is a program that is being written, together with the buffers of its arguments.
type invocation struct {
	*builder
	device                 *client
	arguments, temporaries []handle // start frees the temporaries after the launch
	zero                   tensor   // see preventFusion
	err                    error
}

func newInvocation(c *client) *invocation {
	return &invocation{builder: &builder{function: &function{}, precision: highestPrecision}, device: c}
}

// argument gives the program a vector that is on the device.
func (v *invocation) argument(kind string, n int, x handle) tensor {
	v.arguments = append(v.arguments, x)
	return v.input(kind, n)
}

// uploadArgument uploads a vector from the host, and gives it to the program as an argument.
func uploadArgument[E element](v *invocation, x []E) tensor {
	sent, err := upload(v.device, x)
	v.err = errors.Join(v.err, err)
	v.temporaries = append(v.temporaries, sent)
	kind, _ := kindOf[E]()
	return v.argument(kind, len(x), sent)
}

// scalarArgument gives the program a number that stays on the device. Unlike a literal, it leaves the program's text the same for all values.
func (v *invocation) scalarArgument(n int) tensor {
	sent, err := v.device.residentInt(n)
	v.err = errors.Join(v.err, err)
	return v.argument("i32", 1, sent)
}

// residentInt returns a vector of one number, which is uploaded once and lives as long as the client.
func (c *client) residentInt(n int) (handle, error) {
	key := [2]any{c.device, n}
	if sent, ok := c.constants.Load(key); ok {
		return sent.(handle), nil
	}
	uploaded, err := upload(c, []int32{int32(n)})
	if err != nil {
		return nil, err
	}
	sent, known := c.constants.LoadOrStore(key, uploaded)
	if known {
		c.free(uploaded)
	}
	return sent.(handle), nil
}

// sendZero gives the program the zero that preventFusion needs, once.
func (v *invocation) sendZero() {
	if !v.zero.exists() {
		v.zero = v.scalarArgument(0)
	}
}

// roundedProduct multiplies, and rounds the product before anything is added to it. That prevents a fused multiply-add.
func (v *invocation) roundedProduct(x, y tensor) tensor {
	return v.preventFusion(v.do("multiply", x, y))
}

// preventFusion keeps the compiler from fusing x with the next operation, which would round once instead of twice. To that end, it
// applies an exclusive or with a zero whose value the compiler does not know.
func (v *invocation) preventFusion(x tensor) tensor {
	v.sendZero()
	bits := v.op("bitcast_convert", "", "i"+x.dtype[1:], x.dims, x)
	bits = v.do("xor", bits, v.broadcast(v.convert(bits.dtype, v.reshape(v.zero)), bits))
	return v.op("bitcast_convert", "", x.dtype, x.dims, bits)
}

// run starts the program with the given results, and frees the buffers that belong only to this invocation.
func (v *invocation) run(results ...tensor) ([]handle, error) { return v.start(v.program(results...)) }

// start is like run, for a program that has already been written for the same arguments.
func (v *invocation) start(p program) ([]handle, error) {
	defer func() { v.device.free(v.temporaries...) }()
	if v.err != nil {
		return nil, v.err
	}
	return v.device.run(p, v.arguments...)
}
