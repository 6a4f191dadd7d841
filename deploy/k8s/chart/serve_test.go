package main

import (
	"bytes"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	policyv1 "k8s.io/api/policy/v1"
	"sigs.k8s.io/yaml"
)

// typed reads an object strictly as one of Kubernetes' types.
func typed[T any](t *testing.T, o object) (value T) {
	t.Helper()
	require.NotNil(t, o)
	text, err := yaml.Marshal(o)
	require.NoError(t, err)
	require.NoError(t, yaml.UnmarshalStrict(text, &value))
	return value
}

func variables(c corev1.Container) map[string]string {
	all := map[string]string{}
	for _, v := range c.Env {
		all[v.Name] = v.Value
		if v.ValueFrom != nil && v.ValueFrom.SecretKeyRef != nil {
			all[v.Name] = v.ValueFrom.SecretKeyRef.Name
		}
	}
	return all
}

func TestAModelIsServed(t *testing.T) {
	const values = `{objectStore: true, serve: {model: "s3://metrix/runs/a: b", index: "s3://metrix/a.npy"}}`
	got, err := install(t, values, nil)
	require.NoError(t, err)
	d := typed[appsv1.Deployment](t, got["Deployment serve"])
	c := d.Spec.Template.Spec.Containers[0]
	require.EqualValues(t, 2, *d.Spec.Replicas)
	require.Equal(t, "metrix-worker:dev", c.Image)
	require.Equal(t, []string{"s3://metrix/runs/a: b"}, c.Args)
	require.Subset(t, variables(c), map[string]string{"METRIX_INDEX": "s3://metrix/a.npy", "METRIX_TOKEN": "serve-token", "AWS_CONFIG_FILE": "/etc/s3/config"})
	require.Equal(t, "/readyz", c.ReadinessProbe.HTTPGet.Path)
	require.Equal(t, "2Gi", c.Resources.Requests.Memory().String())
	require.Subset(t, d.Spec.Template.Labels, typed[corev1.Service](t, got["Service serve"]).Spec.Selector)
	require.Subset(t, d.Spec.Template.Labels, typed[policyv1.PodDisruptionBudget](t, got["PodDisruptionBudget serve"]).Spec.Selector.MatchLabels)
	require.Subset(t, d.Spec.Template.Labels, typed[networkingv1.NetworkPolicy](t, got["NetworkPolicy serve"]).Spec.PodSelector.MatchLabels)
	store := typed[appsv1.StatefulSet](t, got["StatefulSet s3"])
	require.Subset(t, store.Spec.Template.Labels, typed[networkingv1.NetworkPolicy](t, got["NetworkPolicy serve-s3"]).Spec.PodSelector.MatchLabels)

	require.Len(t, typed[corev1.Secret](t, got["Secret serve-token"]).Data["token"], 40)
	again, err := install(t, values, object{"serve-token": got["Secret serve-token"]})
	require.NoError(t, err)
	require.Equal(t, got["Secret serve-token"], again["Secret serve-token"], "an upgrade keeps the token")
}

func TestANamespaceCanOnlyServe(t *testing.T) {
	quota := object{"": object{"items": []any{object{"spec": object{"hard": object{"limits.cpu": "9"}}}}}}
	got, err := install(t, `{controlPlane: false, monitoring: true, networkPolicies: false, pullSecrets: [a], serve: {model: /data/run, claim: runs, replicas: 0,
		tokenSecret: own, tlsSecret: cert, args: [--path-prefix=/search], resources: {requests: {cpu: 4}, limits: {nvidia.com/gpu: 1}}}}`, quota)
	require.NoError(t, err)
	for name := range got {
		require.Contains(t, []string{"Deployment serve", "Service serve", "PodDisruptionBudget serve", "PodMonitor metrix-serve", "PrometheusRule metrix-serve", "ConfigMap metrix-workers"}, name)
	}
	d := typed[appsv1.Deployment](t, got["Deployment serve"])
	c := d.Spec.Template.Spec.Containers[0]
	require.Zero(t, *d.Spec.Replicas)
	require.Equal(t, "metrix-worker-gpu:dev", c.Image)
	require.Equal(t, []string{"/data/run", "--path-prefix=/search"}, c.Args)
	require.Subset(t, variables(c), map[string]string{"METRIX_TOKEN": "own", "METRIX_CERT": "/etc/tls/tls.crt", "METRIX_ENGINE": "xla"})
	require.Equal(t, corev1.URISchemeHTTPS, c.LivenessProbe.HTTPGet.Scheme)
	require.Equal(t, "4", c.Resources.Limits.Cpu().String())

	for values, want := range map[string]string{
		"{serve: {index: a.npy}}":                   "needs serve.model",
		"{createSecrets: false, serve: {model: a}}": "serve.tokenSecret must name",
		"{controlPlane: false, objectStore: true}":  "needs controlPlane=true",
	} {
		_, err := install(t, values, nil)
		require.ErrorContains(t, err, want)
	}
}

func TestTheSchemaTakesTheDefaultsAndRefusesTypos(t *testing.T) {
	files, err := chart("1.2.3", "metrix-coordinator:dev", "..")
	require.NoError(t, err)
	document, err := jsonschema.UnmarshalJSON(bytes.NewReader(files["values.schema.json"]))
	require.NoError(t, err)
	compiler := jsonschema.NewCompiler()
	require.NoError(t, compiler.AddResource("values.schema.json", document))
	schema, err := compiler.Compile("values.schema.json")
	require.NoError(t, err)
	for values, valid := range map[string]bool{
		string(files["values.yaml"]): true, "{replica: 5}": false, "{replicas: 2}": false, "{serve: {modell: a}}": false, "{nats: {resources: {limit: {}}}}": false,
	} {
		var v any
		require.NoError(t, yaml.Unmarshal([]byte(values), &v))
		err := schema.Validate(v)
		require.Equal(t, valid, err == nil, "%s: %v", values, err)
	}
}
