package recipe

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheLearningRateFollowsTheBatchSize(t *testing.T) {
	const text = "batch: {classes: 16, images: 4}\noptimizer: {lr: 0.002, lr_batch_size: 64}"
	for _, c := range []struct {
		set  []string
		want float64
	}{
		{nil, 0.002},
		{[]string{"batch.classes=64"}, 0.004},
		{[]string{"batch.classes=4"}, 0.001},
		{[]string{"batch.classes=64", "optimizer.lr_scaling=linear"}, 0.008},
		{[]string{"batch.classes=64", "optimizer.lr_scaling=none"}, 0.002},
		{[]string{"batch.classes=64", "optimizer.lr_batch_size=0"}, 0.002},
	} {
		r, err := Parse("r.yaml", []byte(text), c.set)
		require.NoError(t, err)
		require.Equal(t, c.want, r.NewSchedule().Base, c.set)
		resolved, err := Parse("recipe.yaml", r.Canonical(), nil)
		require.NoError(t, err)
		require.Equal(t, c.want, resolved.NewSchedule().Base, "a resolved recipe is not scaled twice: %v", c.set)
	}
	_, err := Parse("r.yaml", []byte(text), []string{"batch.classes=4", "schedule.min_lr=0.0015"})
	require.ErrorContains(t, err, "scaled to 0.001 for a batch of 16")
}
