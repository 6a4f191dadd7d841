package main

import (
	"crypto/tls"
	"crypto/x509"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"text/template"

	"github.com/Masterminds/sprig/v3"
	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/metrixml/metrix/internal/cluster/credentials"
	"github.com/metrixml/metrix/internal/testenv"
)

func TestMain(m *testing.M) { os.Exit(testenv.Run(m)) }

type object = map[string]any

// install renders the chart as Helm does, in a cluster that has some Secrets.
func install(t *testing.T, values string, there object) (objects map[string]object, err error) {
	t.Helper()
	files, err := chart("1.2.3", "metrix-coordinator:dev", "..")
	require.NoError(t, err)
	functions := sprig.TxtFuncMap()
	maps.Copy(functions, template.FuncMap{
		"fromYaml": func(text string) (o object, err error) { return o, yaml.Unmarshal([]byte(text), &o) },
		"toYaml": func(v any) (string, error) {
			text, err := yaml.Marshal(v)
			return string(text), err
		},
		"lookup": func(_, _, _, name string) object {
			o, _ := there[name].(object)
			return o
		},
	})
	var v, own object
	require.NoError(t, yaml.UnmarshalStrict(files["values.yaml"], &v))
	require.NoError(t, yaml.UnmarshalStrict([]byte(values), &own))
	for key, value := range own {
		require.Contains(t, v, key)
		v[key] = value
	}
	objects = map[string]object{}
	for _, name := range []string{"templates/manifests.yaml", "templates/secrets.yaml", "templates/workers.yaml", "templates/serve.yaml", "templates/NOTES.txt"} {
		parsed, err := template.New(name).Funcs(functions).Parse(string(files[name]))
		require.NoError(t, err)
		var out strings.Builder
		if err := parsed.Execute(&out, object{"Values": v, "Release": object{"Namespace": "team"}, "Files": contents(files)}); err != nil {
			return nil, err
		}
		if filepath.Ext(name) == ".yaml" {
			read(t, out.String(), objects)
		}
	}
	return objects, nil
}

type contents map[string][]byte

// Get is what templates read files with.
func (c contents) Get(name string) string { return string(c[name]) }

// read takes the objects of a YAML stream, by kind and name.
func read(t *testing.T, text string, into map[string]object) {
	t.Helper()
	for document := range strings.SplitSeq("\n"+text, "\n---\n") {
		var o object
		require.NoError(t, yaml.UnmarshalStrict([]byte(document), &o))
		if o == nil {
			continue
		}
		name := o["kind"].(string) + " " + o["metadata"].(object)["name"].(string)
		require.NotContains(t, into, name)
		into[name] = o
	}
}

func TestTheChartHasTheImageOfItsBuild(t *testing.T) {
	files, err := chart("1.2.3", "registry.example/me/metrix-coordinator:1.2.3", "..")
	require.NoError(t, err)
	require.Contains(t, string(files["values.yaml"]), "\n  image: registry.example/me/metrix-coordinator:1.2.3\n")
}

// What Helm installs is what the kustomizations say, in another namespace. Secrets are made anew.
func TestTheChartIsTheManifests(t *testing.T) {
	files, err := chart("1.2.3", "metrix-coordinator:dev", "..")
	require.NoError(t, err)
	require.Contains(t, string(files["Chart.yaml"]), "\nversion: 1.2.3 ")
	for folder, values := range map[string]string{
		"base": "", "small": "{replicas: 1, objectStore: true}",
	} {
		got, err := install(t, values, nil)
		require.NoError(t, err)
		want := map[string]object{}
		read(t, string(files["manifests/"+folder+".yaml"]), want)
		delete(want, "Namespace metrix")
		for name, o := range want {
			o["metadata"].(object)["namespace"] = "team"
			require.Contains(t, got, name)
			require.Equal(t, o, got[name])
			delete(got, name)
		}
		delete(got, "Secret s3")
		require.ElementsMatch(t, []string{"ConfigMap metrix-workers", "Secret nats-tls", "Secret coordinator-tls", "Secret worker-tls"}, slices.Collect(maps.Keys(got)))
	}
}

