package summary

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/recipe"
)

// Earlier releases stored no warning if the test images had chosen the last checkpoint.
func TestASummarySaysOnceThatTheTestImagesSelected(t *testing.T) {
	stored := []Warning{warn(scoring.SelectedOnScored, "Selected.", "Validate.")}
	for name, tested := range map[string]*scoring.Tested{"no test stage": nil, "no warning": {Step: 20}, "a warning": {Step: 20, Advice: stored}} {
		last := scored(20, 0.8)
		last.Images = scoring.OnTest
		from := Source{Folder: t.TempDir(), Recipe: recipe.Default(), Result: &scoring.Result{Finished: true, Steps: 20, Best: last, Final: last, Tested: tested}}
		require.False(t, New(from).SelectedOnTest, name)

		from.Recipe.Eval.SelectOnTest = "yes"
		s := New(from)
		require.True(t, s.SelectedOnTest, name)
		require.Len(t, s.Warnings, 1, name)
		require.Equal(t, scoring.SelectedOnScored, s.Warnings[0].Code, name)
	}
}
