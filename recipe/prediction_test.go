package recipe

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEarlierRunsKeepTheNearestImage(t *testing.T) {
	now, err := Load("demo")
	require.NoError(t, err)
	require.Equal(t, "local_mean", now.Eval.Prediction)

	earlier, err := Parse("recipe.yaml", bytes.Replace(now.Canonical(), []byte("  prediction: local_mean\n"), nil, 1), nil)
	require.NoError(t, err)
	require.Equal(t, "nearest", earlier.Eval.Prediction)
	require.Equal(t, now.Hash(), earlier.Hash())

	resumed, _, _, err := Resolve("demo", nil, Facts{Begun: earlier})
	require.NoError(t, err)
	require.Equal(t, "nearest", resumed.Eval.Prediction)
	resumed, _, _, err = Resolve("demo", []string{"eval.prediction=blend"}, Facts{Begun: earlier})
	require.NoError(t, err)
	require.Equal(t, "blend", resumed.Eval.Prediction)
	require.Empty(t, resumed.Hindrances(earlier))

}

func TestFromInheritsThePredictionRule(t *testing.T) {
	parent := parse(t, "eval: {prediction: blend}")
	known := Facts{From: "runs/a", Model: func(name string) (*ModelFacts, error) {
		return &ModelFacts{Name: name, Recipe: parent, Checkpoint: true, Hash: func() (string, error) { return "hash", nil }}, nil
	}}
	for setting, rule := range map[string]string{"seed=1": "blend", "eval.prediction=nearest": "nearest"} {
		r, _, _, err := Resolve("demo", []string{setting}, known)
		require.NoError(t, err)
		require.Equal(t, rule, r.Eval.Prediction, setting)
	}
}
