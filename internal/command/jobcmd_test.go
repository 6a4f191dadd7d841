package command

import (
	"bytes"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/runner/kube"
)

// printJobs runs metrix job with the demo's recipe.
func printJobs(flags ...string) (string, error) {
	var out bytes.Buffer
	cmd := NewMetrix()
	cmd.SetOut(&out)
	cmd.SetArgs(append([]string{"job", "../../recipes/demo.yaml"}, flags...))
	cli.Prepare(cmd)
	err := cmd.Execute()
	return out.String(), err
}

// Each run is a Job, with a folder of its own where metrix train and metrix sweep would have it.
func TestEachRunIsAJob(t *testing.T) {
	for _, test := range []struct {
		flags       []string
		jobs, files []string
	}{
		{nil, []string{"demo-plain", "demo"}, []string{"demo/plain", "demo"}},
		{[]string{"--set=name=My_Run", "--set=compare=none"}, []string{"my-run"}, []string{"My_Run"}},
		{[]string{"--set=name=2024", "--set=compare=none"}, []string{"2024"}, []string{"2024"}}, // a number, unless it is quoted
		{[]string{"--seeds=2", "--grid=mix.weight=0.1,0.2"},
			[]string{"demo-mix-weight-0-1-s1", "demo-mix-weight-0-1-s2", "demo-mix-weight-0-2-s1", "demo-mix-weight-0-2-s2"},
			[]string{"demo-mix.weight=0.1-s1", "demo-mix.weight=0.1-s2", "demo-mix.weight=0.2-s1", "demo-mix.weight=0.2-s2"}},
	} {
		text, err := printJobs(append(test.flags, "--out=s3://b/runs/", "--control-plane=yes")...)
		require.NoError(t, err)
		documents := strings.Split(text, "---\n")[1:]
		require.Len(t, documents, len(test.jobs))
		for i, document := range documents {
			require.Contains(t, document, "\n  name: "+strconv.Quote(test.jobs[i])+"\n")
			require.Contains(t, document, `METRIX_OUT, value: "s3://b/runs/`+test.files[i]+`"}`)
		}
	}
}

// More workers come in a Job of their own, and train the same run into the same folder.
func TestAJobOfMoreWorkers(t *testing.T) {
	text, err := printJobs("--out=s3://b/runs", "--set=compare=none", "--more=night", "--workers=4")
	require.NoError(t, err)
	for _, want := range []string{`name: "demo-night"`, "parallelism: 4", `{name: METRIX_RUN, value: "demo"}`, `{name: METRIX_OUT, value: "s3://b/runs/demo"}`} {
		require.Contains(t, text, want)
	}
}

func TestJobsThatCannotBeMade(t *testing.T) {
	for message, flags := range map[string][]string{
		"--out must be a URL of object storage":          {"--out=runs"},
		"workers on a cluster cannot read /data":         {"--out=s3://b/runs", "--data=/data"},
		"give its URL with --data":                       {"--out=s3://b/runs", "--set=data.synth.classes=0"},
		"give the recipe another name with --set name=N": {"--out=s3://b/runs", "--set=name=--"},
		"--memory is \"8GB\", which Kubernetes does not": {"--out=s3://b/runs", "--memory=8GB"},
		"--cpu is \"0\"":                                 {"--out=s3://b/runs", "--cpu=0"},
		"give --memory 2Gi":                              {"--out=s3://b/runs", "--memory=8"},
		"too small to be worth 128 GPUs":                 {"--out=s3://b/runs", "--devices=64"},
		"--set batch.gpus=4 gives them a batch":          {"--out=s3://b/runs", "--devices=4", "--workers=1", "--set=batch.shards=0"},
		"like datasets:/data":                            {"--out=/data", "--volume=data"},
		"in a folder of its own":                         {"--out=/tmp", "--volume=data:/tmp"},
		"or a path on a --volume":                        {"--out=/data/../runs", "--volume=data:/data"},
		"--place is \"near\"":                            {"--out=s3://b/runs", "--place=near"},
		"two runs would be the Job demo-plain":           {"--out=s3://b/runs", "--control-plane=yes", "../../recipes/demo.yaml"},
		"it must be yes, no or auto":                     {"--out=s3://b/runs", "--control-plane=perhaps"},
		"a bucket cannot be that":                        {"--out=s3://b/runs", "--control-plane=no", "--workers=2"},
		"cannot use files of this machine":               {"--control-plane=yes", "--dry-run"},
	} {
		text, err := printJobs(flags...)
		require.ErrorContains(t, err, message)
		require.Equal(t, cli.ExitUsage, cli.ExitCode(err))
		require.Empty(t, text)
	}
}

