package job

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/job/dryrun"
)

func TestEstimatesAssumeTheDecoderThatTheRunWillTake(t *testing.T) {
	t.Chdir(t.TempDir())
	for name, c := range map[string]struct {
		purpose  Purpose
		set      []string
		hasTurbo bool
		want     string
	}{
		"a dry run":             {DryRun, nil, true, dataset.DecoderTurbo},
		"without libjpeg-turbo": {DryRun, nil, false, dataset.DecoderGo},
		"a stated decoder":      {DryRun, []string{"data.decoder=go"}, true, dataset.DecoderGo},
		"a Job":                 {Submit, nil, false, dataset.DecoderTurbo},
	} {
		p := newPreparation(Request{Purpose: c.purpose, File: "sop/multi_similarity_baseline", Set: append(c.set, "model.pretrained=")})
		if c.purpose == Submit {
			p.Data = "elsewhere"
			p.Datasets = new(split.Opener)
		}
		p.hasTurbo = func() bool { return c.hasTurbo }
		require.NoError(t, p.resolve(t.Context()), name)
		require.Equal(t, c.want, p.Loading().Pack.Delivery.Decoder, name)
	}
}

func TestAPlanForCPUsIsEstimatedInThePrecisionThatGPUsWouldTake(t *testing.T) {
	t.Chdir(t.TempDir())
	hours := func(set ...string) float64 {
		j := prepared(t, Request{Purpose: DryRun, File: "sop/contrastive_baseline", Set: append(set, "model.pretrained=", "batch.shards=1")})
		return j.Estimate(dryrun.Layout{Nodes: 1, Workers: 1, GPUs: 1}, j.Loading()).H100
	}
	usual := hours()
	require.Equal(t, hours("engine.name=xla", "engine.precision=bf16"), usual)
	require.Greater(t, hours("engine.precision=f32"), 1.5*usual)
}

func TestOnlyADryRunTakesThePublishedCountsForItsRules(t *testing.T) {
	for purpose, classes := range map[Purpose]int{DryRun: 98, Submit: 200, Train: 200} {
		q := request(t, "data.layout=cars", "batch.classes=200")
		q.Data = ""
		q.Purpose = purpose
		q, err := Resolve(t.Context(), q)
		require.NoError(t, err)
		require.Equal(t, classes, q.Recipe.Batch.Classes)
	}
}

func TestTheDryRunOfABegunRunIgnoresThePublishedCounts(t *testing.T) {
	q := request(t, "data.layout=cars")
	require.NoError(t, os.WriteFile(q.File, []byte("batch: {classes: 16}"), 0o644))
	q.Data = ""
	q.Purpose = DryRun
	first, err := Resolve(t.Context(), q)
	require.NoError(t, err)
	q.Begun = first.Recipe
	q.Begun.Batch.Classes = 8 // its images had no more
	q.Begun.Batch.Shards = 8
	resumed, err := Resolve(t.Context(), q)
	require.NoError(t, err)
	require.Equal(t, 8, resumed.Recipe.Batch.Classes)
}
