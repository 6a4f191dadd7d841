package k8s

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"

	"github.com/metrixml/metrix/internal/cluster/credentials"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/internal/testenv/proxytest"
	"github.com/metrixml/metrix/recipe"
)

// needed are the flags without which a binary cannot do its work in a cluster.
var needed = map[string][]string{
	"coordinator": {"id", "raft-addr", "peers", "nats", "tls", "data-dir", "http"},
	"worker":      {"nats", "tls", "recipe", "run", "out", "min-workers", "http"},
}

var flagName = regexp.MustCompile(`--([a-z][a-z-]*)`)

// build makes the binaries of the images, as for a release to a registry, and returns their folder.
func build(t *testing.T) string {
	t.Helper()
	if testing.Short() {
		t.Skip("builds programs")
	}
	dir := t.TempDir()
	script := exec.Command("../../scripts/version.sh", "ldflags")
	script.Env = append(os.Environ(), "REGISTRY=registry.example/Team/metrix", "VERSION=1.2.3", "TAG=")
	ldflags, err := script.Output()
	require.NoError(t, err)
	out, err := testenv.Tool("go", "build", "-ldflags=-s "+string(ldflags), "-o", dir+"/", "github.com/metrixml/metrix/cmd/...").CombinedOutput()
	require.NoError(t, err, "%s", out)
	return dir
}

// flags returns the flags that the help of a command lists.
func flags(t *testing.T, dir string, command ...string) map[string]bool {
	t.Helper()
	help, err := exec.Command(filepath.Join(dir, command[0]), append(command[1:], "--help")...).CombinedOutput()
	require.NoError(t, err, "%s", help)
	found := map[string]bool{}
	for _, match := range flagName.FindAllSubmatch(help, -1) {
		found[string(match[1])] = true
	}
	require.NotEmpty(t, found, "%s", help)
	return found
}

func TestManifestsAgreeWithTheBinaries(t *testing.T) {
	testenv.Long(t)
	dir := build(t)
	t.Run("environment", func(t *testing.T) { checkEnvironment(t, dir) })
	t.Run("certificates", func(t *testing.T) { checkCertificates(t, dir) })
	t.Run("monitoring", func(t *testing.T) { checkMonitoring(t, dir) })
	t.Run("images", func(t *testing.T) { checkImages(t, dir) })
}

// checkImages: the program knows its version, and its Jobs need no --image.
func checkImages(t *testing.T, dir string) {
	metrix := func(args ...string) string {
		cmd := exec.Command(filepath.Join(dir, "metrix"), args...)
		cmd.Env = []string{"HOME=" + t.TempDir(), "AWS_ENDPOINT_URL=http://" + proxytest.Reserve(t).String(), "AWS_EC2_METADATA_DISABLED=true"} // and no kubectl
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s", out)
		return string(out)
	}
	assert.Contains(t, metrix("version"), "metrix 1.2.3 (")
	for flag, image := range map[string]string{
		"--workers=1":   "registry.example/team/metrix/metrix-worker:1.2.3",
		"--gpu":         "registry.example/team/metrix/metrix-worker-gpu:1.2.3",
		"--image=other": "other",
	} {
		out := metrix("job", "demo", "--out=s3://bucket/runs", flag)
		assert.Regexp(t, `image: "?`+regexp.QuoteMeta(image)+`"?\n`, out)
		assert.NotContains(t, out, "cannot pull")
	}
}

// checkCertificates: with the configuration of the NATS servers and the certificates of their roles, two
// coordinators and a worker do a run, which a watcher sees.
func checkCertificates(t *testing.T, dir string) {
	recipe, err := filepath.Abs("../../recipes/demo.yaml")
	require.NoError(t, err)
	url, certs := serveNATS(t, "overlays/small")
	tmp := t.TempDir()
	command := func(role credentials.Role, name string, args ...string) *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), filepath.Join(dir, name), append(args, "--nats", url, "--tls", filepath.Join(certs, string(role)))...)
		cmd.Dir = tmp
		return cmd
	}
	addresses := [2]string{proxytest.Reserve(t).String(), proxytest.Reserve(t).String()}
	peers := fmt.Sprintf("c0=%s,c1=%s", addresses[0], addresses[1])
	for i, address := range addresses {
		cmd := command(credentials.Coordinator, "coordinator", "--id", fmt.Sprint("c", i), "--raft-addr", address, "--peers", peers)
		require.NoError(t, cmd.Start())
		t.Cleanup(func() { _ = cmd.Wait() }) // the end of the test's context has killed it
	}
	worker := command(credentials.Worker, "worker", "--recipe", recipe, "--min-workers", "1", "--set", "train.steps=2", "--set", "data.synth.classes=16", "--set", "data.synth.test_classes=8")
	worker.Env = append(os.Environ(), "HOME="+tmp, "XDG_CACHE_HOME=") // where it generates the images
	out, err := worker.CombinedOutput()
	require.NoError(t, err, "%s", out)
	out, err = command(credentials.Watcher, "metrix", "status").CombinedOutput()
	require.NoError(t, err, "%s", out)
	require.Contains(t, string(out), "run demo: finished")
}

