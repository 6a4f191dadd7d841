package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/results/scoring"
)

// The screen shows 16 digits of each hash, but the verdict compares all.
func TestOnlyEqualHashesPass(t *testing.T) {
	result := func(hash string) *scoring.Result {
		return &scoring.Result{Untrained: &scoring.Evaluation{}, Final: &scoring.Evaluation{}, ParameterHash: hash}
	}
	const shown = "0123456789abcdef"
	var out strings.Builder
	require.ErrorIs(t, newScreen(&out).verdict(result(shown+"0"), result(shown+"1")), errDiffer)
	require.Error(t, newScreen(&out).verdict(result(""), result("")))
	require.NotContains(t, out.String(), "no bit")
	require.NoError(t, newScreen(&out).verdict(result(shown), result(shown)))
	require.Contains(t, out.String(), "no bit")
}
