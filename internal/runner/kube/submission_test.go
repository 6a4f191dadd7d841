package kube

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/message/event"
)

func TestTheNamespaceIsThatOfTheContextUnlessTheChartIsInMetrix(t *testing.T) {
	for _, test := range []struct{ get, mayCreate, context, want string }{
		{"echo statefulset.apps/coordinator", "yes", "team", "metrix"},
		{"true", "yes", "team", "team"},
		{"true", "yes", "", "default"},
		{"echo Forbidden >&2; exit 1", "no", "team", "team"},
		{"echo Forbidden >&2; exit 1", "yes", "team", "metrix"},
		{"echo unreachable >&2; exit 1", "", "team", "metrix"},
	} {
		scripted(t, fmt.Sprintf("case $1 in get) %s ;; auth) echo %s ;; config) echo %s ;; esac", test.get, test.mayCreate, test.context))
		require.Equal(t, test.want, FindNamespace(t.Context()), "%+v", test)
	}
}

// prepared is a Submission of the demo to a namespace with some Jobs, and without a control plane unless one is installed.
func prepared(t *testing.T, s *Submission, installed bool, jobs ...fields) (_ *Submission, notes string, err error) {
	t.Helper()
	text, err := json.Marshal(fields{"items": jobs})
	require.NoError(t, err)
	scripted(t, fmt.Sprintf(`case "$1 $2" in
"get statefulsets") ! %t || echo coordinator ;;
"get jobs") cat %s ;;
"get pvc") [ $3 = ${3#claim-} ] || echo '{"spec": {"accessModes": ["'${3#claim-}'"]}}' | sed 's/rwop/ReadWriteOncePod/; s/rwo/ReadWriteOnce/; s/rwx/ReadWriteMany/' ;;
"delete job") echo "$@" >deleted ;;
"config "*) ;;
*) exit 1 ;;
esac`, installed, file(t, string(text))))
	s.Namespace, s.Place, s.Order.Paths = "team", "spread", []string{"demo"}
	s.Events = func(e event.Event) { notes += e.Line() + "\n" }
	require.NoError(t, s.Locate(t.Context()))
	s.Runs, err = s.Order.Plan(t.Context(), job.Request{Events: s.Events})
	require.NoError(t, err)
	err = s.Prepare(t.Context())
	return s, notes, err
}

func TestWhichJobsAreSelfContained(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("AWS_ENDPOINT_URL", "")
	volume := func(mode string) Pods { return Pods{Volumes: []Volume{{Claim: "claim-" + mode, Path: "/v"}}} }
	for name, test := range map[string]struct {
		s                Submission
		installed        bool
		has, lacks, says string // has and lacks are checked in the manifests, and says in the notes or the error
		refused          bool
	}{
		"a control plane is used":    {s: Submission{Order: Order{Out: "s3://b"}}, installed: true, has: "METRIX_NATS", lacks: "--in-pod"},
		"but not for a local run":    {s: Submission{Wait: true}, installed: true, has: "claim.metrix.dev/metrix-demo-", lacks: "worker-tls", says: "all 2 pods run on one node, as far as it has room. For several nodes, give --storage-class"},
		"which a class can share":    {s: Submission{Wait: true, StorageClass: "nfs"}, has: "topologySpread", lacks: "requiredDuring"},
		"and which awaits its fetch": {s: Submission{Wait: true}, has: "--in-pod", lacks: "ttlSecondsAfterFinished"},
		"a bucket takes one pod":     {s: Submission{Order: Order{Out: "s3://b"}}, has: "parallelism: 1", lacks: "METRIX_NATS", says: "one pod instead of 2"},
		"and refuses more":           {s: Submission{Wait: true, Order: Order{Out: "s3://b", Workers: 2}}, says: "--workers 1", refused: true},
		"unless a chart may come":    {s: Submission{Order: Order{Out: "s3://b", Workers: 2}}, has: "METRIX_NATS", lacks: "--in-pod", says: "wait for a control plane"},
		"no small store":             {s: Submission{Wait: true, Order: Order{Out: "s3://metrix/runs"}}, says: "not installed", refused: true},
		"a shared claim":             {s: Submission{Pods: volume("rwx"), Order: Order{Out: "/v"}}, has: "parallelism: 2", lacks: "requiredDuring"},
		"a claim of one node":        {s: Submission{Pods: volume("rwo"), Order: Order{Out: "/v"}}, installed: true, has: "requiredDuring", lacks: "--in-pod", says: "ReadWriteMany"},
		"a claim of only one pod":    {s: Submission{Pods: volume("rwop"), Order: Order{Out: "/v"}}, says: "--workers 1", refused: true},
	} {
		t.Run(name, func(t *testing.T) {
			s, notes, err := prepared(t, &test.s, test.installed)
			if test.refused {
				require.ErrorContains(t, err, test.says)
				return
			}
			require.NoError(t, err)
			text, err := Manifests(s.Jobs)
			require.NoError(t, err)
			require.Contains(t, text, test.has)
			require.NotContains(t, text, test.lacks)
			require.Contains(t, notes, test.says)
		})
	}
}

