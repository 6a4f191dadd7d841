package command

import (
	"fmt"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/cluster/credentials"
	"github.com/metrixml/metrix/internal/runner/kube"
)

func newCerts() *cobra.Command {
	var printsSecrets bool
	var namespace string
	var renew time.Duration
	cmd := &cobra.Command{
		Use:   "certs DIR",
		Short: "Create the TLS certificates of a cluster",
		Long: `certs creates a certificate authority for one cluster and a certificate for each role, in the folders nats,
coordinator, worker and watcher of DIR. Pass a program the folder of its role with --tls. Connections then use mutual
TLS, and each role has its own permissions: a watcher (metrix status) can query runs, but cannot read gradients, send
to workers or end a run. Only a coordinator's certificate can change the coordinator group (metrix coordinators).

Certificates are valid for ten years. --renew replaces those in DIR with new ones of the same authority and the given
lifetime. Programs reload them without a restart, and accept both old and new ones. Only --renew needs the folder
authority in DIR: anyone who can read it can assume any role. --kubernetes also prints certificates that already exist
in DIR and, without --renew, a key for the small object store of deploy/k8s.`,
		Example: `  metrix certs certs
  (cd certs/nats && nats-server --config DEPLOY/k8s/base/roles.conf)
  coordinator --id c0 --tls certs/coordinator --nats nats://HOST:4222
  worker --tls certs/worker --nats nats://HOST:4222 --recipe demo
  metrix status --tls certs/watcher --nats nats://HOST:4222
  metrix certs certs --kubernetes | kubectl apply -f -
  metrix certs certs --renew 2160h --kubernetes | kubectl apply -f -`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			// The claim keeps other commands from writing certificates to the folder.
			createsFolder := !cmd.Flags().Changed("renew")
			release, err := credentials.Claim(args[0], createsFolder)
			if err != nil {
				return err
			}
			defer release()
			isIssued := false // whether an earlier command has issued the certificates
			if printsSecrets {
				_, err := credentials.Load(filepath.Join(args[0], string(credentials.Worker)), credentials.Worker)
				isIssued = err == nil
			}
			// Existing certificates are kept only for --kubernetes, which then prints them.
			switch {
			case cmd.Flags().Changed("renew") && renew < time.Minute:
				err = fmt.Errorf("--renew is %v; give a lifetime that lets programs reload certificates before they expire, such as 2160h", renew)
			case renew > 0:
				err = credentials.Renew(args[0], renew)
			case !isIssued:
				err = credentials.Issue(args[0])
			}
			if err != nil {
				return cli.Usage(err)
			}
			if printsSecrets {
				withStoreKey := renew == 0 // A renewal keeps the access key of the small store.
				list, err := kube.Secrets(args[0], namespace, withStoreKey)
				if err != nil {
					return err
				}
				return printJSON(cmd.OutOrStdout(), list)
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "The certificates of NATS, coordinators, workers and watchers are in %s. Whoever can read a folder has its role.\n", args[0])
			return err
		},
	}
	cmd.Flags().BoolVar(&printsSecrets, "kubernetes", false, "also print the Secrets that the pods of deploy/k8s mount, for kubectl apply")
	cmd.Flags().DurationVar(&renew, "renew", 0, "replace the certificates in DIR with new ones that are valid for this `time`")
	cmd.Flags().StringVar(&namespace, "namespace", kube.DefaultNamespace, "Kubernetes namespace of these Secrets")
	return cmd
}
