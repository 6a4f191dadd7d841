package kube

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/recipe"
)

// planWith plans an order with further overrides.
func planWith(t *testing.T, o Order, set ...string) []Planned {
	t.Helper()
	o.Set = slices.Concat(o.Set, set)
	runs, err := o.Plan(t.Context(), job.Request{})
	require.NoError(t, err)
	return runs
}

// inPod returns the recipe that a pod of a run resolves. begun may be nil.
func inPod(t *testing.T, p Planned, begun *recipe.Recipe) *recipe.Recipe {
	t.Helper()
	gpus := func(*recipe.Recipe) (gpus, bf16 bool) { return p.AnyPrecision, true }
	q, err := job.Resolve(t.Context(), job.Request{Purpose: job.Work, File: file(t, p.Recipe+p.OwnKeys), Begun: begun, Target: gpus})
	require.NoError(t, err)
	return q.Recipe
}

// store writes the recipe with which a run has begun.
func store(t *testing.T, out string, begun *recipe.Recipe) {
	t.Helper()
	require.NoError(t, rundir.Make(out))
	require.NoError(t, rundir.WriteRecipe(out, begun))
}

func TestARepeatedCommandKeepsTheValuesOfItsRuns(t *testing.T) {
	otherDefaults := []string{"optimizer.weight_decay=0.123", "data.augment.flip=0.25", "data.refit=no", "batch.images=2"}
	for name, order := range map[string]Order{
		"a twin":  {Set: []string{"loss.form=arcface", "loss.params.margin=0.2"}},
		"GPUs":    {Set: []string{"compare=none", "mix.level=feature", "model.norm=batch"}, GPUs: 1},
		"a sweep": {Set: []string{"batch.classes=24"}, Grid: []string{"loss.form=binomial_deviance,cosface"}},
	} {
		t.Run(name, func(t *testing.T) {
			order.Paths = []string{"demo"}
			order.Out = t.TempDir()
			blind := planWith(t, order)
			changed := planWith(t, order, "seed=1", "mix.alpha=7")
			earlier := planWith(t, order, otherDefaults...)
			for _, p := range earlier {
				store(t, p.Out, inPod(t, p, nil))
			}
			for i, seeing := range planWith(t, order) {
				begun := inPod(t, earlier[i], nil)
				require.Empty(t, job.DifferingKeys(inPod(t, seeing, nil), begun), "the command sees the run")
				require.Empty(t, job.DifferingKeys(inPod(t, blind[i], begun), begun), "only the pods see it")
				require.Contains(t, inPod(t, changed[i], begun).Changes(begun), "mix.alpha is 7 instead of 2")
			}
		})
	}
}

// The pods of a Job cannot change, so a command can attach to it only if it makes the same ones again.
func TestARunThatBeginsChangesNoJob(t *testing.T) {
	for _, order := range []Order{{}, {GPUs: 1}, {Seeds: 2, GPUs: 1}} {
		order.Paths = []string{"demo"}
		order.Out = t.TempDir()
		first := planWith(t, order, "compare=none")
		begun := inPod(t, first[0], nil)
		begun.Engine.ISA = "avx2"
		if order.GPUs > 0 { // as on a T4
			begun.Engine.Name = "xla"
			begun.Engine.Precision = "f32"
		}
		store(t, first[0].Out, begun)
		require.Equal(t, first, planWith(t, order, "compare=none"))
	}
}

func TestNewSeedsOfJobsCopyTheirRow(t *testing.T) {
	order := Order{Paths: []string{"demo"}, Grid: []string{"mix.alpha=1"}, Out: t.TempDir()}
	earlier := planWith(t, order, "optimizer.weight_decay=0.123")[0]
	store(t, earlier.Out, inPod(t, earlier, nil))
	order.Seeds = 2
	order.Grid = []string{"mix.alpha=1,2"}
	runs := planWith(t, order)
	require.Equal(t, []string{"seed"}, job.DifferingKeys(inPod(t, runs[1], nil), inPod(t, earlier, nil)))
	require.Equal(t, []string{"optimizer.weight_decay"}, runs[1].Row.Kept)
	require.NotContains(t, runs[2].Recipe, "0.123")

	order.Begun = Recipes{}
	for _, p := range runs { // the recipes that their Jobs record
		order.Begun[p.Folder] = p.Recipe + p.OwnKeys
	}
	require.Equal(t, runs, planWith(t, order))
}

func TestAJobThatHasNotEndedTellsItsRecipe(t *testing.T) {
	var jobs []fields
	for name, condition := range map[string]string{"running": "Suspended", "failed": "Failed", "other": "Suspended"} {
		jobs = append(jobs, fields{
			"metadata": fields{"annotations": fields{"metrix.dev/output": "claim:/runs/" + name}},
			"spec":     fields{"template": fields{"metadata": fields{"annotations": fields{"metrix.dev/recipe": "name: a"}}}},
			"status":   fields{"conditions": []fields{{"type": condition, "status": "True"}}},
		})
	}
	text, err := json.Marshal(fields{"items": jobs})
	require.NoError(t, err)
	scripted(t, "cat "+file(t, string(text)))
	s := Submission{Pods: Pods{Namespace: "team", Volumes: []Volume{{Claim: "claim", Path: "/v"}}}, Order: Order{Out: "/v/runs"}}
	require.Equal(t, Recipes{"running": "name: a"}, s.recipesOfJobs(t.Context(), []string{"running", "failed"}))
}

func TestAFinishedRehearsalDoesNotPassForTheRealRun(t *testing.T) {
	for _, seeds := range []int{0, 1} {
		order := Order{Paths: []string{"demo"}, Set: []string{"compare=none"}, Seeds: seeds, Out: t.TempDir()}
		rehearsal := planWith(t, order, "train.steps=2")[0]
		store(t, rehearsal.Out, inPod(t, rehearsal, nil))
		require.NoError(t, os.WriteFile(filepath.Join(rehearsal.Out, "result.json"), []byte(`{"finished": true}`), 0o644))
		_, err := order.Plan(t.Context(), job.Request{})
		require.ErrorContains(t, err, "train.steps is 0 instead of 2")
	}
}

func TestAClaimThatCannotBeLookedUpHasNotBeenFetched(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	scripted(t, `
[ "$1 $2" = "get pvc" ] || exit 0
if [ -e asked ]; then echo "etcdserver: leader changed" >&2; exit 1; fi
touch asked
echo '{"status": {"phase": "Bound"}}'`)
	s := Submission{Order: Order{Out: "runs"}}
	require.ErrorContains(t, s.findOnClaim(t.Context(), []string{"demo"}), "leader changed")
}
