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

// namespaceFlag is that of a command that can reach the small object store of a cluster.
func namespaceFlag(cmd *cobra.Command, namespace *string) {
	cmd.Flags().StringVar(namespace, "namespace", "", "Kubernetes namespace, also from METRIX_NAMESPACE "+namespaceDefault)
}

const namespaceDefault = "(default: " + kube.DefaultNamespace + " if the control plane is installed there, and otherwise that of kubectl's context)"

// findNamespace returns the one that the flag or the environment names, or else the default.
func findNamespace(ctx context.Context, flag string) string {
	if named := cmp.Or(flag, os.Getenv("METRIX_NAMESPACE")); named != "" {
		return named
	}
	return kube.FindNamespace(ctx)
}

// reachSmallStore lets this process use the small object store of a cluster until stop is called, if one of the URLs is in its bucket and
// the user has configured no other store.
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
	for name, value := range variables { // every client of S3 in this process reads them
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
