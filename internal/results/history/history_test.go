package history

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// However long a run is, its history has few points, and their mean is that of all steps.
func TestHistoryStaysSmall(t *testing.T) {
	const steps = 20_000
	var c Run
	for s := range int64(steps) {
		c.Step(Point{Step: s + 1, Loss: float64(s)})
		c.Score(Score{Step: s + 1})
		c.Change(Change{Step: s, Generation: uint64(s / 10)})
	}
	require.LessOrEqual(t, len(c.Points), mostPoints)
	require.LessOrEqual(t, len(c.Scores), mostPoints)
	require.Len(t, c.Changes, mostChanges)
	require.EqualValues(t, steps, c.Points[len(c.Points)-1].Step)
	require.EqualValues(t, steps, c.Scores[len(c.Scores)-1].Step)
	n, sum := 0, 0.0
	for _, p := range c.Points {
		n, sum = n+p.Steps, sum+p.Loss*float64(p.Steps)
	}
	require.Equal(t, steps, n)
	require.InDelta(t, (steps-1)/2.0, sum/steps, 1e-6)
}

// A state that was lost takes its steps and evaluations along.
func TestStepsThatAreDoneAgain(t *testing.T) {
	var c Run
	for s := range int64(10) {
		c.Step(Point{Step: s + 1})
	}
	c.Score(Score{Step: 10})
	c.Step(Point{Step: 8, Loss: 3})
	require.Len(t, c.Points, 8)
	require.Equal(t, Point{Step: 8, Steps: 1, Loss: 3}, c.Points[7])
	require.Empty(t, c.Scores)
}

func TestScoresThinOutEvenlyAndKeepTheBest(t *testing.T) {
	var c Run
	best := Score{Step: 57, RecallAt1: 0.8}
	for s := range int64(3000) {
		c.Score(map[bool]Score{true: best, false: {Step: s, RecallAt1: 0.5}}[s == best.Step])
	}
	require.Contains(t, c.Scores, best)
	for i := 1; i < len(c.Scores); i++ {
		require.LessOrEqual(t, c.Scores[i].Step-c.Scores[i-1].Step, int64(16))
	}
}