// The copy of a dataset is a pack with its unlabelled rows, and its name follows their contents.
func TestUnlabelledRowsOfALocalTableAreCopied(t *testing.T) {
	t.Chdir(t.TempDir())
	table := "path,label\n"
	for i := range 240 {
		name := fmt.Sprintf("%d.ppm", i)
		require.NoError(t, os.WriteFile(name, append([]byte("P6 1 1 255\n"), byte(i), 0, 0), 0o600))
		label := ""
		if i < 200 {
			label = fmt.Sprint("c", i/10)
		}
		table += name + "," + label + "\n"
	}
	require.NoError(t, os.WriteFile("t.csv", []byte(table), 0o600))
	submit := func(set ...string) *input {
		s := &Submission{Wait: true, Order: Order{Data: "t.csv", Set: append(set, "batch.classes=4", "batch.shards=2", "mix.level=none")}}
		_, _, err := prepared(t, s, false)
		require.NoError(t, err)
		return s.inputs[0]
	}
	in := submit("semi.unlabelled=8")
	require.NoError(t, in.pack(t.Context(), t.TempDir()))
	packed, err := dataset.OpenPack(in.files.root)
	require.NoError(t, err)
	defer packed.Close()
	require.Len(t, packed.WithUnlabelled().Train.Images, len(packed.Train.Images)+40)

	require.NoError(t, os.WriteFile("239.ppm", []byte("no image"), 0o600))
	require.NotEqual(t, in.name, submit().name)
	require.NoError(t, submit().pack(t.Context(), t.TempDir()), "a run that does not read the image does without it")
	require.ErrorContains(t, submit("semi.unlabelled=8").pack(t.Context(), t.TempDir()), "`metrix data verify")
}

// A Job belongs to a command if it has the command's output. It is followed while it runs, and replaced once it has failed.
func TestARunIsIdentifiedByItsOutput(t *testing.T) {
	t.Chdir(t.TempDir())
	submit := func(out string, steps int, jobs ...fields) *Submission {
		s, _, err := prepared(t, &Submission{Wait: true, Order: Order{Out: out, Set: []string{fmt.Sprint("train.steps=", steps)}}}, false, jobs...)
		require.NoError(t, err)
		return s
	}
	existing := func(s *Submission, condition string) (o fields) {
		text, err := s.Jobs[0].manifest()
		require.NoError(t, err)
		require.NoError(t, yaml.Unmarshal(text, &o))
		o["status"] = fields{"conditions": []fields{{"type": condition, "status": "True"}}}
		return o
	}
	rehearsal := submit("rehearsal", 2)
	real := submit("real", 100, existing(rehearsal, ""))
	require.Equal(t, "demo", rehearsal.Jobs[0].Name)
	require.Regexp(t, `^demo-[0-9a-f]{6}$`, real.Jobs[0].Name)
	require.NotEqual(t, rehearsal.claim, real.claim)

	for condition, want := range map[string]bool{"": true, "Complete": true, "Failed": false} {
		again := submit(filepath.Join("elsewhere", "..", "real"), 100, existing(real, condition))
		require.Equal(t, real.Jobs[0].Name, again.Jobs[0].Name, "also when the rehearsal is gone")
		attached, err := again.renew(t.Context())
		require.NoError(t, err)
		require.Equal(t, want, attached, condition)
	}
	deleted, err := os.ReadFile("deleted")
	require.NoError(t, err)
	require.True(t, strings.HasSuffix(string(deleted), " "+real.Jobs[0].Name+"\n"))

	_, err = submit("real", 200, existing(real, "")).renew(t.Context())
	require.ErrorContains(t, err, "train.steps is 200 instead of 100; choose another folder with --out")
	larger := submit("real", 100, existing(real, ""))
	larger.Jobs[0].Memory = "64Gi"
	_, err = larger.renew(t.Context())
	require.ErrorContains(t, err, "a Job with other settings", "whose run can resume")
}

