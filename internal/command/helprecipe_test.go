package command

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestHelpExplainsRecipes(t *testing.T) {
	out, _, _, err := execute(NewMetrix(), "help", "recipe", "optimizer.lr")
	require.NoError(t, err)
	require.Contains(t, out, "optimizer.lr: 0.001\n      peak learning rate")
	out, _, _, err = execute(NewMetrix(), "help", "recipe", "--schema")
	require.NoError(t, err)
	require.True(t, json.Valid([]byte(out)))
	_, _, code, err := execute(NewMetrix(), "help", "recipe", "optimiser")
	require.ErrorContains(t, err, "did you mean optimizer?")
	require.Equal(t, 64, code)
	out, _, _, err = execute(NewMetrix(), "version")
	require.NoError(t, err)
	require.Regexp(t, `^metrix \d+\.\d+\.\d+\S* \(go1.*/.*\)\n$`, out)
	out, _, _, err = execute(NewMetrix(), "help", "train")
	require.NoError(t, err)
	require.Contains(t, out, "metrix train RECIPE")
}
