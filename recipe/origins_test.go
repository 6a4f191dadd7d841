package recipe

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/model"
)

func parsedRecipe(t *testing.T, text string, set ...string) *Recipe {
	r, err := Parse("r.yaml", []byte(text), set)
	require.NoError(t, err)
	return r
}

func TestEveryTransformerIsFineTunedAtAHundredth(t *testing.T) {
	for _, name := range model.Architectures() {
		arch, _ := model.Find(name)
		r := parsedRecipe(t, fmt.Sprintf("model: {arch: %s, pretrained: weights}", name))
		require.Equal(t, map[bool]float64{true: 0.01, false: 0.1}[arch.Patch > 0], r.Optimizer.BackboneLRScale, name)
	}
}

func TestDependentsAreOfKeysThatExist(t *testing.T) {
	for _, d := range Dependents() {
		if d.Key != eachLevelKey {
			_, err := Explain(d.Key)
			require.NoError(t, err)
		}
	}
}

func TestOrigins(t *testing.T) {
	from := map[string]string{}
	for _, o := range originsOf(t, "seed: 2\nmodel: {pretrained: weights}\ndata: {size: 112}", "optimizer.average=0.9") {
		from[o.Key] = o.Value + " from " + o.From
	}
	require.Subset(t, from, map[string]string{
		"seed": "2 from r.yaml:1", "optimizer.ema_decay": "0.9 from --set optimizer.average=0.9", "data.size": "112 from r.yaml:3",
		"train.epochs": "10 from default if the run starts from a pretrained model", "data.resize": "128 from default: 8/7 of data.size", "optimizer.lr": "0.001 from default",
	})
}

// The usual names of keys and the names of earlier releases give the same recipe, which is written with the earlier names.
func TestUsualNames(t *testing.T) {
	usual := parsedRecipe(t, "{optimizer: {ema_decay: 0.99}, model: {features: cached}}", "model.pos_embed_interpolation=plain")
	require.Equal(t, parsedRecipe(t, "{optimizer: {average: 0.99}, model: {features: keep, positions: plain}}"), usual)
	require.Contains(t, string(usual.Canonical()), "  average: 0.99\n")
	_, err := Parse("r.yaml", []byte("optimizer: {average: 0.9, ema_decay: 0.99}"), nil)
	require.ErrorContains(t, err, "two names of one key")
}

func TestValuesCopiedFromPytorchMetricLearning(t *testing.T) {
	require.Contains(t, parsedRecipe(t, "loss: {params: {beta: 50}}").Advice()[0], "its beta is gamma")
	require.Empty(t, parsedRecipe(t, "loss: {params: {beta: 18, gamma: 75}}").Advice())
	_, err := Parse("r.yaml", []byte("loss: {params: {alpha: 2}}"), nil)
	require.ErrorContains(t, err, "alpha is beta here")
	_, err = Parse("r.yaml", []byte("loss: {form: arcface, params: {margin: 28.6}}"), nil)
	require.ErrorContains(t, err, "degrees")
}
