package recipe

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine/mixpool"
)

const (
	featureRow = "sop/multi_similarity_metrix_feature"
	leakWords  = "gives the positives away"
)

func loadWith(t *testing.T, name, set string) *Recipe {
	t.Helper()
	r, err := Load(name, strings.Fields(set)...)
	require.NoError(t, err, set)
	return r
}

func TestClassesAreSpreadOnlyForLiveBatchNormInSeveralShards(t *testing.T) {
	const baseline = "sop/multi_similarity_baseline"
	for set, want := range map[string]string{
		"":                           "yes",
		"batch.shards=1":             "no",
		"batch.micro=50":             "yes",
		"batch.spread=no":            "no",
		"model.batchnorm=frozen":     "no",
		"optimizer.trunk_lr_scale=0": "no",
	} {
		r := loadWith(t, baseline, set)
		require.Equal(t, want, r.Batch.Spread, set)
		leaks := set == "batch.spread=no"
		require.Equal(t, leaks, strings.Contains(strings.Join(r.Advice(), "\n"), leakWords), set)
	}
	require.Equal(t, "no", parse(t, "model: {norm: group}\nbatch: {shards: 4}").Batch.Spread)
}

func TestFeatureMixupOfAllNegativesStaysOnTheGPUs(t *testing.T) {
	for _, c := range []struct {
		name, set, norm, spread string
		hardest                 int
	}{
		{featureRow, "", "live", "yes", 0},
		{featureRow, "batch.gpus=4", "live", "yes", 0},
		{featureRow, "batch.gpus=8", "frozen", "no", 0},
		{featureRow, "batch.gpus=8 mix.hardest=0", "frozen", "no", 0},
		{featureRow, "batch.gpus=8 model.pretrained=", "live", "yes", 2},
		{featureRow, "batch.gpus=8 model.batchnorm=live", "live", "yes", 2},
		{featureRow, "batch.gpus=8 batch.spread=yes", "live", "yes", 2},
		{featureRow, "batch.gpus=8 model.batchnorm=live batch.spread=no", "live", "no", 0},
		{featureRow, "batch.gpus=8 model.batchnorm=live mix.hardest=0", "live", "no", 0},
		{featureRow, "batch.gpus=8 model.batchnorm=live mix.feature.hardest=0", "live", "no", 0},
		{featureRow, "mix.partners=shard", "live", "no", 0},
		{"sop/metrix_8gpu", "", "frozen", "no", 0},
		{"sop/metrix_8gpu", "mix.partners=shard", "frozen", "no", 0},
		{"sop/metrix_8gpu", "mix.partners=shard model.pretrained=", "live", "yes", 2},
		{"sop/metrix_8gpu", "model.pretrained=", "live", "yes", 2},
		{"sop/metrix_8gpu", "mix.level=none", "live", "yes", 1},
		{"sop/metrix_8gpu", "batch.shards=1 batch.classes=20", "live", "no", 0},
		{"sop/metrix_32gpu", "", "frozen", "no", 0},
	} {
		r := loadWith(t, c.name, c.set)
		require.Equal(t, []any{c.norm, c.spread, c.hardest}, []any{r.Model.BatchNorm, r.Batch.Spread, r.Mix.Feature.Hardest}, c)
		resumed, _, _, err := Resolve(c.name, strings.Fields(c.set), Facts{Begun: r})
		require.NoError(t, err, c)
		require.Empty(t, resumed.Hindrances(r), c)
		require.False(t, mixpool.Place(r.MixupSetup(0)).OnHost(), c)
	}
}

func TestTheAdviceAgainstWholeClassesWorks(t *testing.T) {
	for _, set := range []string{"batch.spread=no", "mix.partners=shard"} {
		_, remedy, found := strings.Cut(strings.Join(loadWith(t, featureRow, set).leakAdvice(), ""), "a new run with")
		require.True(t, found, set)
		cured := loadWith(t, featureRow, set+strings.NewReplacer("--set", "", "avoids that", "").Replace(remedy))
		require.Empty(t, cured.leakAdvice(), set)
		require.False(t, mixpool.Place(cured.MixupSetup(0)).OnHost(), set)
	}
}

func TestSpreadClassesWithAllNegativesOfAShardAreSaidToMixOnTheHost(t *testing.T) {
	r := loadWith(t, featureRow, "mix.partners=shard batch.spread=yes")
	require.Contains(t, strings.Join(r.GPUAdvice(4), "\n"), "a class's images lie in several; --set mix.feature.hardest=2")
}

func TestARunThatFrozeBatchNormForGPUsResumesWhereNoneAreSeen(t *testing.T) {
	set := []string{"batch.classes=400"}
	onGPUs := Facts{GPU: func(*Recipe) (bool, bool) { return true, false }}
	begun, _, _, err := Resolve(featureRow, set, onGPUs)
	require.NoError(t, err)
	require.Equal(t, "frozen", begun.Model.BatchNorm)
	resumed, _, _, err := Resolve(featureRow, set, Facts{Begun: begun})
	require.NoError(t, err)
	require.Empty(t, resumed.Hindrances(begun))
}
