package model

import (
	"cmp"
	"fmt"
	"reflect"

	"github.com/metrixml/metrix/internal/message/errprefix"
)

// maxFloats bounds one row and the whole parameter block: 2^31 floats are 8 GiB.
const maxFloats = 1 << 31

// builder lays parameters out while the layers are walked in canonical order. Parameters lie one after the other in one block
// of floats, and buffers in another. Each layer's assemble method checks its input shape, appends its parameters, and keeps
// their indices in these lists, of type Ref, in the layer's own fields: W for a weight or scale, and B for a bias or shift.
// A buffer is state that is not trained, such as a running mean.
type builder struct {
	stage           Stage // the stage of the layers that are being assembled
	params, buffers []Param
	hasName         map[string]bool // the names of all parameters and buffers so far
	paramFloats     int             // size of the parameters so far, which is the offset of the next
	bufferFloats    int             // size of the buffers so far, which is the offset of the next
	// drops, external and tokens become the fields Drops, External and Tokens of the Network.
	drops    []float64 // the probability of stochastic depth of each residual block that has one
	external bool      // the network has an External layer
	tokens   bool      // the network has a Tokens layer, and so is a vision transformer
	err      error     // the first error in laying out a parameter or buffer; assembleLayer checks it after each layer
}

// Assemble makes a network of layers: it checks every layer against its input shape, lays the
// parameters out and sets the layers' Refs. The layers must not be used in another network. The
// head must end in a vector, normally through L2Norm. Errors name the layer.
func Assemble(name string, input Shape, backbone, head []Layer) (*Network, error) {
	if input.C < 1 || input.H < 1 || input.W < 1 {
		return nil, errprefix.Model.Errorf("%s: the input shape %v must be at least 1 in each extent", name, input)
	}
	b := &builder{hasName: map[string]bool{}}
	features, err := b.assembleLayers(Backbone, backbone, input)
	if err != nil {
		return nil, errprefix.Model.Errorf("%s: %w", name, err)
	}
	out, err := b.assembleLayers(Head, head, features)
	if err != nil {
		return nil, errprefix.Model.Errorf("%s: %w", name, err)
	}
	if out.H != 1 || out.W != 1 {
		return nil, errprefix.Model.Errorf("%s: the head ends in %v, but an embedding is a vector: pool or flatten before", name, out)
	}
	return &Network{
		Name: name, Input: input, Features: features, Dim: out.C,
		Params: b.params, Buffers: b.buffers, Backbone: backbone, Head: head, External: b.external, Tokens: b.tokens, Drops: b.drops,
	}, nil
}

// assembleLayers assembles a list of layers of stage s, and returns the shape of its output.
func (b *builder) assembleLayers(s Stage, layers []Layer, in Shape) (Shape, error) {
	b.stage = s
	for i, l := range layers {
		if l == nil {
			return in, fmt.Errorf("layer %d of the %v is nil", i, s)
		}
		out, err := b.assembleLayer(l, in)
		if err != nil {
			return in, err
		}
		in = out
	}
	return in, nil
}

// assembleLayer checks one layer against its input shape, lays out its parameters, and returns the shape of its output.
func (b *builder) assembleLayer(l Layer, in Shape) (Shape, error) {
	if err := l.assemble(b, in); err != nil {
		return in, err
	}
	if b.err != nil {
		return in, b.err
	}
	out := l.Output(in)
	// The division tests C x H x W against maxFloats without forming the whole product.
	if out.C < 1 || out.H < 1 || out.W < 1 || out.C > maxFloats || out.H*out.W > maxFloats/out.C {
		return in, fmt.Errorf("layer %s turns %v into %v, which is empty or too large", label(l), in, out)
	}
	return out, nil
}

// These constants are the values of the argument decay of param.
const (
	withDecay = true
	noDecay   = false
)

