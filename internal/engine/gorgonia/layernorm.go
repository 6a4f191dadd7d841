package gorgonia

import (
	"math"
	"slices"

	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/model"
	gg "gorgonia.org/gorgonia"
)

// layerNorm adds a normalisation of every pixel's channels. The forward pass keeps the mean and the inverse standard deviation, invStd,
// of each pixel. From these the backward pass computes, with means over the channels:
//
//	dx = invStd (w dy - mean(w dy) - xhat mean(w dy xhat))
func (p assembler) layerNorm(l *model.LayerNorm, x *gg.Node, in model.Shape) (*gg.Node, error) {
	area, size := in.H*in.W, in.Size()
	mean, invStd := make([]float64, p.n*area), make([]float64, p.n*area)
	// xhat is the normalised value of x in row i, channel c and pixel j.
	xhat := func(x []float32, i, c, j int) float64 {
		return (float64(x[i*size+c*area+j]) - mean[i*area+j]) * invStd[i*area+j]
	}
	w, b := p.scaleShift(l)
	forward := func(y, x []float32) {
		parallel.For(p.net.threads, p.n, func(_, i int) {
			// m and s belong to row i, whose value k lies in pixel k%area. s holds the variance until the third loop inverts its root.
			m, s := mean[i*area:][:area], invStd[i*area:][:area]
			clear(m)
			clear(s)
			for k, v := range x[i*size:][:size] {
				m[k%area] += float64(v) / float64(in.C)
			}
			for k, v := range x[i*size:][:size] {
				d := float64(v) - m[k%area]
				s[k%area] += d * d / float64(in.C)
			}
			for j, v := range s {
				s[j] = 1 / math.Sqrt(v+l.Eps)
			}
			for k := range size {
				c, j := k/area, k%area
				y[i*size+k] = float32(float64(w[c])*xhat(x, i, c, j) + float64(b[c]))
			}
		})
	}
	backward := func(dx, x, dy []float32) {
		p.addGradient(l.W, func(dw []float32) {
			parallel.For(p.net.threads, in.C, func(_, c int) {
				var sum float64
				for k := range p.n * area {
					i, j := k/area, k%area
					sum += float64(dy[i*size+c*area+j]) * xhat(x, i, c, j)
				}
				dw[c] += float32(sum)
			})
		})
		p.addBiasGradient(l.B, in, dy)
		if dx == nil {
			return
		}
		parallel.For(p.net.threads, p.n, func(_, i int) {
			// g is w dy. These are the means of g and of g xhat over the channels, for each pixel.
			meanG, meanGXhat := make([]float64, area), make([]float64, area)
			for k := range size {
				c, j := k/area, k%area
				shareOfG := float64(w[c]) * float64(dy[i*size+k]) / float64(in.C)
				meanG[j] += shareOfG
				meanGXhat[j] += shareOfG * xhat(x, i, c, j)
			}
			for k := range size {
				c, j := k/area, k%area
				g := float64(w[c]) * float64(dy[i*size+k])
				dx[i*size+k] = float32(invStd[i*area+j] * (g - meanG[j] - xhat(x, i, c, j)*meanGXhat[j]))
			}
		})
	}
	return p.unary(l.Name, x, in, forward, backward, l.W, l.B)
}

// scaleShift returns the weight and the bias. A Plain norm has neither, and gets ones and zeros.
func (p assembler) scaleShift(l *model.LayerNorm) (scale, shift []float32) {
	if l.Plain {
		return slices.Repeat([]float32{1}, l.Channels), make([]float32, l.Channels)
	}
	return p.net.param(l.W), p.net.param(l.B)
}
