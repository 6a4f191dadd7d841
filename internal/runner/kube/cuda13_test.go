package kube

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/message/event"
)

func TestAJobSaysHowToGetCUDA13(t *testing.T) {
	for _, c := range []struct {
		nodes, pool, image string
		warns              bool
	}{
		{nodes: "NVIDIA-B200", warns: true},
		{nodes: "m5.large p6-b200.48xlarge", warns: true},
		{nodes: "a4x-highgpu-4g", warns: true},
		{pool: "nvidia-gb200", warns: true},
		{nodes: "NVIDIA-H200 a3-highgpu-8g NVIDIA-RTX-PRO-6000-Blackwell"},
		{nodes: "NVIDIA-B200", image: "r/metrix-worker-gpu:cuda13"},
	} {
		dir := t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(dir, "kubectl"), []byte("#!/bin/sh\necho "+c.nodes), 0o755))
		t.Setenv("PATH", dir)
		var said strings.Builder
		s := &Submission{hasCluster: true}
		s.GPUs, s.Image, s.Pool = 8, c.image, map[string]string{"gpu": c.pool}
		s.Events = func(e event.Event) { fmt.Fprint(&said, e.Line()) }
		s.adviseOnCUDA(t.Context())
		require.Equal(t, c.warns, strings.Contains(said.String(), "CUDA=13"), "%+v", c)
	}
}
