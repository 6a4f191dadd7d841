package headsearch

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"gonum.org/v1/gonum/mat"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/recipe"
)

const dim = 9

// noisy is a search on 30 classes of 10 images, whose first two features vary much within each class, as light does.
func noisy(t *testing.T, light float64) *Search {
	all := &dataset.Split{}
	s := &Search{Dim: dim, Refits: true, Mixing: []bool{false}}
	for c := range 30 {
		all.Classes = append(all.Classes, fmt.Sprint(c))
		for i := range 10 {
			all.Images = append(all.Images, dataset.Image{Path: fmt.Sprint(c, "/", i), Class: c})
			centre, own := random.Of(1, random.Test, uint64(c)), random.Of(2, random.Test, uint64(10*c+i))
			for k := range dim {
				deviation := 0.1
				if k < 2 {
					deviation = light
				}
				s.Features = append(s.Features, float32(centre.Norm()+deviation*own.Norm()))
			}
		}
	}
	var err error
	s.Plan, err = split.New(&dataset.Set{Train: all, Test: &dataset.Split{}, Halved: true}, recipe.Default())
	require.NoError(t, err)
	s.Share = func(ctx context.Context, _ string, n, width int, job func(context.Context, int, []float32) error) ([]float32, error) {
		x := make([]float32, n*width)
		for i := range n {
			if err := job(ctx, i, x[i*width:][:width]); err != nil {
				return nil, err
			}
		}
		return x, nil
	}
	return s
}

func matrix(x []float32) *mat.Dense {
	m := mat.NewDense(len(x)/dim, dim, nil)
	for i, v := range x {
		m.Set(i/dim, i%dim, float64(v))
	}
	return m
}

// W' W must be the inverse of the shrunk covariance within the classes.
func TestWhiteningInvertsTheCovariance(t *testing.T) {
	s := noisy(t, 3)
	deviations := matrix(s.Features)
	for i := range 300 {
		for k := range dim {
			mean := 0.0
			for other := range 10 {
				mean += float64(s.Features[(i/10*10+other)*dim+k]) / 10
			}
			deviations.Set(i, k, deviations.At(i, k)-mean)
		}
	}
	var covariance, want, got mat.Dense
	covariance.Mul(deviations.T(), deviations)
	covariance.Scale(0.7*dim/mat.Trace(&covariance), &covariance)
	covariance.Add(&covariance, mat.NewDiagDense(dim, slices.Repeat([]float64{0.3}, dim)))
	require.NoError(t, want.Inverse(&covariance))

	spread, err := s.scatterOf(t.Context(), s.Plan.Final)
	require.NoError(t, err)
	w := matrix(spread.whitening(0.3)[:dim*dim])
	got.Mul(w.T(), w)
	require.True(t, mat.EqualApprox(&want, &got, 1e-5))
}

func TestHeadsCompose(t *testing.T) {
	x := noisy(t, 1).Features
	first, second, rows := Head(x[:90]), Head(x[90:180]), x[180:270]
	both, err := second.after(t.Context(), first, dim)
	require.NoError(t, err)
	want, _ := first.Apply(t.Context(), rows, dim)
	want, _ = second.Apply(t.Context(), want, dim)
	got, _ := both.Apply(t.Context(), rows, dim)
	require.InDeltaSlice(t, want, got, 1e-4)
	require.InDeltaSlice(t, both, fromResidual(both.Residual(dim), dim), 1e-5)
	require.Equal(t, make([]float32, 90), Head(nil).Residual(dim))
}

func TestWhiteningIsChosenWhereItHelpsAndRefitted(t *testing.T) {
	s := noisy(t, 3)
	r, err := s.Run(t.Context())
	require.NoError(t, err)
	base, white := r.Candidates[0], r.Candidates[1]
	require.True(t, white.Chosen)
	require.Greater(t, white.Known.RecallAt1, base.Known.RecallAt1+0.2)
	require.Greater(t, white.New.MAPAtR, base.New.MAPAtR+0.2)
	require.Greater(t, r.Threshold.TAR, r.Threshold.FAR+0.5)

	for _, q := range s.Plan.Test.Queries {
		s.Features[q*dim+4] += float32(q % 7)
	}
	again, err := s.Run(t.Context())
	require.NoError(t, err)
	require.Equal(t, r.Candidates, again.Candidates, "test images choose nothing")
	require.Equal(t, r.Threshold, again.Threshold)
	require.Equal(t, r.Tested, again.Tested, "nor is the tested head fitted on them")
	require.NotEqual(t, r.Final, again.Final, "but the delivered one is")
}

