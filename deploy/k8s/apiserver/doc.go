// Package apiserver submits the manifests to a real Kubernetes API server: the released server with an etcd, inside
// the test's process. There is no scheduler, no controller and no node, so nothing runs. Whatever a
// cluster would refuse at `kubectl apply`, or when it creates the pods, is refused here.
//
// It is a separate module, because an API server depends on some two hundred other modules. So it is no part of the
// repository's `go test ./...` or of its programs. `make kube-check` runs it.
package apiserver
