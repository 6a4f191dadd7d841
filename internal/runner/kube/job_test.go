package kube

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/job/dryrun"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/recipe"
)

func manifestOf(t *testing.T, p Pods, r Planned) string {
	t.Helper()
	r.ID = "run"
	j, err := p.Job(t.Context(), r)
	require.NoError(t, err)
	text, err := Manifests([]*Job{j})
	require.NoError(t, err)
	return text
}

func file(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "file.yaml")
	require.NoError(t, os.WriteFile(path, []byte(text), 0o644))
	return path
}

func TestResourcesFollowTheEstimate(t *testing.T) {
	r := Planned{Data: "s3://b/sop", Pack: 28 << 30, Needs: dryrun.Pod{Cores: 18, Alone: 8 << 30, Share: 4 << 30, Disk: 2 << 30}}
	text := manifestOf(t, Pods{GPUs: 8}, r)
	for _, want := range []string{`cpu: "18", memory: "43Gi", ephemeral-storage: 30Gi`, `nvidia.com/gpu: "8"`, `METRIX_DEVICES, value: "8"`, `METRIX_CACHE, value: "28"`} {
		require.Contains(t, text, want)
	}
	require.NotContains(t, manifestOf(t, Pods{Queue: "q"}, r), "ephemeral")
	require.Contains(t, manifestOf(t, Pods{Queue: "q", Disk: 7}, r), "ephemeral-storage: 7Gi")
}

// A pod may use the idle cores of its node for its data loader, and NCCL has shared memory.
func TestGPUPodsGetCoresAndSharedMemory(t *testing.T) {
	var notes strings.Builder
	say := func(e event.Event) { fmt.Fprintln(&notes, e.Line()) }
	manifest := func(set ...string) string {
		notes.Reset()
		o := Order{Paths: []string{"sop/metrix_8gpu"}, Set: append(set, "model.pretrained="), Data: "file:///none", Out: "s3://b", GPUs: 8}
		runs, err := o.Plan(t.Context(), job.Request{Events: say})
		require.NoError(t, err)
		j, err := Pods{GPUs: 8, Events: say}.Job(t.Context(), runs[0])
		require.NoError(t, err)
		text, err := j.manifest()
		require.NoError(t, err)
		return string(text)
	}
	text := manifest("data.decoder=go")
	for _, want := range []string{`requests: {cpu: "64"`, `limits: {cpu: "192"`, "mountPath: /dev/shm", "medium: Memory"} {
		require.Contains(t, text, want)
	}
	require.Contains(t, notes.String(), "--set data.decoder=turbo")
	require.NotContains(t, notes.String(), "all-reduce")
	require.NotContains(t, manifest("data.decoder=turbo"), `limits: {cpu: "192"`)
	require.NotContains(t, manifestOf(t, Pods{}, Planned{}), "/dev/shm")
}

// The recipe in a pod has a precision only if the user has chosen one. Otherwise it gives what metrix train would on that GPU.
func TestTheGPUDecidesThePrecision(t *testing.T) {
	plan := func(o Order) Planned {
		o.Paths, o.Out, o.GPUs = []string{"demo"}, "s3://b", 1
		runs, err := o.Plan(t.Context(), job.Request{})
		require.NoError(t, err)
		return runs[len(runs)-1]
	}
	require.Contains(t, plan(Order{Set: []string{"engine.precision=bf16"}}).Recipe, "precision: bf16")
	require.Contains(t, plan(Order{Grid: []string{"engine.precision=f32"}}).Recipe, "precision: f32")
	require.NotContains(t, plan(Order{Seeds: 1}).Recipe, "precision:")
	set := []string{"batch.classes=64", "data.synth.classes=64"}
	inPod := file(t, plan(Order{Set: set}).Recipe)
	for _, bf16 := range []bool{false, true} {
		hash := func(file string, set ...string) string {
			q, err := job.Resolve(t.Context(), job.Request{File: file, Set: set, Target: func(*recipe.Recipe) (bool, bool) { return true, bf16 }})
			require.NoError(t, err)
			require.Equal(t, bf16, q.Recipe.Engine.Precision == "bf16")
			return q.Recipe.Hash()
		}
		require.Equal(t, hash("demo", set...), hash(inPod))
	}
}

