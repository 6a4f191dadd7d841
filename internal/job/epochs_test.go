package job

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/recipe"
)

func TestEpochsMeansWhatItMeantForTheRun(t *testing.T) {
	begun := &recipe.Recipe{Version: 6}
	begun.Train.Epochs = 3
	p := newPreparation(Request{Set: Epochs(3), Begun: begun})
	require.Equal(t, Epochs(3), p.settings(), "the run counts in epochs")
	begun.Train.Steps = 9
	require.Equal(t, []string{"train.epochs=3"}, p.settings())
	require.Equal(t, Epochs(4), FlagsAsBegun(Epochs(4), begun), "that is not the run's own flag")
	begun.Version = 7
	require.Equal(t, Epochs(3), p.settings())
}
