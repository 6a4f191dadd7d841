package kube

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/message/progress"
)

func TestPodsDecodeNoThumbnailsThatTheCommandHas(t *testing.T) {
	data := filepath.Join(t.TempDir(), "photos")
	require.NoError(t, dataset.Synth(t.Context(), data, dataset.SynthConfig{Classes: 12, Images: 5, Side: 24, Seed: 1}))
	p := planWith(t, Order{Paths: []string{"demo"}, Data: data, Out: t.TempDir()}, "compare=none", "batch.classes=4", "data.validation=0.3")[0]
	decodes := func(text string) (did bool) {
		ctx := progress.With(t.Context(), func(s progress.Status) { did = did || strings.Contains(s.What, "near-duplicates") })
		q := job.Request{Purpose: job.Work, File: file(t, text), Data: data, Out: t.TempDir(), Datasets: new(split.Opener)}
		defer q.Datasets.Close()
		_, err := job.Prepare(ctx, q)
		require.NoError(t, err)
		return did
	}
	require.True(t, decodes(p.Recipe+p.OwnKeys))
	require.False(t, decodes(p.Recipe+p.OwnKeys+p.NearDuplicates))
}

// The size of a pack decides the size of the pods' disks.
func TestPackInPartsHasTheBytesOfAll(t *testing.T) {
	dir := t.TempDir()
	_, err := packBytes(t.Context(), "file://"+dir)
	require.ErrorIs(t, err, fs.ErrNotExist)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "pack.json"), []byte(`{"Version":4,"Parts":[3,4]}`), 0o600))
	size, err := packBytes(t.Context(), "file://"+dir)
	require.NoError(t, err)
	require.EqualValues(t, 7, size)
}