// The pods of a Job cannot change, so another --workers must leave them as they are.
func TestScalingKeepsTheSettings(t *testing.T) {
	var jobs []*Job
	for _, workers := range []int{1, 4} {
		o := Order{Paths: []string{"demo"}, Set: []string{"data.size=448", "data.resize=448"}, Out: "s3://b", Workers: workers}
		runs, err := o.Plan(t.Context(), job.Request{})
		require.NoError(t, err)
		j, err := Pods{}.Job(t.Context(), runs[0])
		require.NoError(t, err)
		jobs = append(jobs, j)
	}
	require.Greater(t, jobs[0].Needs.Share, jobs[1].Needs.Share+1<<30)
	require.Equal(t, jobs[0].Settings(), jobs[1].Settings())
}

func TestTheRequestOfAGPUPodDoesNotGrowWithTheirNumber(t *testing.T) {
	var jobs []*Job
	for _, pods := range []int{8, 32} {
		set := []string{"model.pretrained=", "model.arch=vit_l14", "data.size=336", "data.synth.classes=600", "data.synth.images=4", fmt.Sprint("batch.gpus=", pods)}
		o := Order{Paths: []string{"finetune"}, Set: set, Out: "s3://b", Workers: pods, GPUs: 1}
		runs, err := o.Plan(t.Context(), job.Request{})
		require.NoError(t, err)
		var said strings.Builder
		j, err := Pods{GPUs: 1, Events: func(e event.Event) { fmt.Fprintln(&said, e.Line()) }}.Job(t.Context(), runs[0])
		require.NoError(t, err)
		require.Regexp(t, `24 GB: does not fit.*batch.micro=\d+\n.*40 GB: does not fit.*\n.*80 GB: fits\n`, said.String())
		require.Regexp(t, `requests: .*memory: "`+j.Memory+`".*\n.*limits: .*memory: "`+j.MemoryLimit+`"`, manifestOf(t, Pods{GPUs: 1}, runs[0]))
		jobs = append(jobs, j)
	}
	require.LessOrEqual(t, parseQuantity(jobs[1].Memory), parseQuantity(jobs[0].Memory))
	require.Greater(t, parseQuantity(jobs[1].MemoryLimit), float64(jobs[1].Needs.Alone))
}

func TestOnlyTheVolumeOfTheOutputIsWritable(t *testing.T) {
	text := manifestOf(t, Pods{Volumes: []Volume{{Claim: "a", Path: "/data"}, {Claim: "b", Path: "/data2"}}}, Planned{Data: "/data/x", Out: "/data2/x"})
	require.Contains(t, text, `claimName: "a", readOnly: true`)
	require.Contains(t, text, `claimName: "b", readOnly: false`)
}

const somePatch = `{metadata: {labels: {team: "on"}}, spec: {topologySpreadConstraints: null, tolerations: [{key: spot}],
  containers: [{name: worker, env: [{name: METRIX_TIMEOUT, value: 1h}]}]}}`

func TestPatchesAreMerged(t *testing.T) {
	p := Pods{GPUs: 1}
	require.NoError(t, p.Patch.Read(file(t, "\ufeff"+somePatch+"\r\n")))
	text := manifestOf(t, p, Planned{})
	for _, want := range []string{"\n    team: \"on\"", "\n        team: \"on\"", "key: spot", "key: nvidia.com/gpu", "defaultMode: 288", "runAsUser: 65532"} {
		require.Contains(t, text, want)
	}
	require.Regexp(t, `METRIX_TIMEOUT\s+value: 1h\s+- name: METRIX_OUT`, text)
	require.NotContains(t, text, "topologySpread")
	for _, wrong := range []string{"tolerations: []", "spec: {template: {}}", "[]"} {
		require.ErrorContains(t, new(Patch).Read(file(t, wrong)), "a part of a pod template")
	}
}

