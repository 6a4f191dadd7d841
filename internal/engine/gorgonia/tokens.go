package gorgonia

import (
	"math"
	"slices"

	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/model"
	gg "gorgonia.org/gorgonia"
)

// tokens adds the class token, the registers and the position embeddings to a grid of patches. The output has the class token, if
// there is one, then the registers, and then the patches. Registers get no position. Values are [row][channel][token], while a
// parameter is [vector][channel], with one vector for each token that it is added to.
func (p assembler) tokens(l *model.Tokens, x *gg.Node, in model.Shape) (*gg.Node, error) {
	// area is the number of patches. A sequence has its tokens along H, and l.Before() is the number of those that precede the patches.
	area, allTokens, firstPatch := in.H*in.W, l.Output(in).H, l.Before()
	classTokens := firstPatch - l.Registers // 0 or 1
	// refs are the parameters that the layer has.
	refs := slices.DeleteFunc([]model.Ref{l.Class, l.Position, l.Register}, func(r model.Ref) bool { return r == model.None })
	// eachRun calls do for each run of consecutive tokens that a parameter is added to. do gets the index of the run's first token,
	// the index of the parameter's vector for that token, and the length of the run.
	eachRun := func(ref model.Ref, do func(token, vector, length int)) {
		switch ref {
		case l.Class:
			do(0, 0, 1)
		case l.Register:
			do(classTokens, 0, l.Registers)
		default: // The position embeddings go to the class token, if there is one, and to the patches.
			do(0, 0, classTokens)
			do(firstPatch, classTokens, area)
		}
	}
	// learned lists the parameters on which the output depends. run is the forward pass, and values[0] is its input, x.
	o := &op{name: "tokens", out: p.batchShape(l.Output(in)), learned: refs}
	o.run = func(y []float32, values [][]float32) error {
		parallel.For(p.net.threads, p.n*in.C, func(_, plane int) {
			dst, c := y[plane*allTokens:][:allTokens], plane%in.C
			clear(dst[:firstPatch])
			copy(dst[firstPatch:], values[0][plane*area:][:area])
			for _, ref := range refs {
				vectors := p.net.param(ref)
				eachRun(ref, func(token, vector, length int) {
					for t := range length {
						dst[token+t] += vectors[(vector+t)*in.C+c]
					}
				})
			}
		})
		return nil
	}
	// The gradient of a parameter's vector is dy at its token, summed over the rows. addGradient skips frozen parameters.
	backward := func(dx []float32, from [][]float32) {
		dy := from[0]
		for _, ref := range refs {
			p.addGradient(ref, func(dst []float32) {
				eachRun(ref, func(token, vector, length int) {
					parallel.For(p.net.threads, in.C, func(_, c int) {
						for t := range length {
							var sum float64
							for i := range p.n {
								sum += float64(dy[(i*in.C+c)*allTokens+token+t])
							}
							dst[(vector+t)*in.C+c] += float32(sum)
						}
					})
				})
			})
		}
		// The loop does nothing if x needs no gradient, since dx is then nil.
		for plane := range len(dx) / area {
			copy(dx[plane*area:][:area], dy[plane*allTokens+firstPatch:])
		}
	}
	o.diff = func(inputs gg.Nodes, _, dy *gg.Node) (gg.Nodes, error) {
		// p.back adds an op for the gradient with respect to inputs[0], which calls backward with the value of dy.
		return p.back("tokens", inputs[0], backward, dy)
	}
	return p.apply(o, x)
}

// scale adds a layer that multiplies each channel by a learned factor (LayerScale).
func (p assembler) scale(l *model.Scale, x *gg.Node, in model.Shape) (*gg.Node, error) {
	area := in.H * in.W
	multiply := func(dst, src, w []float32) {
		parallel.For(p.net.threads, p.n*in.C, func(_, plane int) {
			for j, v := range src[plane*area:][:area] {
				dst[plane*area+j] = w[plane%in.C] * v
			}
		})
	}
	// p.weighted builds a layer from three kernels, here without a bias. The gradient of a factor is the sum of x dy over its channel.
	return p.weighted(weighted{
		name: l.Name, w: l.W, b: model.None, out: in, forward: multiply,
		weightGrad: func(dw, x, dy []float32) {
			for c := range dw {
				var sum float64
				for i := range p.n {
					at := (i*in.C + c) * area
					sum += dotSums(x[at:][:area], dy[at:][:area]).dot
				}
				dw[c] += float32(sum)
			}
		},
		inputGrad: func(dx, w, dy []float32) { multiply(dx, dy, w) },
	}, x)
}

