package app

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/results/rundir"
)

// A Job of an earlier version is deleted, and only the command's claim has its run.
func TestAJobFindsItsVersionOnItsClaim(t *testing.T) {
	w := newWorkspace(t)
	enterEmptyNamespace(t)
	shared := []string{w.recipe, "--data", w.data, "--workers=1", "--set=loss.form=arcface", "--set=schedule.name=constant", "--set=data.refit=no"}
	says(t, append([]string{"train", "--out=volume/runs/tiny", "--set=version=7", "--set=train.steps=2"}, shared...)...)
	require.NoError(t, os.WriteFile("claim", nil, 0o644))
	for range 2 { // The second command finds the fetched run.
		_, notes, _, err := execute(NewMetrix(), append([]string{"job", "--image=worker", "--wait", "--set=train.steps=4"}, shared...)...)
		require.NoError(t, err)
		require.Contains(t, notes, "began with recipe version 7, which this command keeps")
	}
	result, err := rundir.ReadResult("runs/tiny")
	require.NoError(t, err)
	require.EqualValues(t, 4, result.Steps)
}
