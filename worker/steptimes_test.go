package worker

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAGenerationsPhasesLeaveOutEarlierOnes(t *testing.T) {
	p := newPhases(nil)
	p.total["forward"] = 5 * time.Second
	p.beginGeneration()
	p.total["forward"] += 2 * time.Second
	p.total["reduce"] += time.Second
	require.Equal(t, map[string]float64{"forward": 2, "reduce": 1}, p.ofGeneration())
	require.Equal(t, map[string]float64{"forward": 7, "reduce": 1}, p.seconds())
}
