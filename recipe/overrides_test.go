package recipe

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAnOverrideOfTheLearningRateKeepsTheRatesOfBackboneAndProxiesInProportion(t *testing.T) {
	const text = "model: {arch: vit_s16, pretrained: some/model}\nloss: {form: proxy_anchor}\n"
	for file, want := range map[string][2]float64{text: {0.01, 10}, text + "optimizer: {lr: 1e-3}": {0.01, 10}} {
		for _, set := range [][]string{nil, {"optimizer.lr=5e-4"}} {
			r, err := Parse("r.yaml", []byte(file), set)
			require.NoError(t, err)
			require.Equal(t, want, [2]float64{r.Optimizer.BackboneLRScale, r.Optimizer.ProxyLRScale}, "%s %v", file, set)
		}
	}
}

func TestSwitchesTakeTrueAndFalse(t *testing.T) {
	r, err := Parse("r.yaml", []byte("name: true\neval: {geometry: true}"), []string{"data.refit=False", "batch.gradient_cache=true"})
	require.NoError(t, err)
	require.Equal(t, []string{"true", "yes", "no", "on"}, []string{r.Name, r.Eval.Geometry, r.Data.Refit, r.Batch.GradientCache})
	_, err = Parse("r.yaml", []byte("mix: {level: true}"), nil)
	require.ErrorContains(t, err, "mix.level is true")
}

func TestTheAdviceOnBatchNormIsAccepted(t *testing.T) {
	text := []byte("model: {norm: batch}\nbatch: {classes: 16, images: 8}")
	for _, small := range []string{"batch.micro=16", "batch.shards=8"} {
		r, err := Parse("r.yaml", text, []string{small})
		require.NoError(t, err)
		require.Len(t, r.Advice(), 1)
		remedy := regexp.MustCompile(`set (\S+) to (\d+)`).FindStringSubmatch(r.Advice()[0])
		r, err = Parse("r.yaml", text, []string{small, remedy[1] + "=" + remedy[2]})
		require.NoError(t, err)
		require.Empty(t, r.Advice())
	}
}
