package model

import (
	"cmp"
	"fmt"
	"math"
)

// A row of tokens is a Shape of C channels, H tokens and width 1, so a layer that works on every pixel of a feature map works
// on every token, too. A row is one image's activations.
//
// The types of this file are layers, which only describe a computation. Each has two methods. Output returns the shape of an output row.
// assemble checks the shape of the input, and declares the layer's parameters. It stores their indices in Network.Params in the fields of
// type Ref, or None for a parameter that the layer lacks.
//
// b.param(name, start, decay, shape...) declares one parameter. It starts at Zero, at One, or Small, which is normal with the deviation
// 0.02. decay says whether weight decay applies.

// LayerNormEps is added to variances by LayerNorm, unless LayerNorm.Eps is set.
const LayerNormEps = 1e-6

// Tokens turns a grid of patches into a sequence: a class token, Registers further tokens and the patches in
// row-major order, C x H x W to C x (1+Registers+H*W) x 1. A learned position embedding is added to the class token and to
// every patch. Parameters are "cls_token", "reg_token" and "pos_embed", as in timm.
type Tokens struct {
	Channels, Registers       int
	Classless                 bool // no class token
	Unplaced                  bool // no position embeddings
	Class, Register, Position Ref  // 1 x 1 x C, 1 x Registers x C, 1 x (1+H*W) x C, or None
}

// Before is the number of tokens before the patches.
func (t *Tokens) Before() int { return t.classTokens() + t.Registers }

// classTokens is the number of class tokens, 1 or 0.
func (t *Tokens) classTokens() int {
	if t.Classless {
		return 0
	}
	return 1
}

// LayerNorm normalises the channels of each pixel by themselves, then scales by W and shifts by B per channel.
type LayerNorm struct {
	Name     string
	Channels int
	Eps      float64 // added to variances; LayerNormEps by default
	W, B     Ref
	Plain    bool // the norm neither scales nor shifts, and W and B are None
}

// GELU is x times the normal distribution function of x, or, where Slope is not 0, times an approximation of it,
// 1 / (1 + exp(-Slope x - Cube x^3)).
type GELU struct{ Slope, Cube float64 }

// quickGELU is CLIP's approximation, and tanhGELU is SigLIP's: 1 + tanh(y) is twice the logistic function of 2 y.
var (
	quickGELU = GELU{Slope: 1.702}
	tanhGELU  = GELU{Slope: tanhSlope, Cube: 0.044715 * tanhSlope}
)

// tanhSlope is 2 sqrt(2/pi): twice the factor in the usual approximation, tanh(sqrt(2/pi) (x + 0.044715 x^3)).
const tanhSlope = 2 * math.Sqrt2 / math.SqrtPi

// Scale multiplies each channel by W ("layer scale").
type Scale struct {
	Name     string
	Channels int
	W        Ref
}

// Attention lets every pixel of a row attend to all of them: softmax(Q K^T / sqrt(C/Heads)) V for each head. It
// takes queries, keys and values, 3 C channels in this order, and gives C. Each head has an equal range of the C channels.
type Attention struct {
	Name  string
	Heads int
}

// Rotary is the rotary position embedding, which is DINOv3's only position information. It rotates the queries and keys of the
// patches by angles that depend on the patch's position. It leaves the values, and the first Skip tokens, as they are. Its input is
// that of an Attention with the same Heads. In a head of headSize channels, the channels c and c + headSize/2 are the coordinates
// of a point in the plane, which is rotated about the origin; see Angles.
type Rotary struct {
	Name        string
	Heads, Skip int
	Columns     int // patches in a row of the image; 0 for a square
}

// grid returns the rows and columns of a grid with the given number of patches.
func (r *Rotary) grid(patches int) (rows, columns int) {
	columns = cmp.Or(r.Columns, int(math.Round(math.Sqrt(float64(patches)))))
	return patches / columns, columns
}

// Angles returns the rotation angles in radians for each patch of a row of tokens, in row-major order, and for each of the
// headSize/2 points of a head. tokens includes the Skip tokens before the patches.
// The first half of the points rotate by the patch's vertical position, the second by its horizontal position.
// For a position y from -1 to 1, the angle of point i of a half is 2 pi y / 100^(4 i / headSize).
func (r *Rotary) Angles(tokens, headSize int) [][]float64 {
	patches := tokens - r.Skip
	rows, columns := r.grid(patches)
	extents := [2]int{rows, columns}
	angles := make([][]float64, patches)
	for patch := range angles {
		angles[patch] = make([]float64, headSize/2)
		for axis, index := range [2]int{patch / columns, patch % columns} {
			position := (2*float64(index)+1)/float64(extents[axis]) - 1 // the centre of the patch, from -1 to 1
			for i := range headSize / 4 {
				angles[patch][axis*headSize/4+i] = 2 * math.Pi * position / math.Pow(100, 4*float64(i)/float64(headSize))
			}
		}
	}
	return angles
}

