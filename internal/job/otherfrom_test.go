package job

import (
	"crypto/sha256"
	"fmt"
	"os"
	"strings"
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
	publish := func(config string) func(*testing.T) {
		return func(t *testing.T) {
			require.NoError(t, os.Mkdir("other", 0o755))
			require.NoError(t, os.WriteFile("other/model.safetensors", []byte("weights"), 0o644))
			require.NoError(t, os.WriteFile("other/config.json", []byte(config), 0o644))
		}
	}
	published := publish(`{"architecture": "resnet18"}`)
	exported := publish(fmt.Sprintf(`{"architecture": "resnet18", "metrix": {"format": 1, "recipe": "model: {arch: resnet18}", "weights_sha256": "%x"}}`,
		sha256.Sum256([]byte("weights"))))
	type changes []func(*testing.T)
	for name, c := range map[string]struct {
		changes       changes
		from          string
		refused, once bool // once is the answer for a run without the record of its parent
	}{
		"no --from":                     {nil, "", false, false},
		"the same command":              {nil, "./model/", false, false},
		"deleted":                       {changes{gone}, "model", false, false},
		"trained anew in its place":     {changes{save("model", 2, "seed=2")}, "model", false, false},
		"a later checkpoint":            {changes{save("model", 8)}, "model/checkpoints/step-00000008", false, false},
		"moved":                         {changes{func(t *testing.T) { require.NoError(t, os.Rename("model", "other")) }}, "other", false, false},
		"moved and trained on":          {changes{gone, save("other", 8)}, "other", false, false},
		"a copy that trained on":        {changes{save("other", 8)}, "other", false, false},
		"a missing one":                 {nil, "other", false, false},
		"another seed":                  {changes{save("other", 8, "seed=2")}, "other", true, true},
		"other weights":                 {changes{save("other", 4)}, "other", true, true},
		"deleted, and other weights":    {changes{gone, save("other", 4)}, "other", true, true},
		"deleted, and a published one":  {changes{gone, published}, "other", true, true},
		"deleted, and perhaps exported": {changes{gone, exported}, "other", false, false},
		"deleted, and another seed":     {changes{gone, save("other", 8, "seed=2")}, "other", true, false},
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

func TestEverySpellingOfAPlaceIsThatPlace(t *testing.T) {
	t.Chdir(t.TempDir())
	commit := strings.Repeat("a", 40)
	for name, want := range map[string]bool{
		"owner/name": true, "owner/name@main": true, "hf-hub:owner/name": true, "hf://owner/name@" + commit: true,
		"owner/name@" + strings.Repeat("b", 40): false, "owner/other": false,
	} {
		require.Equal(t, want, namesPlaceOf(name, "owner/name@"+commit), name)
	}
	require.True(t, namesPlaceOf("./copy/", "copy/step-00000004"))
	require.True(t, namesPlaceOf("s3://bucket/copy", "s3://bucket/copy/step-00000004"))
	require.False(t, namesPlaceOf(".", "copy/step-00000004"))
	require.False(t, namesPlaceOf("./cop", "copy/step-00000004"))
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
