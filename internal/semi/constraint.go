package semi

import "math"

// Forms of the loss of a triplet.
const (
	Angular = "angular"
	Margin  = "triplet"
)

// constraint returns the loss of a triplet of rows: the anchor a, the positive p and the negative n. It adds scale times its
// gradient with respect to them to da, dp and dn.
type constraint func(da, dp, dn []float64, a, p, n []float32, scale float64) float64

// angular is log(1 + e^m) with
//
//	m = |a - p|^2 - 4 tan^2(alpha) |n - c|^2,   c = (a + p)/2
//
// which asks that a and p are seen from n under an angle of at most 2 alpha (Wang et al., ICCV 2017).
// Its gradient is 1/(1 + e^-m) times
//
//	dm/da = 2(a - p) + 4t (n - c),   dm/dp = 2(p - a) + 4t (n - c),   dm/dn = -8t (n - c),   t = tan^2(alpha)
func angular(degrees float64) constraint {
	tan := math.Tan(degrees * math.Pi / 180)
	t := tan * tan
	return func(da, dp, dn []float64, a, p, n []float32, scale float64) float64 {
		// The base is a - p, and the height n - c. A conversion of a product to float64 forbids a fused multiply-add.
		var squaredBase, squaredHeight float64
		for i := range a {
			base, height := float64(a[i])-float64(p[i]), fromCenter(a, p, n, i)
			squaredBase += float64(base * base)
			squaredHeight += float64(height * height)
		}
		m := squaredBase - float64(4*t*squaredHeight)
		slope := scale * logistic(m)
		for i := range a {
			baseTerm, heightTerm := 2*(float64(a[i])-float64(p[i])), 4*t*fromCenter(a, p, n, i)
			da[i] += float64(slope * (baseTerm + heightTerm))
			dp[i] += float64(slope * (heightTerm - baseTerm))
			dn[i] -= float64(slope * 2 * heightTerm)
		}
		return softplus(m)
	}
}

// fromCenter is coordinate i of n - (a+p)/2.
func fromCenter(a, p, n []float32, i int) float64 {
	return float64(n[i]) - 0.5*(float64(a[i])+float64(p[i]))
}

// softplus is log(1 + e^x), without overflow.
func softplus(x float64) float64 { return max(x, 0) + math.Log1p(math.Exp(-math.Abs(x))) }

// logistic is 1/(1 + e^-x), the derivative of softplus.
func logistic(x float64) float64 {
	if x >= 0 {
		return 1 / (1 + math.Exp(-x))
	}
	e := math.Exp(x)
	return e / (1 + e)
}

// margin is [ |a - p| - |a - n| + m ]+. Rows that coincide have distance 0 without a derivative.
func margin(m float64) constraint {
	return func(da, dp, dn []float64, a, p, n []float32, scale float64) float64 {
		toPositive, toNegative := math.Sqrt(squaredDistance(a, p)), math.Sqrt(squaredDistance(a, n))
		value := toPositive - toNegative + m
		if value <= 0 {
			return 0
		}
		addDistanceGradient(da, dp, a, p, scale, toPositive)
		addDistanceGradient(da, dn, a, n, -scale, toNegative)
		return value
	}
}

// addDistanceGradient adds scale times the gradient of |a - x| to da and dx. distance is |a - x|.
func addDistanceGradient(da, dx []float64, a, x []float32, scale, distance float64) {
	if distance == 0 {
		return
	}
	for i := range a {
		d := float64(scale * (float64(a[i]) - float64(x[i])) / distance)
		da[i] += d
		dx[i] -= d
	}
}
