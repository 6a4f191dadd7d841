package kube

import (
	"archive/zip"
	"bytes"
	"fmt"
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
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/recipe"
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

// writeCrowd writes a zip file with more images than job.MostDecoded. They are no real images, since none is decoded.
func writeCrowd(t *testing.T) string {
	var file bytes.Buffer
	archive := zip.NewWriter(&file)
	for i := range job.MostDecoded + 100 {
		entry, err := archive.CreateHeader(&zip.FileHeader{Name: fmt.Sprintf("c%d/%d.png", i%50, i)})
		require.NoError(t, err)
		fmt.Fprint(entry, "image ", i)
	}
	require.NoError(t, archive.Close())
	path := filepath.Join(t.TempDir(), "crowd.zip")
	require.NoError(t, os.WriteFile(path, file.Bytes(), 0o600))
	return path
}

func TestGPUsOfAClusterDoNotWaitForALargeDataset(t *testing.T) {
	testenv.Long(t)
	const refusal = "GPUs would wait while 250100 images are decoded"
	data := writeCrowd(t)
	set := []string{"compare=none", "data.protocol=known"}
	var datasets split.Opener
	defer datasets.Close()
	prepare := func(q job.Request, gpus bool) (*job.Job, error) {
		q.File, q.Set, q.Data, q.Out, q.Datasets = "demo", set, data, t.TempDir(), &datasets
		q.Target = func(*recipe.Recipe) (bool, bool) { return gpus, true }
		return job.Prepare(t.Context(), q)
	}
	for _, q := range []job.Request{{Purpose: job.Train, InCluster: true}, {Purpose: job.Work, Standalone: true}} {
		_, err := prepare(q, true)
		require.ErrorContains(t, err, refusal)
	}
	inAllocation, err := prepare(job.Request{Purpose: job.DryRun, InCluster: true}, true)
	require.NoError(t, err)
	require.ErrorContains(t, inAllocation.Fault, refusal)
	onLoginNode, err := prepare(job.Request{Purpose: job.DryRun}, false)
	require.NoError(t, err)
	require.NoError(t, onLoginNode.Fault)
	require.Contains(t, strings.Join(onLoginNode.Needs.Advice, " "), refusal)

	// A dry run of metrix job has not searched for near-duplicates, so it cannot tell. Pods without a search's result would be refused.
	var p Planned
	p.passNearDuplicates(t.Context(), onLoginNode, 1)
	require.Empty(t, p.TooMuchDecoding)
	onLoginNode.Split.BeforeGrouping = false
	p.passNearDuplicates(t.Context(), onLoginNode, 0)
	require.Empty(t, p.TooMuchDecoding)
	p.passNearDuplicates(t.Context(), onLoginNode, 1)
	require.Contains(t, p.TooMuchDecoding, refusal)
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
