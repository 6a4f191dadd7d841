package kube

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// A LimitRange that admits the workers admits the temporary pod, whatever ratio of limits and requests it allows.
func TestTheTemporaryPodStaysWithinTheWorkersResources(t *testing.T) {
	var patch Patch
	require.NoError(t, patch.Read(file(t, `{spec: {containers: [{name: worker, resources: {requests: {cpu: 0.25}, limits: {memory: 64Gi, amd.com/gpu: 1}}}]}}`)))
	for _, test := range []struct {
		pods        Pods
		visit       Visit
		cpu, memory string
	}{
		{Pods{GPUs: 8}, Visit{}, "500m", "1Gi"},
		{Pods{}, Visit{Computes: true}, "1", "2Gi"},
		{Pods{CPU: "100m", Memory: "500Mi"}, Visit{}, "100m", "500Mi"},
		{Pods{CPU: "1", Memory: "1Gi"}, Visit{Computes: true}, "1", "1Gi"},
		{Pods{CPU: "64", Memory: "40Gi"}, Visit{Computes: true}, "2", "40Gi"},
		{Pods{Patch: patch}, Visit{}, "0.25", "1Gi"},
	} {
		text, err := test.pods.newTemporary(t.Context(), "key", test.visit).manifest()
		require.NoError(t, err)
		var pod struct {
			Spec struct{ Containers []struct{ Resources fields } }
		}
		require.NoError(t, json.Unmarshal([]byte(text), &pod))
		want := fields{"cpu": test.cpu, "memory": test.memory}
		require.Equal(t, fields{"requests": want, "limits": want}, pod.Spec.Containers[0].Resources)
	}
}

func TestTheTemporaryPodKeepsNoNodeWithGPUs(t *testing.T) {
	pods := Pods{GPUs: 1, Pool: map[string]string{"cloud.google.com/gke-accelerator": "nvidia-l4", "kubernetes.io/arch": "arm64"}}
	require.NoError(t, pods.Patch.Read(file(t, `{metadata: {annotations: {cluster-autoscaler.kubernetes.io/safe-to-evict: "false"}},
  spec: {tolerations: [{key: spot}], affinity: {nodeAffinity: {key: nvidia.com/gpu.product}}}}`)))
	pod := pods.newTemporary(t.Context(), "key", Visit{})
	text, err := pod.manifest()
	require.NoError(t, err)
	require.Contains(t, text, `safe-to-evict":"true"`)
	require.Contains(t, text, `"key":"nvidia.com/gpu"`, "a cluster may have no other nodes")

	pod.offGPUNodes = true
	text, err = pod.manifest()
	require.NoError(t, err)
	require.NotContains(t, text, "nvidia")
	require.Contains(t, text, `"nodeSelector":{"kubernetes.io/arch":"arm64"}`)
	require.Contains(t, text, `"tolerations":[{"key":"spot"}]`)
}

func TestCommandsTakeTurnsAndDeleteOnlyAbandonedPacks(t *testing.T) {
	t.Setenv("HOME", t.TempDir())
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	p := Pods{Timeout: time.Millisecond}
	live, killed := keyOf("live"), keyOf("killed")
	end, err := p.takeTurn(t.Context(), live)
	require.NoError(t, err)
	require.NoError(t, os.Mkdir(packFolder(live), 0o700))
	require.NoError(t, os.Mkdir(packFolder(killed), 0o700))
	elsewhere := strings.TrimSuffix(packFolder(live), hostSuffix()) + hostInfix + keyOf("other")
	forgotten := strings.TrimSuffix(packFolder(killed), hostSuffix())
	users := filepath.Join(filepath.Dir(forgotten), packPrefix+"the-paper")
	require.NoError(t, os.Mkdir(elsewhere, 0o700))
	for _, old := range []string{forgotten, users} {
		require.NoError(t, os.Mkdir(old, 0o700))
		require.NoError(t, os.Chtimes(old, time.Time{}, time.Now().AddDate(0, 0, -8)))
	}

	_, err = p.takeTurn(t.Context(), live)
	require.ErrorContains(t, err, "another command")
	require.DirExists(t, packFolder(live))
	require.NoDirExists(t, packFolder(killed))
	require.DirExists(t, elsewhere)
	require.DirExists(t, users)
	require.NoDirExists(t, forgotten)
	end()
	require.NoDirExists(t, packFolder(live))
}