func FuzzPatchesAndVolumes(f *testing.F) {
	f.Add(somePatch, "data:/data")
	f.Fuzz(func(t *testing.T, patch, volume string) {
		var p Pods
		if p.Mount(volume) == nil {
			require.True(t, p.Mounted(p.Volumes[0].Path+"/x"))
		}
		if p.Patch.Read(file(t, patch)) == nil {
			_, _ = (&Job{Pods: &p}).manifest()
		}
	})
}

func TestTheSmallStoreInARecipe(t *testing.T) {
	for text, want := range map[string]bool{"model: {pretrained: s3://metrix/w}": true, "name: a # s3://metrix/w": false} {
		o := Order{Paths: []string{file(t, "extends: "+file(t, text))}}
		require.NoError(t, o.ReadFiles())
		require.Equal(t, want, o.ReadsSmallStore())
	}
	t.Setenv("AWS_ENDPOINT_URL", "")
	r := Planned{ID: "run", Pretrained: "s3://metrix/w", Out: "s3://b/run"}
	scripted(t, "")
	_, err := Pods{}.Job(t.Context(), r)
	require.ErrorContains(t, err, "one object store")
	scripted(t, "echo aHR0cDovL21pbmlv") // the Secret storage names a store with both buckets
	require.Contains(t, manifestOf(t, Pods{}, r), "secretName: s3,")
	require.Contains(t, manifestOf(t, Pods{}, r), "AWS_SHARED_CREDENTIALS_FILE")
	scripted(t, "") // its keys are for Amazon
	require.NotContains(t, manifestOf(t, Pods{}, Planned{Out: "s3://metrix/run"}), "AWS_SHARED_CREDENTIALS_FILE")
}

func TestAJobRunsIfBatchNormLimitsItsGPUs(t *testing.T) {
	o := Order{Paths: []string{"demo"}, Set: []string{"model.norm=batch", "data.synth.classes=16", "batch.gpus=8"}, Out: "s3://b", GPUs: 8}
	said := ""
	_, err := o.Plan(t.Context(), job.Request{Events: func(e event.Event) { said += e.Line() }})
	require.NoError(t, err)
	require.Contains(t, said, "live batch norm needs")
}

// Several pods with GPUs also need cores for the all-reduce. They still request what a single pod would, since workers may be
// added to a Job.
func TestSeveralGPUPodsAreToldTheirCores(t *testing.T) {
	var notes strings.Builder
	say := func(e event.Event) { fmt.Fprintln(&notes, e.Line()) }
	o := Order{Paths: []string{"sop/metrix_32gpu"}, Set: []string{"model.pretrained="}, Data: "file:///none", Out: "s3://b", GPUs: 8, Workers: 4}
	runs, err := o.Plan(t.Context(), job.Request{Events: say})
	require.NoError(t, err)
	nodes := runs[0].Nodes
	require.Equal(t, runs[0].Needs.BusyCores+nodes.AllReduceCores, nodes.Cores)

	j, err := Pods{GPUs: 8, Events: say}.Job(t.Context(), runs[0])
	require.NoError(t, err)
	require.Equal(t, "64", j.CPU)
	require.Regexp(t, fmt.Sprintf("(?s)Give --cpu %d,.*GPU busy .* at 100 Gbit/s", nodes.Cores), notes.String())

	notes.Reset()
	_, err = Pods{GPUs: 8, Events: say, CPU: fmt.Sprint(nodes.Cores)}.Job(t.Context(), runs[0])
	require.NoError(t, err)
	require.NotContains(t, notes.String(), "may wait")
}