// Programs take the certificates that Helm makes, and an upgrade keeps these and the key of the store, whoever has made them.
func TestSecretsAreMadeOnce(t *testing.T) {
	const values = "{objectStore: true}"
	first, err := install(t, values, nil)
	require.NoError(t, err)
	there := object{}
	for _, role := range []credentials.Role{credentials.NATS, credentials.Coordinator, credentials.Worker} {
		var s corev1.Secret
		text, err := yaml.Marshal(first["Secret "+string(role)+"-tls"])
		require.NoError(t, err)
		require.NoError(t, yaml.UnmarshalStrict(text, &s))
		folder := t.TempDir()
		for name, content := range s.Data {
			require.NoError(t, os.WriteFile(filepath.Join(folder, name), content, 0o600))
		}
		_, err = credentials.Load(folder, role)
		require.NoError(t, err)
		pair, err := tls.X509KeyPair(s.Data["tls.crt"], s.Data["tls.key"])
		require.NoError(t, err)
		authority := x509.NewCertPool()
		require.True(t, authority.AppendCertsFromPEM(s.Data["ca.crt"]))
		for _, use := range []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} {
			_, err = pair.Leaf.Verify(x509.VerifyOptions{Roots: authority, DNSName: string(role) + ".metrix", KeyUsages: []x509.ExtKeyUsage{use}})
			require.NoError(t, err)
		}
	}
	for name, o := range first {
		if name, secret := strings.CutPrefix(name, "Secret "); secret {
			there[name] = o
			o["metadata"].(object)["labels"] = object{"app.kubernetes.io/managed-by": "Helm"}
		}
	}
	require.Len(t, there, 4)
	again, err := install(t, values, there)
	require.NoError(t, err)
	for name, o := range there {
		require.Equal(t, o.(object)["data"], again["Secret "+name]["data"])
		delete(o.(object)["metadata"].(object), "labels")
	}
	again, err = install(t, values, there)
	require.NoError(t, err)
	for name := range there {
		require.NotContains(t, again, "Secret "+name, "it is not Helm's")
	}
}

func TestValuesChangeTheManifests(t *testing.T) {
	got, err := install(t, `{replicas: 1, anyUser: true, storageClass: fast, priorityClass: high, pullSecrets: [a, b], networkPolicies: false, monitoring: true,
		coordinator: {image: r/c:1, electionTimeout: 9s, resources: {limits: {cpu: 1}}}}`, nil)
	require.NoError(t, err)
	text, err := yaml.Marshal(got["StatefulSet coordinator"])
	require.NoError(t, err)
	for _, want := range []string{"image: r/c:1", "storageClassName: fast", "priorityClassName: high", "- name: a\n", "- name: b\n", "cpu: 1\n", "memory: 512Mi", "runAsNonRoot: true"} {
		require.Contains(t, string(text), want)
	}
	require.Regexp(t, `name: METRIX_ELECTION_TIMEOUT\s+value: 9s`, string(text))
	require.NotContains(t, string(text), "runAsUser")
	require.NotContains(t, string(text), "fsGroup:")
	require.Contains(t, got, "PodMonitor metrix")
	require.NotContains(t, got, "NetworkPolicy default-deny")
	_, err = install(t, "{replicas: 2}", nil)
	require.ErrorContains(t, err, "replicas must be 1 or 3")
	got, err = install(t, "{storePort: 9000}", nil)
	require.NoError(t, err)
	text, err = yaml.Marshal(got["NetworkPolicy worker"])
	require.NoError(t, err)
	require.Contains(t, string(text), "port: 9000\n")
	require.Contains(t, string(text), "port: 443\n", "for huggingface.co")

	got, err = install(t, "{createSecrets: false, objectStore: true}", nil)
	require.NoError(t, err)
	for name := range got {
		require.NotContains(t, name, "Secret", "without them, every rendering is the same")
	}
}

