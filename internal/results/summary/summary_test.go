package summary

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/retrieval"
	"github.com/metrixml/metrix/run"
)

func scored(step run.Step, recall float64) *scoring.Evaluation {
	return &scoring.Evaluation{Step: step, Images: scoring.OnValidation, Metrics: retrieval.Metrics{Recall: []retrieval.RecallAt{{K: 1, Value: recall}}, Queries: 100}}
}

// fineTuned has other scores in validation than in the test.
func fineTuned(t *testing.T) Source {
	return Source{Folder: t.TempDir(), Recipe: recipe.Default(), Result: &scoring.Result{
		Finished: true, Steps: 20, Untrained: scored(0, 0.7), Best: scored(10, 0.9), Final: scored(20, 0.8), Test: &scored(10, 0.55).Metrics,
		Tested: &scoring.Tested{Protocol: recipe.ProtocolKnown, Validated: true, Step: 10, Initial: scored(0, 0.5)},
	}}
}

func TestTheVerdictComparesScoresOfTheSameImages(t *testing.T) {
	for want, change := range map[string]func(*Source){
		"Recall@1 changed by +5.0 points (SE 7.1), which may be chance, on seen classes.": func(*Source) {},
		"Recall@1 fell by 25.0 points on seen classes.":                                   func(s *Source) { s.Result.Tested.Initial = scored(0, 0.8) },
		"Recall@1 is 55.0 % on seen classes.":                                             func(s *Source) { s.Result.Tested.Initial = nil },
		"Recall@1 rose by 20.0 points on the validation images.":                          func(s *Source) { s.Result.Test = nil },
		"Training did not help, so the initial model is kept.":                            func(s *Source) { s.Result.Best = s.Result.Untrained },
		"The run stopped after step 20.":                                                  func(s *Source) { s.Result.Finished = false },
		"The run failed before training began.":                                           func(s *Source) { s.Result, s.Failure = new(scoring.Result), "no memory" },
	} {
		from := fineTuned(t)
		change(&from)
		s := New(from)
		require.Equal(t, want, s.Verdict)
		for _, w := range s.Warnings {
			require.NotEmpty(t, w.Remedy, w.Text)
		}
	}
}

func TestWarningsOfAllSourcesAreListedOnce(t *testing.T) {
	from := fineTuned(t)
	from.Result.Untrained = scored(0, 0.5)
	from.Result.Best = scored(10, 0.6)
	from.Result.Tested.Warnings = []string{"few classes"}
	require.Equal(t, []Warning{{Text: "Few classes."}}, New(from).Warnings, "as an earlier release stored them")

	from.Result.Tested.Advice = []Warning{warn("few", "Few classes.", "Add some.")}
	notes := new(rundir.Notes)
	notes.KeepIn(from.Folder)
	notes.Add(event.Warn("few classes"))
	notes.Add(event.Warn("train.steps is low; set train.steps=100"))
	notes.Add(event.Note("one class is small"))
	s := New(from)
	require.Equal(t, []Warning{{Text: "train.steps is low; set train.steps=100"}, from.Result.Tested.Advice[0]}, s.Warnings)
	require.Contains(t, s.Remarks, "One class is small.")
}

func TestTrainingFromScratchThatGainsNothingIsPointedOut(t *testing.T) {
	from := fineTuned(t)
	require.True(t, from.Helped())
	from.Result.Best = scored(10, 0.6)
	require.False(t, from.Helped())
	require.False(t, from.KeepsInitial())
	require.Equal(t, "no_gain", New(from).Warnings[0].Code)
}

func TestDataIsCountedInTheStoredSplit(t *testing.T) {
	from := fineTuned(t)
	require.NoError(t, rundir.WriteSplit(from.Folder, []byte(`{"images":[{"label":"a","split":"train"},{"label":"a","split":"val"},{"label":"b","split":"test"}]}`)))
	require.Equal(t, Data{Images: 3, Classes: 2, Training: 2, Test: 1}, New(from).Data)
	from.Recipe.Data.Protocol = recipe.ProtocolAll
	require.Equal(t, Data{Images: 3, Classes: 2, Training: 3}, New(from).Data)
}

func TestATestFarBelowValidationIsPointedOut(t *testing.T) {
	from := fineTuned(t)
	require.Contains(t, New(from).Warnings[0].Text, "90.0 in validation, but 55.0 in the test")
	from.Result.Test = &scored(10, 0.8).Metrics
	require.Empty(t, New(from).Warnings, "so few queries can differ by that much")
}