// The manifest and the estimates have one transport, whether the flag or a patch gives it.
func TestTheTransportOfAJob(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, test := range []struct{ flag, patch, want string }{{"", "", ""}, {"nats", "", "nats"}, {"", "tcp", "tcp"}, {"nats", "tcp", "tcp"}} {
		for _, controlPlane := range []bool{false, true} {
			s := &Submission{Pods: Pods{Transport: cli.Transport(test.flag)}, Order: Order{Out: "s3://b"}}
			if test.patch != "" {
				require.NoError(t, s.Patch.Read(file(t, "spec: {containers: [{name: worker, env: [{name: METRIX_TRANSPORT, value: "+test.patch+"}]}]}")))
			}
			_, notes, err := prepared(t, s, controlPlane)
			require.NoError(t, err)
			require.Equal(t, test.want, s.Order.Transport)
			require.Equal(t, test.want, objectOf(t, s.Jobs[0]).variable("METRIX_TRANSPORT"))
			require.Equal(t, test.flag != "" && test.patch != "", strings.Contains(notes, "overrides --transport"), notes)
		}
	}
}

// objectOf is a Job as kubectl would list it.
func objectOf(t *testing.T, j *Job) *object {
	t.Helper()
	text, err := j.manifest()
	require.NoError(t, err)
	o := new(object)
	require.NoError(t, yaml.Unmarshal(text, o))
	return o
}

func TestASelfContainedJobServesMetrics(t *testing.T) {
	t.Chdir(t.TempDir())
	s, _, err := prepared(t, &Submission{Wait: true}, false)
	require.NoError(t, err)
	require.Equal(t, ":8080", objectOf(t, s.Jobs[0]).variable("METRIX_HTTP"))
	require.Contains(t, fmt.Sprint(fieldsOf(t, s.Jobs[0])), "containerPort:8080")
	require.NotContains(t, fmt.Sprint(fieldsOf(t, s.Jobs[0])), "Probe")
}

// A port that is taken must end no worker.
func TestAPatchThatClaimsThePortForMetricsKeepsIt(t *testing.T) {
	t.Chdir(t.TempDir())
	for patch, claims := range map[string]bool{
		`containers: [{name: worker, env: [{name: METRIX_HTTP, value: ":9090"}], ports: [{name: http, containerPort: 9090}]}]`: true,
		`containers: [{name: proxy, ports: [{containerPort: 8080}]}]`:                                                          true,
		`containers: [{name: proxy, ports: [{containerPort: 8081}]}]`:                                                          false,
		`hostNetwork: true`:  true,
		`hostNetwork: false`: false,
	} {
		s := &Submission{Order: Order{Out: "s3://b", Workers: 1}}
		require.NoError(t, s.Patch.Read(file(t, "spec: {"+patch+"}")))
		_, _, err := prepared(t, s, false)
		require.NoError(t, err)
		j := s.Jobs[0]
		require.Equal(t, claims, objectOf(t, j).variable("METRIX_HTTP") != ":8080", patch)

		j.SelfContained = false
		require.Contains(t, fmt.Sprint(fieldsOf(t, j)), "name:http", "the probes need the port: %s", patch)
	}
}

func fieldsOf(t *testing.T, j *Job) (all fields) {
	t.Helper()
	text, err := j.manifest()
	require.NoError(t, err)
	require.NoError(t, yaml.Unmarshal(text, &all))
	return all
}

// The command that has made a Job attaches to it, and another --workers changes nothing else.
func TestARepeatedCommandAttachesAndResizes(t *testing.T) {
	for _, installed := range []bool{false, true} {
		submit := func(workers int, jobs ...fields) *Submission {
			s := &Submission{Pods: Pods{Image: "worker", GPUs: 1}, Order: Order{Out: "s3://b", Workers: workers, GPUs: 1, Set: []string{"compare=none"}}}
			for _, j := range jobs { // as Submission.Plan finds them
				annotations := j["spec"].(fields)["template"].(fields)["metadata"].(fields)["annotations"].(fields)
				s.Order.Begun = Recipes{"demo": annotations["metrix.dev/recipe"].(string)}
			}
			_, _, err := prepared(t, s, installed, jobs...)
			require.NoError(t, err)
			return s
		}
		made := fieldsOf(t, submit(1).Jobs[0])
		s := submit(1, made)
		attached, err := s.renew(t.Context())
		require.NoError(t, err)
		require.True(t, attached)

		s.Jobs[0].Workers = 2
		require.Equal(t, merge(made, fields{"spec": fields{"completions": 2., "parallelism": 2.}}), fieldsOf(t, s.Jobs[0]))
	}
}