func TestTheImagesOfWorkersAreRecorded(t *testing.T) {
	for values, want := range map[string]object{
		`{coordinator: {image: "r/metrix-coordinator:1@sha256:0", resources: {}}, worker: null}`: {"image": "r/metrix-worker:1", "gpuImage": "r/metrix-worker-gpu:1"},
		`{coordinator: {image: "r/c:1", resources: {}}, worker: {image: "r/w:1"}}`:               {"image": "r/w:1", "gpuImage": ""},
	} {
		got, err := install(t, values, nil)
		require.NoError(t, err)
		require.Equal(t, want, got["ConfigMap metrix-workers"]["data"])
	}
}

// A namespace with a quota on CPU limits takes pods that have one.
func TestPodsFitTheQuota(t *testing.T) {
	for limit, hard := range map[string]string{"1": "limits.cpu", "": "pods"} {
		got, err := install(t, "{objectStore: true}", object{"": object{"items": []any{object{"spec": object{"hard": object{hard: "9"}}}}}})
		require.NoError(t, err)
		for _, name := range []string{"coordinator", "nats", "s3"} {
			text, err := yaml.Marshal(got["StatefulSet "+name])
			require.NoError(t, err)
			var set appsv1.StatefulSet
			require.NoError(t, yaml.Unmarshal(text, &set))
			cpu, limited := set.Spec.Template.Spec.Containers[0].Resources.Limits["cpu"]
			require.Equal(t, limit != "", limited)
			require.True(t, !limited || cpu.String() == limit)
		}
	}
}

// Of three coordinators, one is not left alone before the others have left the group.
func TestThreeBecomeOneInOrder(t *testing.T) {
	pod := func(ready string) object {
		return object{"status": object{"conditions": []any{object{"type": "Ready", "status": ready}}}}
	}
	_, err := install(t, "{replicas: 1}", object{"coordinator-1": pod("True"), "coordinator-2": pod("False")})
	require.ErrorContains(t, err, "kubectl -n team exec coordinator-0 -- metrix coordinators remove coordinator-1")
	_, err = install(t, "{replicas: 1}", object{"coordinator-1": pod("False")})
	require.NoError(t, err)
	_, err = install(t, "{replicas: 3}", object{"coordinator-1": pod("True")})
	require.NoError(t, err)
}

var (
	used     = regexp.MustCompile(`\bmetrix_[a-z0-9_]+`)
	counted  = regexp.MustCompile(`"(metrix\.[a-z0-9_.]+)"|gauge\(\d, "([a-z_]+)"`)
	endings  = regexp.MustCompile(`(_seconds)?(_total|_sum|_count|_bucket)$`)
	measured = []string{"coordinator/instruments.go", "worker/instruments.go", "internal/message/progress/counters/counters.go", "internal/embeddings/serve/instruments.go", "internal/cluster/credentials/expiry.go"}
)

// Alerts and dashboard use metrics that there are.
func TestMetricsAreThere(t *testing.T) {
	there := map[string]bool{}
	for _, file := range measured {
		text, err := os.ReadFile(filepath.Join("..", "..", "..", file))
		require.NoError(t, err)
		for _, m := range counted.FindAllStringSubmatch(string(text), -1) {
			name := m[1]
			if m[2] != "" {
				name = "metrix.coordinator." + m[2]
			}
			there[strings.ReplaceAll(name, ".", "_")] = true
		}
	}
	files, err := chart("1.2.3", "metrix-coordinator:dev", "..")
	require.NoError(t, err)
	all := used.FindAllString(string(files["manifests/monitoring.yaml"])+string(files["templates/serve.yaml"]), -1)
	require.NotEmpty(t, all)
	for _, name := range all {
		require.Contains(t, there, endings.ReplaceAllString(name, ""))
	}
}
