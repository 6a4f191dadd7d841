package metrix_test

import (
	"encoding/json"
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/metrix"
)

func groupedForm(t testing.TB, size int, params map[string]float64) metrix.Form {
	f := form(t, "multi_similarity", params)
	f.GroupClasses = size
	return f
}

func TestGroupedNegativesHavePyTorchsValuesAndGradients(t *testing.T) {
	var recorded []struct {
		Size                 int
		Params               map[string]float64
		Labels               []int32
		Embeddings, Gradient [][]float64
		Value                float64
	}
	text, err := os.ReadFile("testdata/groups.json")
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(text, &recorded))
	require.NotEmpty(t, recorded)
	for _, c := range recorded {
		t.Run(fmt.Sprint(c.Size, c.Params), func(t *testing.T) {
			v, gradient, _ := evaluate(t, loss(t, groupedForm(t, c.Size, c.Params), 1), problem{x: c.Embeddings, labels: c.Labels}, metrix.Mix{})
			require.InEpsilon(t, c.Value, v.Clean, 2e-6)
			require.Less(t, distance(join(c.Gradient), gradient), 2e-5)
		})
	}
}

// scattered has eleven classes whose rows are not adjacent.
func scattered() problem {
	labels := make([]int32, 40)
	for i := range labels {
		labels[i] = int32(7 * (i + i/9) % 11)
	}
	return randomProblem(5, labels, 11, 8)
}

// A range moves its own classes to the front of the layout, which must not move them into other groups.
func TestRangesOfGroupedNegativesSumToTheWhole(t *testing.T) {
	f := groupedForm(t, 3, map[string]float64{"beta": 2, "gamma": 10, "miner": 1})
	for _, byClass := range []bool{false, true} {
		_, b := scattered().batch(8)
		b.ByClass = byClass
		sum := func(threads int, bounds ...int) (value float64, gradient []float32) {
			l := loss(t, f, threads)
			gradient = make([]float32, len(b.Embeddings))
			for i, hi := range bounds[1:] {
				v, err := l.Evaluate(metrix.Gradient{Embeddings: gradient}, b, metrix.Mix{}, bounds[i], hi)
				require.NoError(t, err)
				value += v.Clean
			}
			return value, gradient
		}
		want, wantGradient := sum(1, 0, 40)
		got, gradient := sum(1, 0, 3, 17, 18, 40)
		require.InEpsilon(t, want, got, 1e-6)
		require.Less(t, distance(widen(wantGradient), gradient), 1e-5)
		threaded, threadedGradient := sum(3, 0, 3, 17, 18, 40)
		require.Equal(t, got, threaded)
		require.Equal(t, gradient, threadedGradient)
	}
}

func TestGroupsLeaveTheMixedLossAndASingleGroupAsTheyAre(t *testing.T) {
	mix := kinds()["positive-negative"]
	plain, plainGradient, _ := evaluate(t, loss(t, groupedForm(t, 0, nil), 1), scattered(), mix)
	one, gradient, _ := evaluate(t, loss(t, groupedForm(t, 8, nil), 1), scattered(), mix)
	require.Equal(t, plain, one, "11 / 8 is rounded to one group")
	require.Equal(t, plainGradient, gradient)
	two, _, _ := evaluate(t, loss(t, groupedForm(t, 7, nil), 1), scattered(), mix)
	require.Equal(t, plain.Mixed, two.Mixed)
	require.Less(t, two.Clean, plain.Clean, "11 / 7 is rounded to two groups")
}

func TestGroupsAreRefusedWhereTheyHaveNoMeaning(t *testing.T) {
	for _, name := range []string{"supcon", "proxy_anchor", "proxy_nca", "contrastive_euclidean"} {
		f := form(t, name, nil)
		f.GroupClasses = 2
		_, err := metrix.New(f, 1)
		require.ErrorContains(t, err, "GroupClasses", name)
	}
	_, err := metrix.New(groupedForm(t, -1, nil), 1)
	require.ErrorContains(t, err, "GroupClasses is -1")
	p := scattered()
	p.memory = 4
	_, b := p.batch(8)
	_, err = loss(t, groupedForm(t, 3, nil), 1).Evaluate(metrix.Gradient{}, b, metrix.Mix{}, 0, 1)
	require.ErrorContains(t, err, "cannot compare with a memory")
}
