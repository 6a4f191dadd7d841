package command

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/storage/vfs"
)

// enterCluster enters a folder whose kubectl runs a script for each call, after it has added the call to the file "calls". Without a
// script, it knows no cluster.
func enterCluster(t *testing.T, script string) {
	t.Helper()
	t.Chdir(t.TempDir())
	text := "#!/bin/sh\nexit 1"
	if script != "" {
		text = "#!/bin/sh\n[ \"$3\" != config ] || exec echo team\nshift 3\n[ $1 != config ] || exec echo team\necho \"$@\" >>calls\n" + script
	}
	require.NoError(t, os.WriteFile("kubectl", []byte(text), 0o755))
	t.Setenv("PATH", vfs.Abs(".")+":"+os.Getenv("PATH"))
	t.Setenv("XDG_CACHE_HOME", vfs.Abs("cache"))
}

// The scripts of enterCluster.
const (
	bareCluster = `case $2 in jobs) echo '{"items": []}' ;; pvc) [ $3 != data ] || echo '{"spec": {"accessModes": ["ReadWriteMany"]}}' ;; esac`
	withChart   = `case $2 in statefulsets) echo coordinator ;; configmap) printf recorded ;; esac; ` + bareCluster
	unreachable = `echo connection refused >&2; exit 1`
)

func TestWithoutAClusterAManifestNeedsNoControlPlaneOrSaysSo(t *testing.T) {
	enterCluster(t, "")
	require.NoError(t, os.WriteFile("nats.yaml", []byte("spec: {containers: [{name: worker, env: [{name: METRIX_NATS, value: own}]}]}"), 0o644))
	for flags, reason := range map[string]string{
		"--out=s3://b/runs": "",
		"--out=/data/runs --volume=data:/data --workers=4": "",
		"--out=s3://b/runs --workers=2":                    "several pods",
		"--out=s3://b/runs --set=workers=4":                "several pods",
		"--out=s3://b/runs --more=night":                   "several pods",
		"--out=s3://metrix/runs --workers=1":               "its object store",
		"--out=s3://b/runs --patch=nats.yaml":              "METRIX_NATS",
		"--out=s3://b/runs --control-plane=yes":            "--control-plane=yes",
	} {
		manifest, notes, _, err := execute(NewMetrix(), append([]string{"job", "demo"}, strings.Fields(flags)...)...)
		require.NoError(t, err, flags)
		needs := reason != ""
		require.Equal(t, needs, strings.Contains(manifest, "secretName: worker-tls"), flags)
		require.Equal(t, needs, strings.Contains(manifest, "# This Job needs the control plane in the namespace metrix"), flags)
		require.Equal(t, needs, strings.Contains(manifest, "\n  namespace: "), "the namespace metrix comes with the chart: %s", flags)
		require.Equal(t, needs, strings.Contains(notes, "need the control plane"), flags)
		require.Contains(t, notes, reason)
	}
}

func TestAChosenKindHasTheSameManifestOnEveryMachine(t *testing.T) {
	for _, choice := range []string{"yes", "no"} {
		manifests := map[string]bool{}
		for _, cluster := range []string{"", bareCluster, withChart, unreachable} {
			enterCluster(t, cluster)
			manifest := says(t, "job", "demo", "--volume=data:/data", "--out=/data/runs", "--control-plane="+choice)
			require.Equal(t, choice == "yes", strings.Contains(manifest, "METRIX_NATS"))
			manifests[manifest] = true
		}
		require.Len(t, manifests, 1)
	}
}

func TestADryRunOfAJobChangesNothing(t *testing.T) {
	w := newWorkspace(t)
	parent := disturbed(t, "arch: vit4, width: 8", "size: 16")
	local := w.recipe + " --data " + w.data
	for flags, wants := range map[string][]string{
		local: {"20 in total", "With --wait", "the claim metrix-tiny-", "copies      " + w.data, "creates     the Job tiny, with 2 pod(s)", "fetches "},
		local + " --seeds=2 --grid=mix.weight=0.1,1":                           {"tiny mix.weight=1:", "the Job tiny-mix-weight-1-s2"},
		w.data + " --from " + parent:                                           {"copies      " + parent},
		"demo --out=s3://b/runs --workers=1":                                   {"prints      the Job demo,", "a worker owns at most 8"},
		"demo --out=s3://b/runs --workers=2 --gpu":                             {"each GPU needs", "a worker owns at most 4", "Gbit/s"},
		"/data/photos --from=/data/first --volume=data:/data --out=/data/runs": {"cannot be read from here", "the Job photos,"},
	} {
		for _, cluster := range []string{"", withChart, unreachable} {
			enterCluster(t, cluster)
			plan := says(t, append([]string{"job", "--dry-run"}, strings.Fields(flags)...)...)
			for _, want := range wants {
				require.Contains(t, plan, want)
			}
			calls, _ := os.ReadFile("calls")
			for call := range strings.Lines(string(calls)) {
				require.Regexp(t, `^(get|auth can-i) `, call)
			}
			for _, pattern := range []string{"runs", "cache/metrix/job-*", "cache/metrix/pack-*"} {
				made, err := filepath.Glob(pattern)
				require.NoError(t, err)
				require.Empty(t, made)
			}
		}
	}
}