// param appends one parameter, and returns its index. decay says that weight decay applies. start is its initialisation: the constant
// Zero or One, or a normal distribution that is scaled by the fan-out (Kaiming) or has the deviation 0.02 (Small). Errors go to b.err.
func (b *builder) param(name string, start Start, decay bool, shape ...int) Ref {
	size := b.declare(name, shape)
	if b.paramFloats+size > maxFloats {
		b.err = cmp.Or(b.err, fmt.Errorf("parameter %s makes the network larger than %d floats", name, maxFloats))
	}
	b.params = append(b.params, Param{
		Name: name, Shape: shape, Offset: b.paramFloats, Size: size, Stage: b.stage, Decay: decay, Start: start,
	})
	b.paramFloats += size
	return Ref(len(b.params) - 1)
}

// buffer appends a vector that is state of the network but is not trained, such as a running mean.
func (b *builder) buffer(name string, start Start, size int) Ref {
	b.declare(name, []int{size})
	b.buffers = append(b.buffers, Param{
		Name: name, Shape: []int{size}, Offset: b.bufferFloats, Size: size, Stage: b.stage, Start: start,
	})
	b.bufferFloats += size
	return Ref(len(b.buffers) - 1)
}

// declare checks that the name of a parameter or buffer is new and its shape valid, and returns its size.
// It records a violation in b.err.
func (b *builder) declare(name string, shape []int) (size int) {
	if b.hasName[name] {
		b.err = cmp.Or(b.err, fmt.Errorf("two views are called %q: give the layers distinct names", name))
	}
	b.hasName[name] = true
	size = 1
	for _, d := range shape {
		if d < 1 || size > maxFloats/d {
			b.err = cmp.Or(b.err, fmt.Errorf("parameter %s has the impossible shape %v", name, shape))
			return 0
		}
		size *= d
	}
	return size
}

// label returns the Name of a layer, or its type if it has no such field. Errors and Spec.Cut name a layer by it.
// A Layer is always a pointer to a struct.
func label(l Layer) string {
	if name := reflect.ValueOf(l).Elem().FieldByName("Name"); name.IsValid() {
		return name.String()
	}
	return fmt.Sprintf("%T", l)
}

// checkWindow checks that the square window of a convolution or pooling is valid, and fits into the padded input.
func checkWindow(name string, kernel, stride, pad int, in Shape) error {
	if kernel < 1 || stride < 1 || pad < 0 || pad >= kernel {
		return fmt.Errorf("layer %s: kernel %d, stride %d, padding %d are impossible: need kernel >= 1, stride >= 1, 0 <= padding < kernel", name, kernel, stride, pad)
	}
	if in.H+2*pad < kernel || in.W+2*pad < kernel {
		return fmt.Errorf("layer %s: a window of %d does not fit into %v: use larger images", name, kernel, in)
	}
	return nil
}

func (c *Conv) assemble(b *builder, in Shape) error {
	if c.In != in.C || c.Out < 1 {
		return fmt.Errorf("layer %s: a convolution from %d to %d channels cannot take %v", c.Name, c.In, c.Out, in)
	}
	if err := checkWindow(c.Name, c.Kernel, c.Stride, c.Pad, in); err != nil {
		return err
	}
	c.W = b.param(c.Name+".weight", Kaiming, withDecay, c.Out, c.In, c.Kernel, c.Kernel)
	c.B = None // the Ref of a parameter that the layer does not have
	if c.Bias {
		c.B = b.param(c.Name+".bias", Zero, noDecay, c.Out)
	}
	return nil
}

func (d *Depthwise) assemble(b *builder, in Shape) error {
	if d.Channels != in.C || d.Kernel < 1 || d.Kernel%2 == 0 {
		return fmt.Errorf("layer %s: a depthwise convolution of %d channels with a window of %d cannot take %v", d.Name, d.Channels, d.Kernel, in)
	}
	d.W = b.param(d.Name+".weight", Small, withDecay, d.Channels, 1, d.Kernel, d.Kernel)
	d.B = b.param(d.Name+".bias", Zero, noDecay, d.Channels)
	return nil
}

