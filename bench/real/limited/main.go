// Limited is the metrix command with one more loss, multi_similarity_limited, for the large-batch table of bench/real/products.py.
// It is multi-similarity in which an anchor sees only every n-th negative, so that a large batch has no harder negatives than a small one.
package main

import (
	"math"
	"os"

	"github.com/metrixml/metrix/app"
	"github.com/metrixml/metrix/metrix"
)

func main() {
	metrix.Register(limited())
	os.Exit(app.Main())
}

func limited() metrix.Row {
	return metrix.Row{
		Name: "multi_similarity_limited",
		Constants: []metrix.Constant{
			{Name: "beta", Default: 2, Min: 1, Max: 100},
			{Name: "gamma", Default: 50, Min: 1, Max: 100},
			{Name: "margin", Default: 0.5, Min: -1, Max: 1},
			{Name: "every", Default: 16, Min: 1, Max: 1 << 16},
		},
		Build: func(f *metrix.Form, c map[string]float64) {
			l := loss{beta: c["beta"], gamma: c["gamma"], margin: c["margin"], every: int(c["every"])}
			f.Listwise = &metrix.Listwise{Soft: true, Loss: l.of}
		},
	}
}

type loss struct {
	beta, gamma, margin float64
	every               int
}

// seen returns the positions of the positives and of every n-th negative, or of every n-th mix. The anchor's class decides the first.
func (l loss) seen(n metrix.Neighbors) []int {
	var positions []int
	positives := max(n.Positives, 0)
	for k := range positives {
		positions = append(positions, k)
	}
	for k := positives + int(n.Class)%l.every; k < len(n.S); k += l.every {
		positions = append(positions, k)
	}
	return positions
}

func (l loss) of(n metrix.Neighbors) (value float64, nonzero int) {
	terms := func(k int) (positive, negative float64) {
		y, s := float64(n.Y[k]), n.S[k]-l.margin
		return y * math.Exp(-l.beta*s), (1 - y) * math.Exp(l.gamma*s)
	}
	positions := l.seen(n)
	positives, negatives := 1.0, 1.0
	for _, k := range positions {
		p, q := terms(k)
		positives += p
		negatives += q
	}
	if n.DS != nil {
		for _, k := range positions {
			p, q := terms(k)
			n.DS[k] = q/negatives - p/positives
		}
	}
	return math.Log(positives)/l.beta + math.Log(negatives)/l.gamma, 1
}
