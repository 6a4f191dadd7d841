package simulation

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
)

// outcome lists what all runs of a recipe must have in common: the step log, the scores, the weights and the stored models.
func (c *cluster) outcome() (facts []string) {
	add := func(format string, args ...any) { facts = append(facts, fmt.Sprintf(format, args...)) }
	out := c.output()
	records, err := rundir.ReadJournal(out)
	require.NoError(c.t, err)
	add("steps.jsonl ends at %d", c.logged())
	for _, r := range records {
		if r.Evaluation != nil {
			add("evaluation %d: %v", r.Step, r.Evaluation.RecallAt1())
		} else if r.Step > 0 { // see padLog
			add("step %d: %v", r.Step, r.Loss.Total)
		}
	}
	result, err := rundir.ReadResult(out)
	require.NoError(c.t, err)
	add("weights: %s", result.ParameterHash)
	for _, e := range []*scoring.Evaluation{result.Untrained, result.Best, result.Final} {
		require.NotNil(c.t, e, "the result lacks a score")
		add("score %d: %v, by query: %t", e.Step, e.RecallAt1(), rundir.FindQueries(out, e) != nil)
	}
	for _, folder := range []string{rundir.Best(out), rundir.Checkpoints(out)} {
		path, _, err := checkpoint.Find(folder)
		require.NoError(c.t, err)
		m, err := checkpoint.Verify(path)
		require.NoError(c.t, err)
		add("model %d: %s", m.Step, m.Files["model.safetensors"].SHA256)
	}
	return facts
}

// undisturbed is the outcome of one worker without faults.
func undisturbed(t *testing.T, data *dataset.Set, set []string) (facts []string) {
	simulate(t, data, setup{set: set}, func(c *cluster) {
		w := c.hire()
		c.await("the end of the run", c.allEnded)
		require.NoError(c.t, w.err)
		facts = c.outcome()
	})
	return facts
}

// stepsIn counts the steps of an outcome.
func stepsIn(facts []string) (n int) {
	for _, fact := range facts {
		if strings.HasPrefix(fact, "step ") {
			n++
		}
	}
	return n
}
