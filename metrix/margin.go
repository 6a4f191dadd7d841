package metrix

import "math"

// marginSoftmax is the scale c and the function rho of softmaxWithMargin.
type marginSoftmax struct {
	scale float64
	rho   Scalar
}

// softmaxWithMargin is a softmax over proxies, in which the similarity s_p with the proxy of the anchor's class is lowered to rho(s_p):
//
//	-log( e^{c rho(s_p)} / (e^{c rho(s_p)} + SUM_n e^{c s_n}) )
//
// for the scale c. Without a margin it is proxy_nca with all = 1.
//
// The clean loss has one term, and the mixed loss one for each mix. The sum of the mixed terms grows with the number of classes, so
// recipes average them.
// margin is a Constant: its name, its default, and its least and greatest value.
func softmaxWithMargin(name string, margin Constant, rho func(margin float64) Scalar) Row {
	return Row{
		Name:      name,
		Constants: []Constant{positiveConstant("scale", 64), margin, flagConstant("average_mixes")},
		Preferred: map[string]float64{"average_mixes": 1},
		ProxyRate: 1,
		Build: func(f *Form, c map[string]float64) {
			f.Candidates = Proxy
			f.averagesMixes = c["average_mixes"] != 0
			f.Listwise = softmaxOfPositives(1/c["scale"], rho(c["margin"]))
			if f.Name == name { // other rows may call this Build and then change the form
				f.softmax = &marginSoftmax{scale: c["scale"], rho: rho(c["margin"])}
			}
		},
	}
}

// cosFace lowers the cosine (Wang et al. 2018): rho(s) = s - m.
func cosFace() Row {
	return softmaxWithMargin("cosface", Constant{"margin", 0.35, 0, 2}, func(m float64) Scalar { return Line(1, m) })
}

// arcFace widens the angle by m radians (Deng et al. 2019): rho(cos t) = cos(t + m). Where t + m would exceed a half turn,
// rho continues as a straight line, so that it stays monotonic.
func arcFace() Row {
	return softmaxWithMargin("arcface", Constant{"margin", 0.5, 0, 1.5}, angularMargin)
}

// angularMargin is the rho of arcface.
func angularMargin(m float64) Scalar {
	return func(s float64) (y, dy float64) {
		if s <= -math.Cos(m) {
			return s - m*math.Sin(m), 1
		}
		sine := math.Sqrt(max(1-s*s, 1e-12)) // the slope is infinite where an example is its proxy
		return s*math.Cos(m) - sine*math.Sin(m), math.Cos(m) + s/sine*math.Sin(m)
	}
}