// A sweep of any number of keys has a Job for each run, whose names differ though they begin alike.
func TestSweepsOfSeveralKeys(t *testing.T) {
	text, err := printJobs("--out=s3://b/runs", "--grid=optimizer.weight_decay=1e-4,1e-5", "--grid=optimizer.trunk_lr_scale=0.1,1", "--grid=mix.level=none,embed")
	require.NoError(t, err)
	names := map[string]bool{}
	for _, document := range strings.Split(text, "---\n")[1:] {
		_, name, _ := strings.Cut(document, "\n  name: ")
		name, _, _ = strings.Cut(name, "\n")
		require.LessOrEqual(t, len(name), kube.MaxJobName+2)
		names[name] = true
	}
	require.Len(t, names, 8)
}

// The command of the guide can be repeated: it prints the certificates that were made the first time.
func TestSecretsArePrintedAgain(t *testing.T) {
	args := []string{"certs", filepath.Join(t.TempDir(), "certs"), "--kubernetes"}
	first, _, _, err := execute(NewMetrix(), args...)
	require.NoError(t, err)
	require.Contains(t, first, `"worker-tls"`)
	again, _, _, err := execute(NewMetrix(), args...)
	require.NoError(t, err)
	require.Equal(t, first, again)
	_, _, code, err := execute(NewMetrix(), args[:2]...)
	require.ErrorContains(t, err, "is not an empty folder")
	require.Equal(t, cli.ExitUsage, code)
}

func TestWaitingNeedsKubectl(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	_, err := printJobs("--out=s3://b/runs", "--wait")
	require.ErrorContains(t, err, "--wait needs kubectl")
	require.Equal(t, cli.ExitUsage, cli.ExitCode(err))
}

// A pack takes the place of a recipe's images, and tells it how they were resized. Workers request a disk for them.
func TestAJobOnAPack(t *testing.T) {
	w := newWorkspace(t)
	pack := "file://" + filepath.Join(w.dir, "photos")
	_, _, _, err := execute(NewMetrix(), "data", "pack", w.data, pack, "--side", "20")
	require.NoError(t, err)
	text, _, _, err := execute(NewMetrix(), "job", w.recipe, "--data", pack, "--out=s3://b/runs", "--disk=40")
	require.NoError(t, err)
	for _, want := range []string{" store: 20\n", "ephemeral-storage: 40Gi", `METRIX_CACHE, value: "20"`} {
		require.Contains(t, text, want)
	}

	_, notes, _, err := execute(NewMetrix(), append([]string{"job", pack, "--out=s3://b/runs"}, tinyBackbone[:2]...)...)
	require.NoError(t, err)
	require.Contains(t, notes, "centre-cropped")

	parent := "file://" + disturbed(t, "arch: vit4, width: 8", "size: 16")
	text, _, _, err = execute(NewMetrix(), "job", pack, "--from", parent, "--out=s3://b/runs")
	require.NoError(t, err)
	for _, want := range []string{`name: "photos"`, " store: 20\n", "arch: vit4\n", parent} {
		require.Contains(t, text, want)
	}
	_, _, _, err = execute(NewMetrix(), "job", w.data, "--from", parent, "--out=s3://b/runs")
	require.ErrorContains(t, err, "metrix data pack "+w.data)
}

func TestAJobTakesTheTransport(t *testing.T) {
	text, err := printJobs("--out=s3://b/runs", "--set=compare=none", "--transport=nats")
	require.NoError(t, err)
	require.Contains(t, text, `{name: METRIX_TRANSPORT, value: "nats"}`)
	_, err = printJobs("--out=s3://b/runs", "--transport=pigeon")
	require.ErrorContains(t, err, "it must be tls, ")

	t.Setenv("METRIX_TRANSPORT", "tcp")
	text, err = printJobs("--out=s3://b/runs", "--set=compare=none")
	require.NoError(t, err)
	require.NotContains(t, text, "METRIX_TRANSPORT")
}
