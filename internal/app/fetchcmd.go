package app

import (
	"fmt"
	"path"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/bucket"
)

func newFetch() *cobra.Command {
	var namespace string
	cmd := &cobra.Command{
		Use:   "fetch URL [FOLDER]",
		Short: "Copy a run from object storage to this machine, with its report",
		Long: `fetch copies the output of a run from object storage to a folder of this machine, by default to runs/NAME, or to
runs/NAME-2 and so on if that is taken. It writes report.html there. All other commands can then use the folder like that
of a run of this machine, also 'metrix train --resume'.

The run need not be finished. The folder appears when everything has been copied; if something fails, nothing is left
behind. URL can also be a folder of several runs, such as a sweep. Access is configured by the variables of the AWS
tools, such as AWS_ACCESS_KEY_ID (docs/data.md). Without an endpoint there, s3://metrix is the small object store of
the Kubernetes cluster, to which kubectl forwards a port.`,
		Example: `  metrix fetch s3://BUCKET/runs/icons
  metrix fetch s3://BUCKET/sweep results/sweep`,
		Args: cobra.RangeArgs(1, 2),
		RunE: cli.Interruptible(func(cmd *cobra.Command, args []string) error {
			if !bucket.Is(args[0]) {
				return cli.Usage(fmt.Errorf("%s is not a URL of object storage; write it like s3://BUCKET/runs/NAME", args[0]))
			}
			to := rundir.Default(path.Base(args[0]), false)
			if len(args) > 1 {
				if to = args[1]; !rundir.Vacant(to) {
					return cli.Usage(fmt.Errorf("the folder %s is not empty; name another one, or delete it", to))
				}
			}
			stop, err := reachSmallStore(cmd, namespace, args[0])
			if err != nil {
				return err
			}
			defer stop()
			runs, err := report.Fetch(cmd.Context(), args[0], to)
			if err != nil {
				return err
			}
			for _, name := range runs {
				fmt.Fprintln(cmd.OutOrStdout(), "report     ", rundir.ReportFile(filepath.Join(to, name)))
			}
			return nil
		}),
	}
	namespaceFlag(cmd, &namespace)
	return cmd
}