// gelu adds the activation GELU: x times the normal distribution function of x, or times an approximation of it.
func (p assembler) gelu(l *model.GELU, x *gg.Node, in model.Shape) (*gg.Node, error) {
	// factor returns f, by which v is multiplied, and rest, which is v times the derivative of f. So the derivative of v f is f + rest.
	// A Slope of 0 selects the exact function. The approximations are the logistic function of Slope v + Cube v^3.
	factor := func(v float64) (f, rest float64) {
		if l.Slope == 0 {
			return 0.5 * math.Erfc(-v/math.Sqrt2), v * math.Exp(-v*v/2) / math.Sqrt(2*math.Pi)
		}
		f = 1 / (1 + math.Exp(-v*(l.Slope+l.Cube*v*v)))
		return f, v * f * (1 - f) * (l.Slope + 3*l.Cube*v*v)
	}
	// spans divides the values among the threads.
	forward := func(y, x []float32) {
		spans(p.net.threads, len(y), func(lo, hi int) {
			for i, v := range x[lo:hi] {
				f, _ := factor(float64(v))
				y[lo+i] = float32(float64(v) * f)
			}
		})
	}
	return p.unary("gelu", x, in, forward, func(dx, x, dy []float32) {
		spans(p.net.threads, len(dx), func(lo, hi int) {
			for i, v := range x[lo:hi] {
				f, rest := factor(float64(v))
				dx[lo+i] = float32(float64(dy[lo+i]) * (f + rest))
			}
		})
	})
}

// poolTokens adds the pooling of class token and patches. The output has the class token if l.Class is set, and then, if l.Mean is
// set, the mean of the tokens from l.Skip on.
func (p assembler) poolTokens(l *model.PoolTokens, x *gg.Node, in model.Shape) (*gg.Node, error) {
	tokenCount, out := in.H*in.W, l.Output(in)
	meanWeight := 1 / float64(tokenCount-l.Skip)
	// meanIndex returns the index in the output of the mean of channel c of row i. The means are the last in.C values of a row.
	meanIndex := func(i, c int) int { return i*out.C + out.C - in.C + c }
	forward := func(y, x []float32) {
		for plane := range p.n * in.C {
			i, c, tokens := plane/in.C, plane%in.C, x[plane*tokenCount:][:tokenCount]
			if l.Class {
				y[i*out.C+c] = tokens[0]
			}
			if l.Mean {
				var sum float64
				for _, v := range tokens[l.Skip:] {
					sum += float64(v)
				}
				y[meanIndex(i, c)] = float32(sum * meanWeight)
			}
		}
	}
	// A layer without parameters never gets a nil dx: if its input needs no gradient, its backward kernel is not run at all.
	return p.unary("pool", x, out, forward, func(dx, _, dy []float32) {
		clear(dx)
		for plane := range p.n * in.C {
			i, c, tokens := plane/in.C, plane%in.C, dx[plane*tokenCount:][:tokenCount]
			if l.Mean {
				for t := l.Skip; t < tokenCount; t++ {
					tokens[t] = float32(float64(dy[meanIndex(i, c)]) * meanWeight)
				}
			}
			if l.Class {
				tokens[0] += dy[i*out.C+c]
			}
		}
	})
}

// pad adds a layer that puts l.Before zeros before each row, and l.After zeros after it. A row is here a vector of in.C values.
func (p assembler) pad(l *model.Pad, x *gg.Node, in model.Shape) (*gg.Node, error) {
	out := l.Output(in)
	forward := func(y, x []float32) {
		clear(y)
		for i := range p.n {
			copy(y[i*out.C+l.Before:], x[i*in.C:][:in.C])
		}
	}
	return p.unary("pad", x, out, forward, func(dx, _, dy []float32) {
		for i := range p.n {
			copy(dx[i*in.C:][:in.C], dy[i*out.C+l.Before:])
		}
	})
}

// drop adds stochastic depth: it multiplies each row by its factor, which is 0 if the row skips the residual branch. branch is the
// index of that branch among those that can be dropped. p.depthFactors has the factors as [branch][row], or is nil for all ones. It is set
// before each forward pass, from engine.Forward.Keep.
func (p assembler) drop(branch int, x *gg.Node, shape model.Shape) (*gg.Node, error) {
	size := shape.Size()
	multiply := func(dst, src []float32) {
		for i := range p.n {
			factor := float32(1)
			if p.depthFactors != nil {
				factor = p.depthFactors[branch*p.n+i]
			}
			for j, v := range src[i*size:][:size] {
				dst[i*size+j] = factor * v
			}
		}
	}
	return p.unary("drop", x, shape, multiply, func(dx, _, dy []float32) { multiply(dx, dy) })
}
