package kube

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/recipe"
)

// planWith plans an order with further overrides.
func planWith(t *testing.T, o Order, set ...string) []Planned {
	t.Helper()
	o.Set = slices.Concat(o.Set, set)
	runs, err := o.Plan(t.Context(), job.Request{Say: func(string, ...any) {}})
	require.NoError(t, err)
	return runs
}

// inPod returns the recipe that a pod of a run resolves. begun may be nil.
func inPod(t *testing.T, p Planned, begun *recipe.Recipe) *recipe.Recipe {
	t.Helper()
	gpus := func(*recipe.Recipe) (gpus, bf16 bool) { return p.AnyPrecision, true }
	q, err := job.Resolve(t.Context(), job.Request{Purpose: job.Work, File: file(t, p.Recipe+p.VersionNotes), Begun: begun, Target: gpus})
	require.NoError(t, err)
	return q.Recipe
}

func TestARepeatedCommandKeepsTheVersionOfItsRuns(t *testing.T) {
	testenv.Long(t)
	for name, order := range map[string]Order{
		"a twin":  {Set: []string{"loss.form=arcface", "loss.params.margin=0.2"}},
		"GPUs":    {Set: []string{"compare=none", "mix.level=feature", "model.norm=batch", "batch.gpus=3"}, GPUs: 1},
		"a sweep": {Set: []string{"batch.classes=24"}, Grid: []string{"loss.form=binomial_deviance,cosface"}},
	} {
		order.Paths = []string{"demo"}
		order.Out = t.TempDir()
		blind := planWith(t, order)
		changed := planWith(t, order, "optimizer.lr=0.5")
		for _, version := range []int{5, 7, recipe.Default().Version - 1} {
			t.Run(fmt.Sprint(name, " of version ", version), func(t *testing.T) {
				order.Out = t.TempDir()
				earlier := planWith(t, order, fmt.Sprint("version=", version))
				require.NoError(t, rundir.Make(earlier[0].Out))
				require.NoError(t, rundir.WriteRecipe(earlier[0].Out, inPod(t, earlier[0], nil)))
				for i, seeing := range planWith(t, order) {
					require.Equal(t, earlier[i].Recipe, seeing.Recipe+seeing.VersionNotes, "the command sees the first run")
					begun := inPod(t, earlier[i], nil)
					require.Equal(t, string(begun.Canonical()), string(inPod(t, blind[i], begun).Canonical()), "only the pods see their run")
					require.Equal(t, []string{"optimizer.lr is 0.5 instead of 0.002"}, inPod(t, changed[i], begun).Changes(begun))
				}
			})
		}
	}
}

func TestOnlyItsOwnRunGivesACommandAVersion(t *testing.T) {
	order := Order{Paths: []string{"demo"}, Set: []string{"compare=none"}, Out: t.TempDir()}
	earlier := planWith(t, order, "version=7")[0]
	begun := inPod(t, earlier, nil)
	require.NoError(t, rundir.Make(earlier.Out))
	require.NoError(t, rundir.WriteRecipe(earlier.Out, begun))
	latest := recipe.Default().Version
	require.Equal(t, latest, inPod(t, planWith(t, order, "name=other")[0], nil).Version)
	stated := order
	stated.Paths = []string{file(t, fmt.Sprint("extends: demo\nname: demo\nversion: ", latest))}
	require.Equal(t, latest, inPod(t, planWith(t, stated)[0], begun).Version)
	order.Seeds = 1
	require.Equal(t, latest, inPod(t, planWith(t, order)[0], nil).Version)
}

func TestAJobThatHasNotEndedTellsItsRecipe(t *testing.T) {
	var jobs []fields
	for name, condition := range map[string]string{"running": "Suspended", "failed": "Failed", "other": "Suspended"} {
		jobs = append(jobs, fields{
			"metadata": fields{"annotations": fields{"metrix.dev/output": "claim:/runs/" + name}},
			"spec":     fields{"template": fields{"metadata": fields{"annotations": fields{"metrix.dev/recipe": "version: 7"}}}},
			"status":   fields{"conditions": []fields{{"type": condition, "status": "True"}}},
		})
	}
	text, err := json.Marshal(fields{"items": jobs})
	require.NoError(t, err)
	scripted(t, "cat "+file(t, string(text)))
	s := Submission{Pods: Pods{Namespace: "team", Volumes: []Volume{{Claim: "claim", Path: "/v"}}}, Order: Order{Out: "/v/runs"}}
	require.Equal(t, Recipes{"running": "version: 7"}, s.recipesOfJobs(t.Context(), []string{"running", "failed"}))
}

func TestARepeatedCommandKeepsTheDefaultsOfTheFirstRelease(t *testing.T) {
	const released = "../../app/testdata/4c8ddad/"
	begun, err := rundir.ReadRecipe(released + "run")
	require.NoError(t, err)
	order := Order{Paths: []string{released + "recipe.yaml"}, Data: released + "pack", Out: t.TempDir()}
	order.Begun = Recipes{begun.Name: string(begun.Canonical())}
	require.Empty(t, inPod(t, planWith(t, order)[0], begun).Changes(begun))
}
