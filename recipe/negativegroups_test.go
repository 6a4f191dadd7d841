package recipe

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestScalingGroupsTheNegativesByTheClassesOfTheBaseBatch(t *testing.T) {
	const paper = "sop/multi_similarity_metrix_embed"
	dir := writeRecipes(t, map[string]string{
		"base.yaml":     "batch: {classes: 16, images: 4}",
		"pairs.yaml":    "extends: base.yaml\nbatch: {classes: 32, images: 2}",
		"enlarged.yaml": "batch: {classes: 64, images: 8}\noptimizer: {lr_batch_size: 64}",
		"own.yaml":      "batch: {classes: 16, images: 4}\nloss: {group_classes: 6}",
		"off.yaml":      "batch: {classes: 64, images: 4}\noptimizer: {lr_batch_size: 64}\nloss: {group_classes: 0}",
	})
	for _, c := range []struct {
		recipe, set string
		want        int
	}{
		{paper, "", 0},
		{paper, "batch.gpus=8", 20},
		{paper, "batch.classes=40", 20},
		{paper, "batch.classes=36", 0},
		{paper, "batch.images=20", 0},
		{paper, "batch.classes=80 batch.images=10", 20},
		{paper, "batch.classes=200 batch.images=2", 20},
		{paper, "batch.classes=48 batch.images=2", 0},
		{paper, "batch.gpus=8 loss.group_classes=0", 0},
		{paper, "batch.gpus=8 loss.group_classes=7", 7},
		{paper, "batch.gpus=8 memory.size=1024", 0},
		{paper, "batch.gpus=8 optimizer.lr_batch_size=0", 0},
		{paper, "batch.gpus=8 optimizer.lr_batch_size=200", 40},
		{"sop/metrix_8gpu", "", 20},
		{"sop/contrastive_baseline", "batch.gpus=8 loss.second.form=multi_similarity", 0},
		{"finetune", "loss.form=multi_similarity batch.classes=256 batch.images=2", 32},
		{"features", "loss.form=multi_similarity batch.classes=256", 0},
		{"base.yaml", "batch.classes=80 batch.images=11", 16},
		{"base.yaml", "batch.classes=80 batch.images=12", 0},
		{"base.yaml", "batch.classes=80 batch.images=12 loss.group_classes=16", 16},
		{"base.yaml", "batch.classes=64 semi.unlabelled=64 semi.labelled=0.5", 16},
		{"pairs.yaml", "", 0},
		{"pairs.yaml", "batch.classes=512", 32},
		{"enlarged.yaml", "", 8},
		{"enlarged.yaml", "batch.images=64", 0},
		{"own.yaml", "batch.classes=64", 6},
		{"off.yaml", "", 0},
	} {
		path := c.recipe
		if strings.HasSuffix(path, ".yaml") {
			path = filepath.Join(dir, path)
		}
		r, _, _, err := Resolve(path, strings.Fields(c.set), Facts{})
		require.NoError(t, err, c)
		require.Equal(t, c.want, r.Loss.GroupClasses, c)
		require.Equal(t, c.want, r.form().GroupClasses, c)
		require.Equal(t, r.Hash(), parse(t, string(r.Canonical())).Hash(), c)
	}
}

func TestStatedGroupsAreIgnoredByOtherLossesAndRefusedWithAMemory(t *testing.T) {
	resolve := func(set string) (*Recipe, []Origin, error) {
		r, origins, _, err := Resolve("sop/multi_similarity_baseline", strings.Fields("loss.group_classes=5 "+set), Facts{})
		return r, origins, err
	}
	r, origins, err := resolve("loss.form=lifted_structure")
	require.NoError(t, err)
	require.Zero(t, r.form().GroupClasses)
	require.Contains(t, origins, Origin{Key: "loss.group_classes", Value: "5", From: "--set loss.group_classes=5", ownKey: "loss.group_classes",
		Note: "loss.group_classes has no effect, since loss.form is lifted_structure, not multi_similarity"})

	r, _, err = resolve("loss.second.form=multi_similarity")
	require.NoError(t, err)
	require.Zero(t, r.Loss.Second.form().GroupClasses)

	_, _, err = resolve("memory.size=512")
	require.ErrorContains(t, err, "loss.group_classes is 5 and memory.size is 512")
}
