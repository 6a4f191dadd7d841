package command

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/results/rundir"
)

// A Job that began with another default is deleted, and only the command's claim has its run.
func TestAJobContinuesTheRunOnItsClaim(t *testing.T) {
	w := newWorkspace(t)
	enterEmptyNamespace(t)
	shared := []string{w.recipe, "--data", w.data, "--workers=1", "--set=schedule.name=constant", "--set=data.refit=no"}
	says(t, append([]string{"train", "--out=volume/runs/tiny", "--set=optimizer.weight_decay=0.123", "--set=train.steps=2"}, shared...)...)
	require.NoError(t, os.WriteFile("claim", nil, 0o644))
	_, notes, _, err := execute(NewMetrix(), append([]string{"job", "--image=worker", "--wait", "--set=train.steps=4"}, shared...)...)
	require.NoError(t, err)
	require.Contains(t, notes, "optimizer.weight_decay=0.123")
	result, err := rundir.ReadResult("runs/tiny")
	require.NoError(t, err)
	require.EqualValues(t, 4, result.Steps)
}