// checkEnvironment: METRIX_RAFT_ADDR stands for --raft-addr, and what the manifests set must be what
// the binaries read.
func checkEnvironment(t *testing.T, dir string) {
	for name, want := range needed {
		known := flags(t, dir, name)
		eachRoot(t, func(t *testing.T, m *manifests) {
			c := m.find(t, name).pod.Containers[0]
			set := map[string]bool{}
			for _, e := range c.Env {
				if variable, ours := strings.CutPrefix(e.Name, "METRIX_"); ours {
					set[strings.ReplaceAll(strings.ToLower(variable), "_", "-")] = true
				}
			}
			for _, arg := range append(c.Command, c.Args...) {
				if match := flagName.FindStringSubmatch(arg); match != nil {
					set[match[1]] = true
				}
			}
			for flag := range set {
				assert.True(t, known[flag], "%s has no flag --%s", name, flag)
			}
			for _, flag := range want {
				assert.True(t, set[flag], "%s is not given --%s", name, flag)
			}
		})
	}
}

// Raft ids are pod names, addresses are their DNS names under the headless service, and every
// replica knows all of them.
func TestCoordinatorsKnowTheirPeersByPodName(t *testing.T) {
	eachRoot(t, func(t *testing.T, m *manifests) {
		set := m.statefulSets["coordinator"]
		port := m.find(t, "coordinator").ports()["raft"]
		env := map[string]string{}
		for _, e := range set.Spec.Template.Spec.Containers[0].Env {
			env[e.Name] = e.Value
		}
		domain := fmt.Sprintf("%s.$(NAMESPACE).svc.cluster.local:%d", set.Spec.ServiceName, port)
		var peers []string
		for i := range *set.Spec.Replicas {
			pod := fmt.Sprintf("%s-%d", set.Name, i)
			peers = append(peers, pod+"="+pod+"."+domain)
		}
		assert.Equal(t, strings.Join(peers, ","), env["METRIX_PEERS"])
		assert.Equal(t, "$(METRIX_ID)."+domain, env["METRIX_RAFT_ADDR"])
	})
}

// Coordinators and workers find NATS by the name and port of its service.
func TestNATSAddressIsItsService(t *testing.T) {
	eachRoot(t, func(t *testing.T, m *manifests) {
		want := fmt.Sprintf("nats://%s:%d", "nats", m.services["nats"].Spec.Ports[0].Port)
		for name := range needed {
			for _, e := range m.find(t, name).pod.Containers[0].Env {
				if e.Name == "METRIX_NATS" {
					assert.Equal(t, want, e.Value, name)
				}
			}
		}
	})
}

// What a variable names is where a volume is mounted.
func TestPathsAreMounted(t *testing.T) {
	paths := map[string]bool{
		"METRIX_DATA_DIR": true, "METRIX_RECIPE": true, "METRIX_TLS": true, "HOME": true,
	}
	eachPod(t, func(t *testing.T, _ *manifests, w workload) {
		for _, c := range w.pod.Containers {
			for _, e := range c.Env {
				if !paths[e.Name] {
					continue
				}
				mounted := false
				for _, mount := range c.VolumeMounts {
					if mount.MountPath == e.Value || strings.HasPrefix(e.Value, mount.MountPath+"/") {
						mounted = true
					}
				}
				assert.True(t, mounted, "%s: nothing is mounted at %s=%s", c.Name, e.Name, e.Value)
			}
		}
	})
}

// The recipe that the pods of a Job read is the whole one, however it was put together.
func TestJobsBringTheirRecipe(t *testing.T) {
	want, err := recipe.Load("../../recipes/demo.yaml", "name=worker")
	require.NoError(t, err)
	eachRoot(t, func(t *testing.T, m *manifests) {
		job := m.jobs["worker"]
		text := job.Spec.Template.Annotations["metrix.dev/recipe"]
		r, err := recipe.Parse("recipe.yaml", []byte(text), nil)
		require.NoError(t, err)
		_, gpu := job.Spec.Template.Spec.Containers[0].Resources.Limits["nvidia.com/gpu"]
		assert.Equal(t, gpu, !strings.Contains(text, "precision:"), "the GPU decides that")
		assert.Empty(t, r.Changes(want))
		assert.Equal(t, 1, r.Workers, "a text with their number could not stay when this changes")
		file := job.Spec.Template.Spec.Volumes[0].DownwardAPI.Items[0]
		assert.Equal(t, "metadata.annotations['metrix.dev/recipe']", file.FieldRef.FieldPath)
		assert.Contains(t, job.Spec.Template.Spec.Containers[0].Env, corev1.EnvVar{Name: "METRIX_RECIPE", Value: "/etc/metrix/" + file.Path})
	})
}
