// Package k8s holds the manifests of a cluster: a kustomize base that runs as it is, and overlays
// that change it. There is no code here, only tests that hold the manifests to the Kubernetes API
// types, to each other and to the flags of the binaries. docs/guides/kubernetes.md says how to deploy.
//
//	base            the control plane: three NATS servers and three coordinators
//	overlays/small  one of each, and an object store
//	s3              the object store
//	monitoring      for the Prometheus operator and Grafana
//	chart           the Helm chart, which holds all of these
//
// The workers have no manifest here. `metrix job` generates theirs, and the tests use its output.
package k8s