func TestACandidateMustNotBeWorseInEitherJob(t *testing.T) {
	scored := func(known, fresh, freshMAP float64) scoring.Candidate {
		return scoring.Candidate{Jobs: scoring.Jobs{Known: scoring.Tally{RecallAt1: known, MAPAtR: known}, New: scoring.Tally{RecallAt1: fresh, MAPAtR: freshMAP}}}
	}
	base := scored(0.5, 0.5, 0.5)
	all := []scoring.Candidate{base, scored(0.9, 0.49, 0.6), scored(0.9, 0.6, 0.49), base}
	require.Equal(t, 0, new(Search).best(all, base))
	require.Equal(t, 5, new(Search).best(append(all, scored(0.55, 0.5, 0.5), scored(0.6, 0.5, 0.5)), base))
}

func TestATrainedHeadMustWinByAStandardError(t *testing.T) {
	scored := func(steps int64, queries int, mapAtR float64) scoring.Candidate {
		return scoring.Candidate{Steps: steps, Jobs: scoring.Jobs{New: scoring.Tally{Queries: queries, MAPAtR: mapAtR}}}
	}
	for queries, want := range map[int]int{100: 0, 2500: 1} {
		require.Equal(t, want, new(Search).best([]scoring.Candidate{scored(0, queries, 0.6), scored(50, queries, 0.62)}, scoring.Candidate{}))
	}
}

func TestOneLostQueryDoesNotVetoAHead(t *testing.T) {
	scored := func(hits int, mapAtR float64) scoring.Candidate {
		return scoring.Candidate{Jobs: scoring.Jobs{Known: scoring.Tally{Queries: 210, RecallAt1: float64(hits) / 210, MAPAtR: mapAtR}}}
	}
	for _, c := range []struct{ before, after, want int }{{206, 205, 1}, {210, 209, 1}, {206, 198, 0}} {
		base := scored(c.before, 0.69)
		require.Equal(t, c.want, new(Search).best([]scoring.Candidate{base, scored(c.after, 0.96)}, base), "%+v", c)
	}
}

func TestWithoutARefitTheTestedHeadIsDelivered(t *testing.T) {
	s := noisy(t, 3)
	s.Refits = false
	r, err := s.Run(t.Context())
	require.NoError(t, err)
	require.Equal(t, r.Tested, r.Final)
	require.NotEqual(t, r.Tested, r.Validated)
}

func TestNearDuplicatesStayOnOneSide(t *testing.T) {
	s := noisy(t, 0.1)
	for i := 0; i < 300; i += 2 {
		for k := range dim {
			s.Features[(i+1)*dim+k] = s.Features[i*dim+k] + 0.001*float32(k%2)
		}
	}
	_, err := s.Settle(t.Context(), 1)
	require.NoError(t, err)
	require.True(t, s.Plan.Settled)
	for _, f := range append(s.Plan.Validation, s.Plan.Test) {
		require.NotEmpty(t, f.Queries)
		for _, q := range f.Queries {
			require.NotContains(t, f.Train, q^1)
		}
	}
}

func TestAThresholdThatAcceptsTheStrangersOfTheTestIsDropped(t *testing.T) {
	s := noisy(t, 3)
	test := s.Plan.Test
	for k, q := range test.Queries[test.Known:] {
		copy(s.Features[q*dim:][:dim], s.Features[test.Train[k]*dim:])
	}
	r, err := s.Run(t.Context())
	require.NoError(t, err)
	require.Nil(t, r.Threshold)
	require.Contains(t, r.NoThreshold, "among the test images")
}
