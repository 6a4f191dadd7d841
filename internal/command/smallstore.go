package command

import (
	"cmp"
	"context"
	"errors"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/metrixml/metrix/internal/runner/kube"
	"github.com/metrixml/metrix/internal/storage/bucket"
)

// namespaceFlag adds --namespace to a command that can reach the small object store of a cluster.
func namespaceFlag(cmd *cobra.Command, namespace *string) {
	cmd.Flags().StringVar(namespace, "namespace", "", "Kubernetes namespace, also from METRIX_NAMESPACE "+namespaceDefault)
}

const namespaceDefault = "(default: " + kube.DefaultNamespace + " if the control plane is installed there, and otherwise that of kubectl's context)"

// findNamespace returns the Kubernetes namespace that the flag or the environment names, or else the default.
func findNamespace(ctx context.Context, flag string) string {
	if named := cmp.Or(flag, os.Getenv("METRIX_NAMESPACE")); named != "" {
		return named
	}
	return kube.FindNamespace(ctx)
}

// reachSmallStore lets this process use the small object store of a Kubernetes cluster until stop is called, by forwarding a port.
// It does nothing unless one of the URLs is in that store's bucket and the user has configured no other store.
func reachSmallStore(cmd *cobra.Command, namespace string, urls ...string) (stop func(), err error) {
	if !slices.ContainsFunc(urls, kube.InSmallStore) || bucket.HasEndpoint(cmd.Context()) {
		return func() {}, nil
	}
	ctx := kube.ShowPrompts(cmd.Context(), cmd.ErrOrStderr())
	namespace = findNamespace(ctx, namespace)
	variables, unforward, err := kube.ForwardStore(ctx, namespace)
	if errors.Is(err, kube.ErrNoStore) {
		stderrEvents(cmd).Noticef("%v in the namespace %s.", err, namespace)
		return func() {}, nil
	} else if err != nil {
		return nil, err
	}
	undo := []func(){unforward}
	for name, value := range variables { // Every S3 client in this process reads these variables.
		if old, set := os.LookupEnv(name); set {
			undo = append(undo, func() { _ = os.Setenv(name, old) })
		} else {
			undo = append(undo, func() { _ = os.Unsetenv(name) })
		}
		err = errors.Join(err, os.Setenv(name, value))
	}
	stop = func() {
		for _, step := range undo {
			step()
		}
	}
	if err != nil {
		stop()
	}
	return stop, err
}
