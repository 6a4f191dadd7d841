package kube

import (
	"crypto/sha256"
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/models/hub"
)

// cachedNet makes a cache with one model, and keeps package hub from asking a server.
func cachedNet(t *testing.T) hub.Name {
	commit := strings.Repeat("0123456789", 4)
	files := fstest.MapFS{}
	for _, file := range []string{"model.safetensors", "pytorch_model.bin", "tf_model.h5", "onnx/model.onnx"} {
		files["models--owner--net/snapshots/"+commit+"/"+file] = &fstest.MapFile{Data: []byte(file)}
	}
	files["models--owner--net/snapshots/"+commit+"/config.json"] = &fstest.MapFile{Data: []byte(`{"architecture": "resnet18", "pretrained_cfg": {"input_size": [3, 32, 32], "mean": [0, 0, 0], "std": [1, 1, 1]}}`)}
	cache := t.TempDir()
	require.NoError(t, os.CopyFS(cache, files))
	t.Setenv("HF_HUB_CACHE", cache)
	t.Setenv("HF_HUB_OFFLINE", "1")
	return hub.Name{Repo: "owner/net", Revision: commit}
}

// The copy is a cache in which an offline pod finds the model by its name, without the weights of other formats.
func TestPodsGetAModelFromTheCache(t *testing.T) {
	name := cachedNet(t)
	var in input
	require.NoError(t, in.findHubModel(t.Context(), name, fmt.Sprintf("%x", sha256.Sum256([]byte("model.safetensors")))))
	require.NoError(t, linked(t, "$POD").put(t.Context(), in.files, "volume/hub"))

	t.Setenv("HF_HUB_CACHE", "volume/hub")
	for file, want := range map[string]error{"config.json": nil, "model.safetensors": nil, "processor_config.json": os.ErrNotExist, "pytorch_model.bin": hub.ErrNotCached, "tf_model.h5": hub.ErrNotCached} {
		_, err := hub.New(name, nil).File(t.Context(), file)
		require.ErrorIs(t, err, want, file)
	}
	text, err := (&Job{Pods: &Pods{SelfContained: true}, Planned: Planned{HubCache: "/v/hub"}}).manifest()
	require.NoError(t, err)
	require.Contains(t, string(text), `command: [env, HF_HUB_OFFLINE=1, "HF_HUB_CACHE=/v/hub", metrix, train,`)
}

// A pod that plans for a volume gets the model only if it cannot download it, and only once.
func TestAPlanningPodIsLentAModel(t *testing.T) {
	name := cachedNet(t)
	offline := `echo '{"Error": "` + event.Event{Code: event.ModelUnreachable, Subject: name.String(), Text: "in any words"}.Tagged() + `"}'`
	for _, test := range []struct {
		wait             bool
		afterwards, says string
	}{{true, "echo {}", ""}, {true, offline, "hf download"}, {false, "", "only with --wait"}} {
		pod := linked(t, `head -n 1 >question$call; case $call in 1) `+offline+` ;; 2) echo {} ;; *) `+test.afterwards+` ;; esac`)
		s := Submission{Wait: test.wait}
		_, err := s.askForPlan(t.Context(), pod, Order{})
		if test.says != "" {
			require.ErrorContains(t, err, test.says)
			continue
		}
		require.NoError(t, err)
		require.Contains(t, contents(t, "question2"), `"Put":"`+podHubCache+`/models--owner--net"`)
		require.Contains(t, contents(t, "question2"), "model.safetensors")
	}
}

func FuzzMissingModels(f *testing.F) {
	f.Add(event.Event{Code: event.ModelUnreachable, Subject: "owner/net@main", Text: "it is not on this machine"}.Tagged())
	f.Fuzz(func(t *testing.T, errorLine string) {
		if name, missing := missingModel(errorLine); missing {
			require.Contains(t, event.Parse(errorLine).Subject, name.Repo)
		}
	})
}
