package enginetest

import (
	"math"

	"github.com/metrixml/metrix/model"
)

// tokens puts the class token and the registers before the pixels of a feature map, and adds the position embeddings.
func (e *evaluation) tokens(l *model.Tokens, x rows) (rows, back) {
	y := newRows(x.n, l.Output(x.shape))
	area, count := x.shape.H*x.shape.W, y.shape.H
	skip := count - area
	class := skip - l.Registers
	// each calls do for every parameter value that is added to channel c of token t.
	each := func(do func(view []float64, i, c, t int), view func(model.Ref) []float64) {
		for c := range l.Channels {
			if l.Class != model.None {
				do(view(l.Class), c, c, 0)
			}
			for r := range l.Registers {
				do(view(l.Register), r*l.Channels+c, c, class+r)
			}
			if l.Position == model.None {
				continue
			}
			for i := range class {
				do(view(l.Position), i*l.Channels+c, c, i)
			}
			for p := range area {
				do(view(l.Position), (class+p)*l.Channels+c, c, skip+p)
			}
		}
	}
	for i, v := range x.v {
		y.v[i/area*count+skip+i%area] = v
	}
	each(func(view []float64, i, c, t int) {
		for n := range x.n {
			y.v[y.at(n, c, t, 0)] += view[i]
		}
	}, e.param)
	return y, func(dy rows) rows {
		dx := newRows(x.n, x.shape)
		for i := range dx.v {
			dx.v[i] = dy.v[i/area*count+skip+i%area]
		}
		each(func(view []float64, i, c, t int) {
			for n := range x.n {
				view[i] += dy.v[dy.at(n, c, t, 0)]
			}
		}, e.grad)
		return dx
	}
}

// layerNorm normalises the channels of each pixel.
func (e *evaluation) layerNorm(l *model.LayerNorm, x rows) (rows, back) {
	area := x.shape.H * x.shape.W
	pixel := func(i int) int { return i/x.shape.Size()*area + i%area }
	mean, variance := statistics(x.v, x.n*area, pixel)
	return e.normalise(x, pixel, l.W, l.B, mean, variance, l.Eps, true)
}

func (e *evaluation) scale(l *model.Scale, x rows) (rows, back) {
	area := x.shape.H * x.shape.W
	w, y := e.param(l.W), newRows(x.n, x.shape)
	for i, v := range x.v {
		y.v[i] = w[i/area%l.Channels] * v
	}
	return y, func(dy rows) rows {
		dx := newRows(x.n, x.shape)
		for i, d := range dy.v {
			dx.v[i] = w[i/area%l.Channels] * d
			e.grad(l.W)[i/area%l.Channels] += x.v[i] * d
		}
		return dx
	}
}

func gelu(l *model.GELU, x rows) (rows, back) {
	// factor is what x is multiplied by, and its derivative.
	factor := func(v float64) (f, slope float64) {
		if l.Slope == 0 {
			return 0.5 * math.Erfc(-v/math.Sqrt2), math.Exp(-v*v/2) / math.Sqrt(2*math.Pi)
		}
		f = 1 / (1 + math.Exp(-l.Slope*v-l.Cube*v*v*v))
		return f, f * (1 - f) * (l.Slope + 3*l.Cube*v*v)
	}
	y := newRows(x.n, x.shape)
	for i, v := range x.v {
		f, _ := factor(v)
		y.v[i] = v * f
	}
	return y, func(dy rows) rows {
		dx := newRows(x.n, x.shape)
		for i, v := range x.v {
			f, slope := factor(v)
			dx.v[i] = dy.v[i] * (f + v*slope)
		}
		return dx
	}
}

// rotary turns queries and keys of patches. The way back turns the other way.
func rotary(l *model.Rotary, x rows) (rows, back) {
	channels, tokens := x.shape.C/3, x.shape.H*x.shape.W
	size, angles := channels/l.Heads, l.Angles(tokens, channels/l.Heads)
	turn := func(x rows, way float64) rows {
		y := rows{x.n, x.shape, append([]float64{}, x.v...)}
		for n := range x.n {
			for first := 0; first < 2*channels; first += size {
				for p, by := range angles {
					for i, angle := range by {
						a, b := x.at(n, first+i, l.Skip+p, 0), x.at(n, first+i+size/2, l.Skip+p, 0)
						sin, cos := math.Sincos(way * angle)
						y.v[a], y.v[b] = cos*x.v[a]-sin*x.v[b], sin*x.v[a]+cos*x.v[b]
					}
				}
			}
		}
		return y
	}
	return turn(x, 1), func(dy rows) rows { return turn(dy, -1) }
}

