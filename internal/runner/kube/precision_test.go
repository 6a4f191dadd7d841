package kube

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/recipe"
)

func TestTheFirstPodsProcessorDecidesThePrecision(t *testing.T) {
	model := "model.pretrained=" + cachedNet(t).String()
	plan := func(o Order, set ...string) Planned {
		o.Paths = []string{"finetune"}
		o.Out = "s3://b"
		o.Set = append(set, model, "data.synth.classes=32")
		runs, err := o.Plan(t.Context(), job.Request{})
		require.NoError(t, err)
		return runs[0]
	}
	inPod := func(p Planned, bf16 bool) *recipe.Recipe {
		known := recipe.Facts{FastBF16: func(*recipe.Recipe) bool { return bf16 }}
		r, _, _, err := recipe.Resolve(file(t, p.Recipe+p.OwnKeys), nil, known)
		require.NoError(t, err)
		return r
	}
	for _, o := range []Order{{}, {Seeds: 1}} {
		p := plan(o)
		require.Equal(t, "f32", inPod(p, false).Engine.Precision)
		require.Equal(t, "bf16", inPod(p, true).Engine.Precision)
		for _, set := range []string{"engine.precision=f32", "engine.isa=avx2"} {
			require.Equal(t, "f32", inPod(plan(o, set), true).Engine.Precision, set)
		}
		o.Begun = Recipes{p.Folder: string(inPod(p, true).Canonical())}
		require.Equal(t, p.Recipe, plan(o).Recipe, "a repeated command makes the same Job")
		o.Begun = Recipes{p.Folder: strings.Replace(string(inPod(p, false).Canonical()), "  kernels: paired\n", "", 1)}
		require.Contains(t, plan(o).Recipe, "precision: f32", "a run of 0.7.0")
	}
}
