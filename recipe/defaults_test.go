package recipe

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func parse(t *testing.T, text string, set ...string) *Recipe {
	t.Helper()
	r, err := Parse("r.yaml", []byte(text), set)
	require.NoError(t, err)
	return r
}

// Proxies learn at the rate of their loss, and ProxyNCA++ has its authors' temperature.
func TestDefaultsOfLosses(t *testing.T) {
	for form, rate := range map[string]float64{"proxy_anchor": 10, "arcface": 1, "cosface": 1} {
		require.Equal(t, rate, parse(t, "loss: {form: "+form+"}").Optimizer.ProxyLRScale, form)
		require.Equal(t, 7., parse(t, "loss: {form: "+form+"}\noptimizer: {proxy_lr_scale: 7}").Optimizer.ProxyLRScale, form)
	}
	require.Equal(t, map[string]float64{"temperature": 1. / 18, "all": 1}, parse(t, "loss: {form: proxy_nca, params: {all: 1}}").Loss.Params)
	require.Equal(t, map[string]float64{"temperature": 0.2}, parse(t, "loss: {form: proxy_nca, params: {temperature: 0.2}}").Loss.Params)
}

// A recipe that gives every key, as those in run folders and checkpoints do, means what it meant when it was written.
func TestCompleteRecipesKeepTheirDefaults(t *testing.T) {
	written := parse(t, "loss: {form: proxy_nca}\noptimizer: {proxy_lr_scale: 100}")
	written.Loss.Params = map[string]float64{} // as the first version wrote it
	again := parse(t, string(written.Canonical()))
	require.Equal(t, written, again)
	require.Equal(t, 1./9, again.form().Constants["temperature"])
}

// With pretrained weights, what is not set is what fine-tuning needs.
func TestDefaultsOfFineTuning(t *testing.T) {
	r := parse(t, "model: {arch: resnet18, pretrained: w}")
	require.Equal(t, []any{"residual", 512, "frozen", 2}, []any{r.Model.Head, r.Model.Dim, r.Model.BatchNorm, r.Batch.Shards})
	require.Equal(t, []any{1e-3, 0.1, "cosine", 1., 10}, []any{r.Optimizer.LR, r.Optimizer.BackboneLRScale, r.Schedule.Name, r.Schedule.WarmupEpochs, r.Train.Epochs})
	require.Equal(t, 0.01, parse(t, "model: {arch: vit_s14, pretrained: w}").Optimizer.BackboneLRScale)
	r = parse(t, "model: {arch: resnet18, pretrained: w, dim: 64, batchnorm: live}\noptimizer: {lr: 1e-4}\nschedule: {name: constant}")
	require.Equal(t, []any{"linear", 64, "live", 0.1, "constant"}, []any{r.Model.Head, r.Model.Dim, r.Model.BatchNorm, r.Optimizer.BackboneLRScale, r.Schedule.Name})
	require.Equal(t, Default().Model.Head, parse(t, "model: {arch: resnet18, pretrained: w}", "model.pretrained=").Model.Head)
}

// Shards over which live batch norm normalises have several classes and enough images, whatever the batch.
func TestLiveBatchNormSeesEnough(t *testing.T) {
	for batch, shards := range map[string]int{
		"": 2, "{classes: 32}": 4, "{classes: 20, images: 5}": 2, "{classes: 8}": 1, "{classes: 7, images: 4}": 1, "{classes: 32, images: 2}": 2,
		"{shards: 16}": 16, "{micro: 4}": 16,
	} {
		text := "model: {arch: resnet18}"
		if batch != "" {
			text += "\nbatch: " + batch
		}
		r := parse(t, text)
		require.Equal(t, shards, r.Batch.Shards, batch)
		require.Equal(t, shards == 16, len(r.Advice()) == 1, batch)
	}
	for _, other := range []string{"arch: conv4", "arch: vit4", "arch: resnet18, batchnorm: frozen", "arch: resnet18, norm: group"} {
		r := parse(t, "model: {"+other+"}", "batch.shards=16")
		require.Equal(t, 16, r.Batch.Shards, other)
		require.Empty(t, r.Advice(), other)
	}
	require.Equal(t, 2, parse(t, "model: {arch: resnet18}", "workers=8").Workers, "others would have nothing to do")
	require.Equal(t, 8, parse(t, "model: {arch: resnet18}", "workers=8", "batch.classes=64").Workers)
}

// A run that began with the defaults of the first version goes on with them.
func TestRunsGoOnWithTheDefaultsTheyBeganWith(t *testing.T) {
	file := filepath.Join(t.TempDir(), "r.yaml")
	require.NoError(t, os.WriteFile(file, []byte("model: {arch: resnet18}\nloss: {form: proxy_nca}\n"), 0o644))
	now, err := Load(file)
	require.NoError(t, err)
	begun := *now
	begun.Batch.Shards, begun.Loss.Params, begun.Optimizer.ProxyLRScale = 16, map[string]float64{}, 100
	for _, old := range []*Recipe{&begun, now} {
		r, _, _, err := Resolve(file, []string{"train.epochs=70"}, Facts{Begun: old})
		require.NoError(t, err)
		require.Empty(t, r.Hindrances(old))
		require.Equal(t, 70, r.Train.Epochs)
	}
	r, _, _, err := Resolve(file, []string{"optimizer.lr=1"}, Facts{Begun: &begun})
	require.NoError(t, err)
	require.Equal(t, []string{"optimizer.lr is 1 instead of 0.001"}, r.Hindrances(&begun))
}