// The machine that submits a Job may lack libjpeg-turbo, and may not see a volume's images.
func TestTheFirstPodDecidesTheDecoder(t *testing.T) {
	photos := filepath.Join(t.TempDir(), "photos")
	set := []string{"data.synth.classes=0", "batch.classes=2", "batch.images=2", "batch.shards=1", "compare=none"}
	plan := func(more ...string) string {
		o := Order{Paths: []string{"demo"}, Data: photos, Out: "s3://b", Set: slices.Concat(set, more)}
		runs, err := o.Plan(t.Context(), job.Request{})
		require.NoError(t, err)
		return runs[0].Recipe + runs[0].OwnKeys
	}
	require.Contains(t, plan("data.decoder=go"), `decoder: go`)
	inPod := file(t, plan())

	for i := range 8 * 40 {
		class := filepath.Join(photos, fmt.Sprint(i/8))
		require.NoError(t, os.MkdirAll(class, 0o777))
		require.NoError(t, os.WriteFile(filepath.Join(class, fmt.Sprintf("x%dx.jpg", i)), fmt.Append(nil, i), 0o666))
	}
	resolve := func(file string, begun *recipe.Recipe, set ...string) *recipe.Recipe {
		q, err := job.Resolve(t.Context(), job.Request{File: file, Set: set, Data: photos, Begun: begun, Datasets: new(split.Opener)})
		require.NoError(t, err)
		return q.Recipe
	}
	local := resolve("demo", nil, set...)
	require.Equal(t, dataset.HasTurbo(), local.Data.Decoder == dataset.DecoderTurbo)
	require.Empty(t, resolve(inPod, nil).Changes(local))
	for _, decoder := range []string{"data.decoder=go", "data.decoder=turbo"} {
		begun := resolve("demo", nil, append(set, decoder)...)
		require.Empty(t, resolve(inPod, begun).Changes(begun), decoder)
	}
}

func TestAReplacedEngineIsNamed(t *testing.T) {
	const variable, noArguments = "env: [{name: METRIX_ENGINE, value: cuda}]", "args: null"
	for _, test := range []struct {
		engine, patch        string
		gpus                 int
		selfContained, warns bool
	}{
		{engine: "cuda", gpus: 1, warns: true},
		{engine: "onednn", gpus: 1, selfContained: true, warns: true},
		{engine: "cuda", gpus: 1, selfContained: true, patch: variable, warns: true}, // metrix train ignores it
		{engine: "cuda", gpus: 1, selfContained: true, patch: noArguments},
		{engine: "cuda", gpus: 1, patch: variable},
		{engine: "auto", gpus: 1},
		{engine: "xla", gpus: 1},
		{engine: "onednn"},
	} {
		o := Order{Paths: []string{"demo"}, Set: []string{"engine.name=" + test.engine}, Out: "s3://b", GPUs: test.gpus}
		runs, err := o.Plan(t.Context(), job.Request{})
		require.NoError(t, err)
		var notes strings.Builder
		p := Pods{GPUs: test.gpus, SelfContained: test.selfContained, Events: func(e event.Event) { fmt.Fprint(&notes, e.Line()) }}
		require.NoError(t, p.Patch.Read(file(t, "spec: {containers: [{name: worker, "+test.patch+"}]}")))
		_, err = p.Job(t.Context(), runs[0])
		require.NoError(t, err)
		require.Equal(t, test.warns, strings.Contains(notes.String(), "replaces the recipe's engine "+test.engine), "%+v", test)
	}
}

func TestPathsStayTextInAManifest(t *testing.T) {
	p := Pods{SelfContained: true, Volumes: []Volume{{Claim: "a", Path: "/$v"}}}
	text := manifestOf(t, p, Planned{Data: "/$v/price $$", Out: "/$v/$(HOME)", HubCache: "/$v/hub"})
	for _, want := range []string{`value: "/$$v/price $$$$"`, `value: "/$$v/$$(HOME)"`, `"HF_HUB_CACHE=/$$v/hub"`, `mountPath: "/$v"`} {
		require.Contains(t, text, want)
	}
	const refusal = `m\xfcll is not UTF-8`
	_, err := p.Job(t.Context(), Planned{ID: "run", Data: "/$v/m\xfcll"})
	require.ErrorContains(t, err, refusal)
	s := Submission{Pods: p, Order: Order{Out: "/$v/m\xfcll"}}
	require.ErrorContains(t, s.Locate(t.Context()), refusal)
	s.fetches = true
	require.Equal(t, `/m\xfcll`, s.outputOf("/m\xfcll"))
}

func TestTooManyJobsAreRefusedAtOnce(t *testing.T) {
	s := Submission{Order: Order{Paths: []string{"demo"}, Seeds: 1 << 30}}
	_, err := s.Begin(t.Context())
	require.ErrorContains(t, err, "at most 10000 runs")
}
