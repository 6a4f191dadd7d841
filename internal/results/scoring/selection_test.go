package scoring

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/recipe"
)

func TestAResultOfAnyReleaseSaysWhetherTheTestImagesSelected(t *testing.T) {
	for name, c := range map[string]struct {
		result     Result
		protocol   string
		validation float64
		want       bool
	}{
		"evaluations of the test":      {result: Result{Final: &Evaluation{Images: OnTest}}, want: true},
		"evaluations of validation":    {result: Result{Final: &Evaluation{Images: OnValidation}}},
		"before the first step":        {result: Result{Untrained: &Evaluation{Images: OnValidation}}},
		"the last step is delivered":   {result: Result{Final: &Evaluation{Images: OnTest}}, protocol: recipe.ProtocolTrain},
		"only the test stage says it":  {result: Result{Final: &Evaluation{}, Tested: &Tested{Validated: true}}},
		"only the recipe says it":      {result: Result{Final: &Evaluation{}}, validation: 0.1},
		"nothing speaks of validation": {result: Result{Final: &Evaluation{}}, want: true},
	} {
		r := recipe.Default()
		r.Eval.SelectOnTest = "yes"
		r.Data.Protocol = c.protocol
		r.Data.Validation = c.validation
		require.Equal(t, c.want, c.result.SelectedOnTest(r), name)
	}
}
