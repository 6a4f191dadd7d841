package job

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/split"
)

// forgetParent makes a run one of a release that did not record its parent.
func forgetParent(t *testing.T, j *Job) {
	plan := *j.Split
	plan.Parent = nil
	require.NoError(t, split.Store(j.Out, &plan))
}

func TestAParentThatWasTrainedAnewIsAnotherModel(t *testing.T) {
	for name, c := range map[string]struct {
		step       int64
		weight     float32
		set        []string
		same, once bool // once is the answer for a run without the record
	}{
		"lengthened":             {8, 2, []string{"train.steps=8", "train.wire=short", "eval.recall=[1]"}, true, true},
		"with another seed":      {8, 2, []string{"seed=2"}, false, true},
		"with another loss":      {8, 2, []string{"loss.form=triplet"}, false, true},
		"shorter":                {2, 2, nil, false, false},
		"as long":                {4, 2, nil, false, false},
		"with the same weights":  {4, 1, []string{"name=other"}, true, false},
		"with a longer schedule": {8, 2, []string{"schedule.name=cosine", "train.steps=8"}, false, true},
	} {
		q := fromModel(t)
		saveModel(t, "model", 4, 1, "schedule.name=constant")
		j := begin(t, q)
		saveModel(t, "model", c.step, c.weight, append([]string{"schedule.name=constant"}, c.set...)...)
		require.Equal(t, c.same, differenceOf(t, q, j) == "", name)
		forgetParent(t, j)
		require.Equal(t, c.once, differenceOf(t, q, j) == "", name)
	}
}

func TestAJobIsRefusedOnlyWithAnotherModelInAnotherPlace(t *testing.T) {
	gone := func(t *testing.T) { require.NoError(t, os.RemoveAll("model")) }
	save := func(run string, step int64, set ...string) func(*testing.T) {
		return func(t *testing.T) { saveModel(t, run, step, 2, set...) }
	}
	type changes []func(*testing.T)
	for name, c := range map[string]struct {
		changes       changes
		from          string
		refused, once bool // once is the answer for a run without the record of its parent
	}{
		"no --from":                  {nil, "", false, false},
		"the same command":           {nil, "./model/", false, false},
		"deleted":                    {changes{gone}, "model", false, false},
		"trained anew in its place":  {changes{save("model", 2, "seed=2")}, "model", false, false},
		"a later checkpoint":         {changes{save("model", 8)}, "model/checkpoints/step-00000008", false, false},
		"moved":                      {changes{func(t *testing.T) { require.NoError(t, os.Rename("model", "other")) }}, "other", false, false},
		"moved and trained on":       {changes{gone, save("other", 8)}, "other", false, false},
		"a copy that trained on":     {changes{save("other", 8)}, "other", false, false},
		"a missing one":              {nil, "other", false, false},
		"another seed":               {changes{save("other", 8, "seed=2")}, "other", true, true},
		"other weights":              {changes{save("other", 4)}, "other", true, true},
		"deleted, and other weights": {changes{gone, save("other", 4)}, "other", true, true},
		"deleted, and another seed":  {changes{gone, save("other", 8, "seed=2")}, "other", true, false},
	} {
		t.Run(name, func(t *testing.T) {
			q := fromModel(t)
			q.Out = "run"
			saveModel(t, "model", 4, 1)
			j := begin(t, q)
			for _, change := range c.changes {
				change(t)
			}
			q.From = c.from
			require.Equal(t, c.refused, isRefusedAsAJob(t, q))
			forgetParent(t, j)
			require.Equal(t, c.once, isRefusedAsAJob(t, q))
			q.Resume = true
			require.False(t, isRefusedAsAJob(t, q), "--resume takes the run's model")
		})
	}
}

func TestAJobWithAModelDoesNotContinueARunFromRandomWeights(t *testing.T) {
	q := request(t)
	begin(t, q)
	saveModel(t, "model", 4, 1)
	q.From = "model"
	require.True(t, isRefusedAsAJob(t, q))
}

func isRefusedAsAJob(t *testing.T, q Request) bool {
	q.Purpose = DryRun
	q.Repeated = true
	q.Datasets = new(split.Opener)
	_, err := Prepare(t.Context(), q)
	if err != nil {
		require.ErrorContains(t, err, "is another model")
	}
	return err != nil
}