// attentionPool is an attention in which every pixel asks the same, and the answer is that to the first.
func (e *evaluation) attentionPool(l *model.AttentionPool, x rows) (rows, back) {
	c, area := x.shape.C/2, x.shape.H*x.shape.W
	latent, w, b := e.param(l.Latent), e.param(l.Q), e.param(l.B)
	all := newRows(x.n, model.Shape{C: 3 * c, H: area, W: 1})
	for n := range x.n {
		for i := range c {
			q := b[i]
			for j, v := range latent {
				q += w[i*c+j] * v
			}
			for t := range area {
				all.v[all.at(n, i, t, 0)] = q
			}
		}
		copy(all.v[all.at(n, c, 0, 0):], x.v[n*x.shape.Size():][:x.shape.Size()])
	}
	every, back := attention(&model.Attention{Heads: l.Heads}, all)
	y := newRows(x.n, model.Shape{C: c, H: 1, W: 1})
	for i := range y.v {
		y.v[i] = every.v[i*area]
	}
	return y, func(dy rows) rows {
		d := newRows(x.n, every.shape)
		for i, v := range dy.v {
			d.v[i*area] = v
		}
		d = back(d)
		dx := newRows(x.n, x.shape)
		for n := range x.n {
			copy(dx.v[n*x.shape.Size():][:x.shape.Size()], d.v[d.at(n, c, 0, 0):])
			for i := range c {
				dq := d.v[d.at(n, i, 0, 0)]
				e.grad(l.B)[i] += dq
				for j, v := range latent {
					e.grad(l.Q)[i*c+j] += dq * v
					e.grad(l.Latent)[j] += dq * w[i*c+j]
				}
			}
		}
		return dx
	}
}

// attention compares every pixel with every other, head by head.
func attention(l *model.Attention, x rows) (rows, back) {
	y := newRows(x.n, l.Output(x.shape))
	area, size := x.shape.H*x.shape.W, y.shape.C/l.Heads
	scale := 1 / math.Sqrt(float64(size))
	// at is the first pixel of a channel of the queries (0), keys (1) or values (2) of a head.
	at := func(n, kind, head, c int) int { return x.at(n, kind*y.shape.C+head*size+c, 0, 0) }
	weights := make([]float64, x.n*l.Heads*area*area)
	for n := range x.n {
		for h := range l.Heads {
			for i := range area {
				p := weights[((n*l.Heads+h)*area+i)*area:][:area]
				var sum float64
				for j := range p {
					for c := range size {
						p[j] += scale * x.v[at(n, 0, h, c)+i] * x.v[at(n, 1, h, c)+j]
					}
					p[j] = math.Exp(p[j])
					sum += p[j]
				}
				for j := range p {
					p[j] /= sum
					for c := range size {
						y.v[y.at(n, h*size+c, 0, 0)+i] += p[j] * x.v[at(n, 2, h, c)+j]
					}
				}
			}
		}
	}
	return y, func(dy rows) rows {
		dx := newRows(x.n, x.shape)
		dp := make([]float64, area)
		for k := range x.n * l.Heads * area {
			n, h, i := k/area/l.Heads, k/area%l.Heads, k%area
			p := weights[k*area:][:area]
			var dot float64
			for j := range p {
				dp[j] = 0
				for c := range size {
					d := dy.v[y.at(n, h*size+c, 0, 0)+i]
					dp[j] += d * x.v[at(n, 2, h, c)+j]
					dx.v[at(n, 2, h, c)+j] += p[j] * d
				}
				dot += p[j] * dp[j]
			}
			for j := range p {
				ds := scale * p[j] * (dp[j] - dot)
				for c := range size {
					dx.v[at(n, 0, h, c)+i] += ds * x.v[at(n, 1, h, c)+j]
					dx.v[at(n, 1, h, c)+j] += ds * x.v[at(n, 0, h, c)+i]
				}
			}
		}
		return dx
	}
}

func poolTokens(l *model.PoolTokens, x rows) (rows, back) {
	y := newRows(x.n, l.Output(x.shape))
	area := x.shape.H * x.shape.W
	// each calls do with every value that a result is made of and its share.
	each := func(do func(yi, xi int, share float64)) {
		for n := range x.n {
			for c := range x.shape.C {
				from, to := x.at(n, c, 0, 0), y.at(n, c, 0, 0)
				if l.Class {
					do(to, from, 1)
					to += x.shape.C
				}
				for p := l.Skip; l.Mean && p < area; p++ {
					do(to, from+p, 1/float64(area-l.Skip))
				}
			}
		}
	}
	each(func(yi, xi int, share float64) { y.v[yi] += share * x.v[xi] })
	return y, func(dy rows) rows {
		dx := newRows(x.n, x.shape)
		each(func(yi, xi int, share float64) { dx.v[xi] += share * dy.v[yi] })
		return dx
	}
}

func pad(l *model.Pad, x rows) (rows, back) {
	y := newRows(x.n, l.Output(x.shape))
	for n := range x.n {
		copy(y.v[y.at(n, l.Before, 0, 0):], x.v[x.at(n, 0, 0, 0):][:x.shape.C])
	}
	return y, func(dy rows) rows {
		dx := newRows(x.n, x.shape)
		for n := range x.n {
			copy(dx.v[x.at(n, 0, 0, 0):][:x.shape.C], dy.v[y.at(n, l.Before, 0, 0):])
		}
		return dx
	}
}
