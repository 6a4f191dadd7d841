package coordinator

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/coordinator/api"
)

func TestARunThatSelectsNothingShowsItsLastScore(t *testing.T) {
	for replaces, want := range map[bool]float64{false: 0.9, true: 0.5} {
		var r record
		r.score(Command{Score: &api.Score{Step: 1, RecallAt1: 0.9, Replaces: replaces}})
		r.score(Command{Score: &api.Score{Step: 2, RecallAt1: 0.5, Replaces: replaces}})
		require.Equal(t, want, r.Best.RecallAt1)
	}
}
