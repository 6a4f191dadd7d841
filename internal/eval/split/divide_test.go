package split

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/recipe"
)

func TestEarlyStoppingHoldsOutValidationImages(t *testing.T) {
	for name, c := range map[string]struct{ classes, firstTested int }{
		"unseen classes": {12, 12}, "few unseen classes": {6, 6}, "seen classes": {12, 0},
	} {
		validates := func(patience int, onTest string) bool {
			sizes := slices.Repeat([]int{8}, c.classes)
			r := asking(recipe.ProtocolAuto, 1)
			r.Train.Patience = patience
			r.Eval.SelectOnTest = onTest
			plan, err := New(&dataset.Set{Train: split("a", 0, sizes...), Test: split("b", c.firstTested, sizes...)}, r)
			require.NoError(t, err, name)
			set, err := plan.Divide()
			require.NoError(t, err, name)
			require.Equal(t, set.HeldOut, len(set.Train.Images) < 8*c.classes, name)
			require.Equal(t, set.HeldOut, plan.UseOfTrain() == "training and validation", name)
			return set.HeldOut
		}
		require.False(t, validates(0, "no"), name)
		require.True(t, validates(3, "no"), name)
		require.False(t, validates(3, "yes"), name)
	}
}
