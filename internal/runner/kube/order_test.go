package kube

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestALocalModelIsFoundHoweverItIsQuoted(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.Mkdir("model #1", 0o755))
	for value, local := range map[string]bool{`model #1`: true, `"model #1"`: true, `'model #1'`: true, `"model #1`: false, `"owner/name"`: false} {
		s := Submission{Order: Order{Set: []string{"model.pretrained=" + value}}}
		require.Equal(t, local, s.namesLocalInput(), value)
	}
}

func TestALocalModelExplainsWhyAVolumeIsNotRead(t *testing.T) {
	s := Submission{Order: Order{Paths: []string{"/data/photos"}, From: t.TempDir()}}
	missing := func() ([]Planned, error) { return nil, os.ErrNotExist }
	require.Equal(t, os.ErrNotExist, s.Plan(t.Context(), missing))
	s.Volumes = []Volume{{Claim: "data", Path: "/data"}}
	require.ErrorContains(t, s.Plan(t.Context(), missing), "put both on the volume")
}
