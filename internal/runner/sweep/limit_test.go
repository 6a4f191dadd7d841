package sweep

import (
	"fmt"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"weak"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/job/dryrun"
)

func TestTheRunsOfASweepHaveALimit(t *testing.T) {
	o := Grid{Seeds: MaxRuns}
	require.NoError(t, o.CheckSize([]string{"demo"}))
	require.ErrorContains(t, o.CheckSize([]string{"paper/sop"}), "12 recipe(s) x 10000 seed(s)")
	o.Seeds = 20240101
	require.ErrorContains(t, o.CheckSize([]string{"demo"}), "give their number")
	o.Seeds = 1
	for key := range 8 { // The product overflows 64 bits.
		o.Values = append(o.Values, fmt.Sprintf("k%d=1%s", key, strings.Repeat(",1", 255)))
	}
	_, err := o.Rows(t.Context(), []string{"demo"}, nil)
	require.ErrorContains(t, err, "256 value(s) of k7")
}

func TestARowKeepsItsEstimatesWithoutItsSplit(t *testing.T) {
	o := grid(t, "compare=none", "engine.name=auto", "workers=2")
	o.Data = filepath.Join(t.TempDir(), "images")
	require.NoError(t, dataset.Synth(t.Context(), o.Data, dataset.SynthConfig{Classes: 40, Images: 6, Side: 16, Seed: 1}))
	rows, err := o.Rows(t.Context(), []string{"demo"}, nil)
	require.NoError(t, err)
	checked, err := o.Check(t.Context(), rows[0])
	require.NoError(t, err)
	require.Nil(t, checked.Split)
	require.Positive(t, checked.TimedLoading(t.Context()).Image)

	whole, err := o.prepareNew(t.Context(), rows[0])
	require.NoError(t, err)
	at := dryrun.Layout{Nodes: 1, Workers: 2, GPUs: 1}
	loading := whole.Loading()
	want := whole.Estimate(at, loading)
	require.NotNil(t, want)
	require.Equal(t, whole.LengthsOnGPUs()(2), rows[0].LengthOn(2))
	split := weak.Make(whole.Split)
	lean := whole.WithoutImages()
	runtime.GC()
	require.True(t, split.Value() == nil, "the split is still referenced")
	require.Equal(t, want, lean.Estimate(at, loading))
}