// scaleShift lays out the two parameters of a norm.
func (b *builder) scaleShift(name string, channels int) (scale, shift Ref) {
	return b.param(name+".weight", One, noDecay, channels), b.param(name+".bias", Zero, noDecay, channels)
}

func (n *BatchNorm) assemble(b *builder, in Shape) error {
	if n.Channels != in.C {
		return fmt.Errorf("layer %s: a batch norm of %d channels cannot take %v", n.Name, n.Channels, in)
	}
	n.W, n.B = b.scaleShift(n.Name, n.Channels)
	n.Mean = b.buffer(n.Name+".running_mean", Zero, n.Channels)
	n.Var = b.buffer(n.Name+".running_var", One, n.Channels)
	return nil
}

func (n *GroupNorm) assemble(b *builder, in Shape) error {
	if n.Channels != in.C || n.Groups < 1 || n.Channels%n.Groups != 0 {
		return fmt.Errorf("layer %s: a group norm of %d channels in %d groups cannot take %v", n.Name, n.Channels, n.Groups, in)
	}
	n.W, n.B = b.scaleShift(n.Name, n.Channels)
	return nil
}

func (*ReLU) assemble(*builder, Shape) error { return nil }

func (m *MaxPool) assemble(_ *builder, in Shape) error {
	return checkWindow(m.Name, m.Kernel, m.Stride, m.Pad, in)
}

func (r *Residual) assemble(b *builder, in Shape) error {
	if r.Drop < 0 || r.Drop >= 1 {
		return fmt.Errorf("layer %s: a branch cannot be left out with probability %v", r.Name, r.Drop)
	}
	// Drop is the probability of stochastic depth. DropAt is the layer's index in the network's list of these probabilities.
	if r.Drop > 0 {
		r.DropAt = len(b.drops)
		b.drops = append(b.drops, r.Drop)
	}
	// Both branches take the block's input, and their outputs are added. An empty shortcut passes the input on.
	mainShape, err := b.assembleLayers(b.stage, r.Main, in)
	if err != nil {
		return err
	}
	shortcutShape, err := b.assembleLayers(b.stage, r.Shortcut, in)
	if err != nil {
		return err
	}
	if mainShape != shortcutShape {
		return fmt.Errorf("layer %s: the main branch gives %v and the shortcut %v: they cannot be added", r.Name, mainShape, shortcutShape)
	}
	return nil
}

func (*AvgMaxPool) assemble(*builder, Shape) error    { return nil }
func (*GlobalMaxPool) assemble(*builder, Shape) error { return nil }

func (l *Linear) assemble(b *builder, in Shape) error {
	inputs, start := in.Size(), Kaiming
	// With Each the layer maps the channels of every position separately; otherwise it takes the whole input as one vector.
	if l.Each {
		inputs, start = in.C, Small
	}
	if l.Zero {
		start = Zero
	}
	if l.In != inputs || l.Out < 1 {
		return fmt.Errorf("layer %s: a linear layer from %d to %d values cannot take %v", l.Name, l.In, l.Out, in)
	}
	l.W = b.param(l.Name+".weight", start, withDecay, l.Out, l.In)
	l.B = None
	if l.Bias {
		l.B = b.param(l.Name+".bias", Zero, noDecay, l.Out)
	}
	return nil
}

func (*L2Norm) assemble(_ *builder, in Shape) error {
	if in.H != 1 || in.W != 1 {
		return fmt.Errorf("an L2 norm takes a vector, not %v: pool before", in)
	}
	return nil
}

// assemble lays out the parameters that the user has declared. An engine computes an External layer by a function that the user has
// registered, so its input shape cannot be checked here.
func (e *External) assemble(b *builder, _ Shape) error {
	b.external = true
	e.Refs = make([]Ref, len(e.Params))
	for i, p := range e.Params {
		e.Refs[i] = b.param(e.Name+"."+p.Name, p.Start, p.Decay, p.Shape...)
	}
	return nil
}
