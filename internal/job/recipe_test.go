package job

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/models/trained"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/recipes"
)

// resolved returns the recipe of a request with some overrides, and what was said of it.
func resolved(t *testing.T, q Request, set ...string) (_ *recipe.Recipe, said string) {
	q.Set, q.Events = set, func(e event.Event) { said += e.Line() }
	q, err := Resolve(t.Context(), q)
	require.NoError(t, err)
	return q.Recipe, said
}

// earlierRun writes a checkpoint, without usable weights, of a run on photos.
func earlierRun(t *testing.T, text string) string {
	r, err := recipe.Parse("earlier", []byte(text), nil)
	require.NoError(t, err)
	m := checkpoint.Manifest{Run: "earlier", Recipe: string(r.Canonical()), RecipeHash: r.Hash(), Extra: map[string]string{}}
	trained.Classes{}.Write(&m, []string{"b"})
	path, err := checkpoint.Save(t.TempDir(), m, map[string][]checkpoint.Tensor{rundir.ModelFile: {{Name: "w", Shape: []int{1}, Data: []float32{1}}}}, 1)
	require.NoError(t, err)
	return path
}

func TestDefaultsFollowAnOverrideWithoutANote(t *testing.T) {
	r, said := resolved(t, request(t), "data.size=32")
	require.Equal(t, 37, r.Data.Resize)
	require.Empty(t, said)
}

func TestAnOverrideThatDepartsFromTheEarlierRunGetsANote(t *testing.T) {
	q := request(t)
	q.File, q.From = finetuneRecipe, earlierRun(t, "model: {arch: conv4}\ndata: {size: 32, width: 16}")
	_, said := resolved(t, q, "data.size=64")
	require.Contains(t, said, "data.width is 0 instead of 16")
}

func TestFromKeepsTheBackboneRateOfFineTuning(t *testing.T) {
	q := request(t)
	q.File, q.From = finetuneRecipe, earlierRun(t, "model: {arch: vit_s14, pretrained: some/model}\ndata: {size: 28}")
	for set, want := range map[string]float64{"seed=1": 0.01, "optimizer.lr=5e-4": 0.01} {
		r, _ := resolved(t, q, set)
		require.Equal(t, want, r.Optimizer.BackboneLRScale, set)
	}
	q.From = earlierRun(t, "model: {arch: conv4}")
	r, _ := resolved(t, q)
	require.Equal(t, 1.0, r.Optimizer.BackboneLRScale, "of a run from scratch")
}

func TestFromInheritsLabelsAndProtocolIndependently(t *testing.T) {
	q := request(t)
	q.From = earlierRun(t, "data: {protocol: known, pattern: '^(?P<label>.)/'}")
	r, _ := resolved(t, q, "data.protocol=new")
	require.Equal(t, "^(?P<label>.)/", r.Data.Pattern)
	r, _ = resolved(t, q, "data.pattern=^(?P<label>.+)/")
	require.Equal(t, recipe.ProtocolKnown, r.Data.Protocol)
}

func TestAHighRateOfAPretrainedBackboneGetsAWarning(t *testing.T) {
	testenv.Long(t)
	warning := func(r *recipe.Recipe, err error) []string {
		require.NoError(t, err)
		return newPreparation(Request{Recipe: r}).highBackboneRate()
	}
	text := []byte("model: {arch: vit_s14, pretrained: some/model}\ndata: {size: 56}\noptimizer: {lr: 5e-4, trunk_lr_scale: 1}")
	said := warning(recipe.Parse("r.yaml", text, nil))
	require.Len(t, said, 1)
	require.Contains(t, said[0], "50 times")
	for _, set := range []string{regexp.MustCompile(`--set (\S+)`).FindStringSubmatch(said[0])[1], "model.pretrained=", "model.lora=4", "model.frozen=blocks.11"} {
		require.Empty(t, warning(recipe.Parse("r.yaml", text, []string{set})), set)
	}
	checked := map[string]bool{} // each check reads the pretrained weights
	for _, name := range recipes.Names() {
		r, err := recipe.Load(name)
		require.NoError(t, err)
		settings := fmt.Sprint(r.Model, r.Data.Size, r.Optimizer)
		if checked[settings] || strings.HasPrefix(name, "cars_half/") { // whose high rate was chosen by validation
			continue
		}
		checked[settings] = true
		require.Empty(t, warning(r, nil), name)
	}
}
