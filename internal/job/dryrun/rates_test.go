package dryrun

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/message/output"
	"github.com/metrixml/metrix/optim"
	"github.com/metrixml/metrix/recipe"
)

func planOnSOP(t *testing.T, name string, set ...string) (*Plan, *recipe.Recipe) {
	t.Helper()
	r, err := recipe.Load(name, set...)
	require.NoError(t, err)
	data, train, err := Expected(r)
	require.NoError(t, err)
	d, err := Of(r, nil, data, train)
	require.NoError(t, err)
	return d, r
}

func TestThePlanStatesTheScaledRates(t *testing.T) {
	d, _ := planOnSOP(t, "sop/metrix_32gpu")
	require.Equal(t, "learning rate 0.0024 for the head, 0.0006 for the trunk (auto scaling of 0.0006 from a batch of 100 to 4000); "+
		"1400 steps, 100 of them warm-up; the rate drops at steps 280, 560, 840 and 1120; betas 0.8 and 0.96077; negatives in 40 groups; one lambda per class", d.Schedule(output.ScriptTerms))
	d, _ = planOnSOP(t, "sop/metrix_vit_s16_32gpu")
	require.InEpsilon(t, 4e-5, d.Rates.Backbone, 1e-3)
}

func TestTheRemedyForTooFewStepsEndsTheWarning(t *testing.T) {
	for _, short := range []string{"train.epochs=10", "train.steps=299"} {
		d, r := planOnSOP(t, "sop/metrix_32gpu", short)
		warnings := d.FewSteps(r)
		require.Len(t, warnings, 1)
		require.Contains(t, d.Advice, warnings[0])
		_, remedy, _ := strings.Cut(warnings[0], "--set ")
		d, r = planOnSOP(t, "sop/metrix_32gpu", short, strings.Fields(remedy)[0])
		require.Empty(t, d.FewSteps(r))

		for _, unscaled := range []string{"optimizer.lr_batch_size=0", "optimizer.lr_batch_size=4000"} {
			d, r = planOnSOP(t, "sop/metrix_32gpu", short, unscaled)
			require.Empty(t, d.FewSteps(r))
		}
	}
}

func TestTheRecipesOwnBatchIsTheBaseOfTheWarning(t *testing.T) {
	d, r := planOnSOP(t, "sop/multi_similarity_baseline", "batch.classes=4096")
	require.Contains(t, d.FewSteps(r)[0], "below about 300")
	groupNorm := []string{"batch.classes=1024", "model.pretrained=", "model.norm=group"}
	d, r = planOnSOP(t, "sop/multi_similarity_baseline", groupNorm...)
	require.Contains(t, d.FewSteps(r)[0], "Use model.norm batch")
	d, r = planOnSOP(t, "sop/multi_similarity_baseline", groupNorm[:2]...)
	require.Empty(t, d.FewSteps(r))
}

func TestFineTuningWithSupConNeedsFewerSteps(t *testing.T) {
	d, r := planOnSOP(t, "sop/metrix_32gpu", "train.steps=40")
	r.Loss.Form = "supcon"
	require.Empty(t, d.FewSteps(r))
	d.Steps--
	require.Contains(t, d.FewSteps(r)[0], "below about 40,")
	r.Model.Pretrained = ""
	require.Contains(t, d.FewSteps(r)[0], "below about 300,")
}

func TestThePlanNamesTheStepsAtWhichTheRateDrops(t *testing.T) {
	d := Plan{PerEpoch: 10, Steps: 100}
	for want, s := range map[string]optim.Schedule{
		"; the rate drops at steps 7, 25 and 40": {Name: "multistep", Factor: 0.1, Milestones: [16]float64{2.5, 4, 10}, MilestoneSteps: [16]int64{7}},
		"; the rate drops at steps 40 and 80":    {Name: "step", Factor: 0.1, EveryEpochs: 4},
		"; the rate drops every 10 steps":        {Name: "step", Factor: 0.1, EveryEpochs: 1},
		"; the rate rises at step 50":            {Name: "step", Factor: 2, EveryEpochs: 5},
		"":                                       {Name: "cosine", Factor: 0.1, EveryEpochs: 1},
	} {
		require.Equal(t, want, d.drops(s))
	}
}