// AttentionPool lets one learned query attend to every pixel, head by head: it takes keys and values, 2 C channels in
// this order, and gives a vector of C. The query is Q times a learned vector plus B. Parameters are "latent",
// "q.weight" and "q.bias", as in timm.
type AttentionPool struct {
	Name         string
	Heads        int
	Latent, Q, B Ref // 1 x 1 x C, C x C, C
}

// PoolTokens gives the class token, the mean of the patches, or both concatenated in this order. Skip is the number of
// tokens before the patches.
type PoolTokens struct {
	Skip        int
	Class, Mean bool
}

func (t *Tokens) Output(in Shape) Shape      { return Shape{in.C, t.Before() + in.H*in.W, 1} }
func (*LayerNorm) Output(in Shape) Shape     { return in }
func (*GELU) Output(in Shape) Shape          { return in }
func (*Scale) Output(in Shape) Shape         { return in }
func (*Attention) Output(in Shape) Shape     { return Shape{in.C / 3, in.H, in.W} }
func (*Rotary) Output(in Shape) Shape        { return in }
func (*AttentionPool) Output(in Shape) Shape { return Shape{in.C / 2, 1, 1} }

func (p *PoolTokens) Output(in Shape) Shape {
	if p.Class && p.Mean {
		return Shape{2 * in.C, 1, 1}
	}
	return Shape{in.C, 1, 1}
}

func (t *Tokens) assemble(b *builder, in Shape) error {
	if t.Channels != in.C || t.Registers < 0 {
		return fmt.Errorf("%d registers and tokens of %d channels cannot be made of %v", t.Registers, t.Channels, in)
	}
	b.tokens = true // This becomes Network.Tokens, which marks a vision transformer.
	t.Class, t.Register, t.Position = None, None, None
	if !t.Classless {
		t.Class = b.param("cls_token", Small, noDecay, 1, 1, in.C)
	}
	if t.Registers > 0 {
		t.Register = b.param("reg_token", Small, noDecay, 1, t.Registers, in.C)
	}
	if !t.Unplaced {
		t.Position = b.param("pos_embed", Small, noDecay, 1, t.classTokens()+in.H*in.W, in.C)
	}
	return nil
}

func (n *LayerNorm) assemble(b *builder, in Shape) error {
	if n.Channels != in.C {
		return fmt.Errorf("layer %s: a layer norm of %d channels cannot take %v", n.Name, n.Channels, in)
	}
	n.Eps = cmp.Or(n.Eps, LayerNormEps)
	n.W, n.B = None, None
	if !n.Plain {
		n.W, n.B = b.scaleShift(n.Name, n.Channels) // declares NAME.weight and NAME.bias
	}
	return nil
}

func (*GELU) assemble(*builder, Shape) error { return nil }

func (s *Scale) assemble(b *builder, in Shape) error {
	if s.Channels != in.C {
		return fmt.Errorf("layer %s: a scale of %d channels cannot take %v", s.Name, s.Channels, in)
	}
	s.W = b.param(s.Name+".gamma", One, noDecay, s.Channels)
	return nil
}

func (a *Attention) assemble(_ *builder, in Shape) error {
	if a.Heads < 1 || in.C%(3*a.Heads) != 0 {
		return fmt.Errorf("layer %s: %d heads cannot divide the queries, keys and values of %v", a.Name, a.Heads, in)
	}
	return nil
}

func (r *Rotary) assemble(_ *builder, in Shape) error {
	patches := in.H*in.W - r.Skip
	rows, columns := r.grid(max(patches, 1))
	// The channels are queries, keys and values, and each head needs a multiple of 4: two coordinates for each of two directions.
	headsFit := r.Heads >= 1 && in.C%(3*4*r.Heads) == 0
	// The patches must fill the grid exactly, which must be square unless Columns is given.
	gridFits := r.Skip >= 0 && patches >= 1 && rows*columns == patches && (r.Columns > 0 || r.Columns == 0 && rows == columns)
	if !headsFit || !gridFits {
		return fmt.Errorf("layer %s: the positions of a grid of patches, behind %d tokens, cannot turn %d heads of %v", r.Name, r.Skip, r.Heads, in)
	}
	return nil
}

func (a *AttentionPool) assemble(b *builder, in Shape) error {
	if a.Heads < 1 || in.C%(2*a.Heads) != 0 {
		return fmt.Errorf("layer %s: %d heads cannot divide the keys and values of %v", a.Name, a.Heads, in)
	}
	a.Latent = b.param(a.Name+".latent", Small, noDecay, 1, 1, in.C/2)
	a.Q = b.param(a.Name+".q.weight", Small, withDecay, in.C/2, in.C/2)
	a.B = b.param(a.Name+".q.bias", Zero, noDecay, in.C/2)
	return nil
}

func (p *PoolTokens) assemble(_ *builder, in Shape) error {
	if p.Skip < 0 || in.H*in.W <= p.Skip || !p.Class && !p.Mean {
		return fmt.Errorf("a pooling of class token and patches behind %d tokens cannot take %v", p.Skip, in)
	}
	return nil
}
