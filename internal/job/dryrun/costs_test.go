package dryrun

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/recipe"
)

func planOf(t *testing.T, train, test dataset.Count, edit func(*dataset.Split), set ...string) *Plan {
	t.Helper()
	r, err := recipe.Parse("r", []byte("model: {arch: conv4, dim: 512}\ntrain: {epochs: 10}"), set)
	require.NoError(t, err)
	data, split, err := assume("", train, test)
	require.NoError(t, err)
	if edit != nil {
		edit(split)
	}
	d, err := Of(r, nil, data, split)
	require.NoError(t, err)
	return d
}

func TestTheCostOfEvaluations(t *testing.T) {
	small := dataset.Count{Images: 400, Classes: 100}
	sop := planOf(t, small, dataset.Count{Images: 60_502}, nil).Search
	require.Equal(t, 60_502, sop.Sampled)
	large := planOf(t, small, dataset.Count{Images: 605_020}, nil).Search
	require.Contains(t, large.String(), "605020 queries in a gallery of 605020 at the end, and a sample of 10000 before")
	require.InEpsilon(t, 2*10*(605_020+10*10_000)/(11*60_502.0), large.CoreSeconds/sop.CoreSeconds, 1e-9, "a sample shares no similarities")
}

func TestAdviceOnLongTailsAndManyClasses(t *testing.T) {
	advice := func(train dataset.Count, edit func(*dataset.Split), set ...string) string {
		return strings.Join(planOf(t, train, train, edit, set...).Advice, "\n")
	}
	even := dataset.Count{Images: 12_000, Classes: 3000}
	require.Empty(t, advice(even, nil))
	tail := advice(even, func(s *dataset.Split) {
		for i := even.Classes; i < len(s.Images); i++ {
			s.Images[i].Class = 0
		}
	})
	require.Contains(t, tail, "about 4 images of each, also of the largest with 9001, and leaves out 74 %")
	require.Contains(t, tail, "99 % of the classes of a batch have a single image")

	many := dataset.Count{Images: 200_000, Classes: 100_000}
	require.Contains(t, advice(many, nil, "loss.form=arcface"), "loss.sample_rate")
	require.Empty(t, advice(many, nil, "loss.form=arcface", "loss.sample_rate=0.1"))
	require.Contains(t, advice(many, nil, "loss.form=arcface", "loss.sample_rate=0.1", "batch.shards=8"), "set loss.shards to 1")
}

func TestSupConIsAdvisedForALargeBatchOfSmallClasses(t *testing.T) {
	advised := func(images int, set ...string) bool {
		train := dataset.Count{Images: 3000 * images, Classes: 3000}
		set = append([]string{"batch.images=2", "loss.group_classes=0"}, set...)
		return strings.Contains(strings.Join(planOf(t, train, train, nil, set...).Advice, "\n"), "--set loss.form=supcon")
	}
	require.True(t, advised(3, "batch.classes=256"))
	require.False(t, advised(4, "batch.classes=256"))
	require.False(t, advised(3, "batch.classes=128"))
	require.False(t, advised(3, "batch.classes=256", "loss.group_classes=32"))
	require.False(t, advised(3, "batch.classes=256", "loss.form=supcon"))
}
