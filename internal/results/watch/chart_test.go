package watch

import (
	"math"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/internal/results/history"
)

var coordinate = regexp.MustCompile(`([^" ,]+),([^" ,]+) `)

// checkChart requires a few distinct ticks, and every finite value inside the plot area.
func checkChart(t *testing.T, y []float64) {
	t.Helper()
	a, labels := NewAxis(y), map[string]bool{}
	ticks := a.Ticks()
	for _, tick := range ticks {
		require.InDelta(t, 0.5, a.at(tick.Value, 0, 1), 0.5001, "%v: %v", a, ticks)
		labels[tick.Label] = true
	}
	require.True(t, len(ticks) >= 2 && len(ticks) <= 6 && len(labels) == len(ticks), "%v: %v", a, ticks)
	x, finite := make([]float64, len(y)), 0
	for i, v := range y {
		if x[i] = float64(i + 1); math.Abs(v) <= 1e300 {
			finite++
		}
	}
	svg := string(draw("", int64(len(y)), []curve{{0, x, y}}))
	require.NotRegexp(t, "NaN|Inf|could not", svg)
	points := coordinate.FindAllStringSubmatch(svg, -1)
	require.Len(t, points, finite)
	for _, p := range points {
		at, err := strconv.ParseFloat(p[2], 64)
		require.NoError(t, err)
		require.True(t, at >= topEdge && at <= bottomEdge, "%v in %v", at, y)
	}
}

func TestChartsOfGeneratedSeries(t *testing.T) {
	odd := []float64{0, math.NaN(), math.Inf(1), math.Inf(-1), math.MaxFloat64, -math.MaxFloat64, 1e300, -1e300, 5e-324, -1e-301, 1e-4}
	checkChart(t, nil)
	for _, a := range odd {
		for _, b := range odd {
			checkChart(t, []float64{a, b})
		}
	}
	r := random.Of(1, random.Test)
	for range 2000 { // from constant, through a difference in the last bit, to a range far above the mean
		mean := r.Norm() * math.Pow10([]int{r.IntN(12) - 6, r.IntN(600) - 300}[r.IntN(2)])
		spread, y := mean*math.Pow10(3-r.IntN(22)), make([]float64, 1+r.IntN(6))
		for i := range y {
			if y[i] = mean + spread*r.Norm(); r.IntN(20) == 0 {
				y[i] = odd[r.IntN(len(odd))]
			}
		}
		checkChart(t, y)
	}
}

// The history's means of a constant learning rate differ in the last bit.
func TestAConstantLearningRateIsAFlatLine(t *testing.T) {
	for _, lr := range []float64{1e-2, 3e-3, 2e-3, 1e-3, 1e-4} {
		var h history.Run
		var y []float64
		for step := range int64(1700) {
			h.Step(history.Point{Step: step + 1, LearningRate: lr})
		}
		for _, p := range h.Points {
			y = append(y, p.LearningRate)
		}
		require.InDelta(t, 0.9*lr, NewAxis(y).Min, 1e-9*lr)
		checkChart(t, y)
	}
}

func TestAFigureThatFailsLeavesThePage(t *testing.T) {
	n := &history.Neighbours{Map: history.Map{Dots: []history.Dot{{Class: 3}}}} // a class that it does not name
	p := Page{Earlier: [][]string{{"R@1"}, {"50.0"}}, Runs: []*Run{{History: *ran("a", 9), Neighbours: []Sample{{Neighbours: n}}}}}
	var b strings.Builder
	require.NoError(t, p.Write(&b))
	for _, want := range []string{"could not be drawn", ">50.0</td>", "<polyline"} {
		require.Contains(t, b.String(), want)
	}
}
