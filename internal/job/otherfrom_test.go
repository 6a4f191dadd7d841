package job

import (
	"crypto/sha256"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/eval/split"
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

func TestAJobIsRefusedWithAnotherModel(t *testing.T) {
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
	moved := func(t *testing.T) { require.NoError(t, os.Rename("model", "other")) }
	type changes []func(*testing.T)
	for name, c := range map[string]struct {
		changes changes
		from    string
		// These say whether a new job, a pod and a restart are refused, and a restart of a run without the record of its parent.
		first, pod, restart, once bool
	}{
		"no --from":                     {nil, "", false, false, false, false},
		"the same command":              {nil, "./model/", false, false, false, false},
		"its checkpoint":                {nil, "model/checkpoints/step-00000004", false, false, false, false},
		"deleted":                       {changes{gone}, "model", false, false, false, false},
		"lengthened":                    {changes{save("model", 8)}, "model", false, false, false, false},
		"trained anew in its place":     {changes{save("model", 2, "seed=2")}, "model", true, false, false, false},
		"a later checkpoint":            {changes{save("model", 8)}, "model/checkpoints/step-00000008", true, true, false, false},
		"moved":                         {changes{moved}, "other", false, false, false, false},
		"moved and trained on":          {changes{gone, save("other", 8)}, "other", false, false, false, false},
		"a copy that trained on":        {changes{save("other", 8)}, "other", true, true, false, false},
		"both trained on":               {changes{save("model", 6), save("other", 8)}, "other", true, true, false, false},
		"a missing one":                 {nil, "other", true, true, false, false},
		"another seed":                  {changes{save("other", 8, "seed=2")}, "other", true, true, true, true},
		"other weights":                 {changes{save("other", 4)}, "other", true, true, true, true},
		"deleted, and other weights":    {changes{gone, save("other", 4)}, "other", true, true, true, true},
		"deleted, and a published one":  {changes{gone, published}, "other", true, true, true, true},
		"deleted, and perhaps exported": {changes{gone, exported}, "other", true, true, false, false},
		"deleted, and another seed":     {changes{gone, save("other", 8, "seed=2")}, "other", true, true, true, false},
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
			require.Equal(t, c.first, isRefusedAsAJob(t, q, First))
			require.Equal(t, c.first, differenceOf(t, q, j) != "" && c.from != "", "--resume=auto")
			require.Equal(t, c.pod, isRefusedAsAJob(t, q, FirstOrRestart))
			require.Equal(t, c.restart, isRefusedAsAJob(t, q, Restart))
			forgetParent(t, j)
			require.Equal(t, c.once, isRefusedAsAJob(t, q, Restart))
			q.Resume = true
			require.False(t, isRefusedAsAJob(t, q, First), "--resume takes the run's model")
		})
	}
}

func TestAPodDoesNotTakeTheFinishedRunOfAReplacedModel(t *testing.T) {
	q := fromModel(t)
	q.Out = "run"
	saveModel(t, "model", 4, 1)
	finish(t, begin(t, q))
	require.False(t, isRefusedAsAJob(t, q, FirstOrRestart))
	saveModel(t, "model", 4, 2)
	require.True(t, isRefusedAsAJob(t, q, FirstOrRestart))
	require.False(t, isRefusedAsAJob(t, q, Restart))
}

func TestAJobMayNameItsModelByAKey(t *testing.T) {
	q := fromModel(t)
	q.From = ""
	q.Out = "run"
	q.Set = append(q.Set, "model.pretrained=model")
	saveModel(t, "model", 4, 1)
	begin(t, q)
	saveModel(t, "model", 8, 2)
	require.False(t, isRefusedAsAJob(t, q, First))
	saveModel(t, "model", 8, 2, "seed=2")
	require.True(t, isRefusedAsAJob(t, q, First))
}

// A sweep and metrix job take the stored recipe only for the model from which its run began.
func TestARepeatedSweepOrJobKeepsOnlyItsOwnModel(t *testing.T) {
	for name, c := range map[string]struct {
		change func(t *testing.T)
		same   bool
	}{
		"lengthened":   {func(t *testing.T) { saveModel(t, "model", 8, 2) }, true},
		"gone":         {func(t *testing.T) { require.NoError(t, os.RemoveAll("model")) }, true},
		"trained anew": {func(t *testing.T) { saveModel(t, "model", 8, 2, "seed=2") }, false},
	} {
		q := fromModel(t)
		q.Out = "run"
		saveModel(t, "model", 4, 1)
		j := begin(t, q)
		c.change(t)
		byKey := q
		byKey.From = ""
		byKey.Set = append(slices.Clone(q.Set), "model.pretrained=model")
		for _, q := range []Request{q, byKey} {
			for _, q.Purpose = range []Purpose{Train, Submit} {
				resolved, err := ResolveStored(t.Context(), q, nil, j.Recipe, j.Out)
				require.NoError(t, err, name)
				require.Equal(t, c.same, resolved.Recipe.Model.Parent == j.Recipe.Model.Parent, name)
			}
		}
	}
}

// addModel gives a folder of a run one more checkpoint.
func addModel(t *testing.T, folder string, step int64, weight float32) {
	saveModel(t, "added", step, weight)
	name := fmt.Sprintf("/step-%08d", step)
	require.NoError(t, os.MkdirAll(folder, 0o755))
	require.NoError(t, os.Rename("added/checkpoints"+name, folder+name))
}

func TestTwoPartsOfARunAreTwoModels(t *testing.T) {
	parts := []string{"model/checkpoints/step-00000002", "model/checkpoints", "model/best", "model"}
	for _, first := range parts {
		q := fromModel(t)
		q.Out = "run"
		addModel(t, "model/checkpoints", 2, 1)
		addModel(t, "model/checkpoints", 8, 2)
		addModel(t, "model/best", 4, 3)
		addModel(t, "model/refit/best", 6, 4)
		q.From = first
		j := begin(t, q)
		for _, q.From = range parts {
			require.Equal(t, q.From != first, isRefusedAsAJob(t, q, First), "%s after %s", q.From, first)
			require.Equal(t, q.From != first, differenceOf(t, q, j) != "", "%s after %s", q.From, first)
		}
	}
}

func TestAnotherRefitOfTheSameTestedModelIsAnotherModel(t *testing.T) {
	for name, c := range map[string]struct {
		refitThen, best, refitNow int64 // These are steps, and a refit of -1 is none.
		same                      bool
	}{
		"refitted since":        {-1, 4, 6, true},
		"its refit has ended":   {0, 4, 6, true},
		"lengthened":            {6, 8, 12, true},
		"its refit was deleted": {6, 4, -1, true},
		"with other images":     {6, 4, 6, false},
		"with more images":      {6, 4, 7, false},
	} {
		q := fromModel(t)
		train := func(best, refit int64, weight float32) {
			require.NoError(t, os.RemoveAll("model"))
			addModel(t, "model/best", best, float32(best))
			if refit >= 0 {
				addModel(t, "model/refit/best", refit, weight)
			}
		}
		train(4, c.refitThen, 1)
		j := begin(t, q)
		train(c.best, c.refitNow, 2)
		require.Equal(t, c.same, differenceOf(t, q, j) == "", name)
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
	require.True(t, isRefusedAsAJob(t, q, Restart))
}

func isRefusedAsAJob(t *testing.T, q Request, start Start) bool {
	q.Start = start
	q.Purpose = DryRun
	q.Repeated = true
	q.Datasets = new(split.Opener)
	_, err := Prepare(t.Context(), q)
	if err != nil {
		require.ErrorContains(t, err, "is another model")
	}
	return err != nil
}
