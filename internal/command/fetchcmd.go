package command

import (
	"cmp"
	"fmt"
	"os"
	"path"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/runner/kube"
	"github.com/metrixml/metrix/internal/storage/bucket"
)

func newFetch() *cobra.Command {
	pods := kube.Pods{Timeout: podTimeout}
	cmd := &cobra.Command{
		Use:   "fetch URL [FOLDER]",
		Short: "Copy a run from object storage or a cluster's volume, with its report",
		Long: `fetch copies the output of a run from object storage to a folder of this machine, by default to runs/NAME, or to
runs/NAME-2 and so on if that is taken. It writes report.html there. All other commands can then use the folder like that
of a run of this machine, also 'metrix train --resume'.

The run need not be finished. The folder appears when everything has been copied. URL can also be a folder of several
runs, such as a sweep. Access is configured by the variables of the AWS tools, such as AWS_ACCESS_KEY_ID (docs/reference/environment.md).
Without an endpoint there, s3://metrix is the small object store of the Kubernetes cluster, to which kubectl forwards a port.

With --volume, a path on a PersistentVolumeClaim takes the place of URL. A temporary pod reads it, and a repeated
command continues a copy that was interrupted.`,
		Example: `  metrix fetch s3://BUCKET/runs/photos
  metrix fetch s3://BUCKET/sweep results/sweep
  metrix fetch /runs/photos --volume runs:/runs --image IMAGE`,
		Args: cobra.RangeArgs(1, 2),
		RunE: cli.Interruptible(func(cmd *cobra.Command, args []string) error {
			if !bucket.Is(args[0]) && !pods.Mounted(args[0]) {
				return cli.Usage(fmt.Errorf("%s is not a URL of object storage; write it like s3://BUCKET/runs/NAME, or give the --volume that it is on", args[0]))
			}
			to := rundir.Default(path.Base(args[0]), false)
			if len(args) > 1 {
				to = args[1]
				if !rundir.Vacant(to) {
					return cli.Usage(fmt.Errorf("the folder %s is not empty; name another one, or delete it", to))
				}
			}
			runs, err := fetch(cmd, pods, args[0], to)
			if err != nil {
				return err
			}
			for _, name := range runs {
				fmt.Fprintln(cmd.OutOrStdout(), "report     ", rundir.ReportFile(filepath.Join(to, name)))
			}
			return nil
		}),
	}
	namespaceFlag(cmd, &pods.Namespace)
	cmd.Flags().Func("volume", "mount a PersistentVolumeClaim, `CLAIM:PATH`, as metrix job does", pods.Mount)
	cmd.Flags().StringVar(&pods.Image, "image", "", "image of the pod that reads the volume (default: METRIX_IMAGE, or the one that the chart has recorded)")
	return cmd
}

// fetch copies a folder from a volume or an object store, and returns the folders of the runs in it.
func fetch(cmd *cobra.Command, pods kube.Pods, from, to string) ([]string, error) {
	// Both sources need kubectl. Pin keeps it with the present cluster, and ShowPrompts passes its prompts on to the user.
	if pods.Mounted(from) || kube.InSmallStore(from) {
		cmd.SetContext(kube.Pin(kube.ShowPrompts(cmd.Context(), cmd.ErrOrStderr())))
	}
	if pods.Mounted(from) {
		pods.Namespace = findNamespace(cmd.Context(), pods.Namespace)
		pods.Image = cmp.Or(pods.Image, os.Getenv("METRIX_IMAGE"))
		pods.Events = newPrinter(cmd, true).events().Once()
		pods.FindImage(cmd.Context())
		return pods.Fetch(watching(cmd), from, to)
	}
	stop, err := reachSmallStore(cmd, pods.Namespace, from)
	if err != nil {
		return nil, err
	}
	defer stop()
	return report.Fetch(cmd.Context(), from, to)
}
