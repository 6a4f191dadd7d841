package xla

import "errors"

// invocation is a program in the making together with its arguments.
type invocation struct {
	*builder
	device         *client
	arguments, own []handle // own are those of this invocation alone
	zero           tensor   // see rounded
	err            error
}

func newInvocation(c *client) *invocation {
	return &invocation{builder: &builder{function: &function{}, precision: "HIGHEST"}, device: c}
}

// argument gives the program a vector of the device.
func (v *invocation) argument(kind string, n int, x handle) tensor {
	v.arguments = append(v.arguments, x)
	return v.input(kind, n)
}

// send gives it a vector of the host.
func send[E element](v *invocation, x []E) tensor {
	sent, err := upload(v.device, x)
	v.err, v.own = errors.Join(v.err, err), append(v.own, sent)
	kind, _ := kindOf[E]()
	return v.argument(kind, len(x), sent)
}

// constant gives it a number that stays on the device. Unlike a literal, it leaves the program the same for all values.
func (v *invocation) constant(n int) tensor {
	sent, err := v.device.resident(n)
	v.err = errors.Join(v.err, err)
	return v.argument("i32", 1, sent)
}

// resident returns a vector of one number, which is uploaded once and lives as long as the client.
func (c *client) resident(n int) (handle, error) {
	key := [2]any{c.device, n}
	if sent, ok := c.constants.Load(key); ok {
		return sent.(handle), nil
	}
	own, err := upload(c, []int32{int32(n)})
	if err != nil {
		return nil, err
	}
	sent, known := c.constants.LoadOrStore(key, own)
	if known {
		c.free(own)
	}
	return sent.(handle), nil
}

func (v *invocation) sendZero() {
	if v.zero.from == nil {
		v.zero = v.constant(0)
	}
}

// times multiplies and rounds before anything is added.
func (v *invocation) times(x, y tensor) tensor { return v.rounded(v.do("multiply", x, y)) }

// rounded keeps the compiler from computing x together with what follows, which rounds once instead of twice: it
// applies an exclusive or with zeros that the compiler does not know.
func (v *invocation) rounded(x tensor) tensor {
	v.sendZero()
	bits := v.op("bitcast_convert", "", "i"+x.kind[1:], x.dims, x)
	bits = v.do("xor", bits, v.spread(v.as(bits.kind, v.reshape(v.zero)), bits))
	return v.op("bitcast_convert", "", x.kind, x.dims, bits)
}

// run starts the program, which returns results, and frees what is of this invocation alone.
func (v *invocation) run(results ...tensor) ([]handle, error) { return v.start(v.program(results...)) }

// start is run of a program that has been written for the same arguments.
func (v *invocation) start(p program) ([]handle, error) {
	defer func() { v.device.free(v.own...) }()
	if v.err != nil {
		return nil, v.err
	}
	return v.device.run(p, v.arguments...)
}
