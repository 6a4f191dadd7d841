package command

import (
	"errors"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/message/output"
	"github.com/metrixml/metrix/internal/runner/kube"
)

// jobOptions are the flags of metrix job, and the state of one call. Every exported field and method belongs to the embedded Submission.
// Its Order says what to train, and its embedded Pods says where and with what: CPU, GPUs, Queue, Timeout and so on. A claim in this
// file is a PersistentVolumeClaim of Kubernetes.
type jobOptions struct {
	kube.Submission
	gpu, inPod, verbose bool
}

// The defaults of job --timeout.
const (
	podTimeout   = time.Hour
	queueTimeout = 7 * 24 * time.Hour // with --queue, where a Job may wait long for its turn
)

// newJob builds the command metrix job.
func newJob() *cobra.Command {
	var o jobOptions
	cmd := &cobra.Command{
		Use:   "job RECIPES...|IMAGES",
		Short: "Train on a Kubernetes cluster, or print the Jobs that do",
		Long: `job trains each run as a Kubernetes Job with the name of its recipe. Many runs can train at the same time.
It needs kubectl and an image of the workers, and nothing installed in the cluster (docs/guides/kubernetes.md).

With --wait, it makes the Jobs, follows them and prints their results. Data, models and --out can then be on this machine,
and are copied through a claim. If the command is interrupted, repeat it.
Without --wait, it prints a manifest for kubectl apply, and all files must be in object storage or on a --volume.

IMAGES is as in metrix train FOLDER. With --seeds, --grid or a built-in sweep such as paper/sop, each run of
metrix sweep becomes a Job.

If the namespace has the control plane of deploy/k8s, and no file is on this machine, the workers use its coordinators.
A recipe with compare: without_mixing then becomes two Jobs, which write to the folders NAME and NAME/plain.
Other Jobs bring their own coordinator, or say that they need the control plane. --control-plane selects either kind,
and a manifest is then printed without asking the cluster, so that it is the same on every machine.
All flags but --transport can also be set by environment variables: --image is METRIX_IMAGE.`,
		Example: `  metrix job photos --image IMAGE --wait
  metrix job finetune --data photos --devices 4 --set batch.gpus=4 --dry-run
  metrix job finetune --data photos --image IMAGE --workers 2 --devices 4 --cpu 40 --set batch.gpus=8 --storage-class nfs --wait
  metrix job paper/sop --data DOWNLOAD --image IMAGE --gpu --wait
  metrix job demo --out s3://BUCKET/runs | kubectl apply -f -
  metrix job /data/photos --volume datasets:/data --volume runs:/runs --out /runs --wait
  metrix job sop/metrix_8gpu --data s3://BUCKET/sop --out s3://BUCKET/runs --devices 8 --patch pod.yaml
  metrix job finetune --data s3://BUCKET/photos --out s3://BUCKET/sweep --seeds 3 --grid mix.level=none,embed`,
		Args: cobra.MinimumNArgs(1),
		RunE: cli.Interruptible(func(cmd *cobra.Command, args []string) error {
			// metrix job runs itself with --in-pod in a temporary pod, to work on files that only the cluster can reach.
			if o.inPod {
				return answerInPod(cmd)
			}
			// METRIX_TRANSPORT is meant for the workers of this machine, and must not turn encryption off in a cluster.
			// So FromEnvironment sets all unset flags from their variables, except for that one.
			if err := cli.FromEnvironment(cmd, "transport"); err != nil {
				return err
			}
			if o.gpu {
				o.GPUs = max(1, o.GPUs)
			}
			if o.Queue != "" && !cmd.Flags().Changed("timeout") {
				o.Timeout = queueTimeout
			}
			// The order gets its own copy of the cores and the GPUs of a worker, for planning the runs.
			o.Order.CPU = o.Pods.CPU
			o.Order.Paths, o.Order.GPUs = args, o.GPUs
			// Notes go to standard error (true), since standard output may carry the manifests. Once drops the repetitions among runs.
			o.Events = newPrinter(cmd, true).fitToScreen(o.verbose).events().Once()
			return o.submit(cmd)
		}),
	}
	f := cmd.Flags()
	f.Func("set", "override a key of all recipes, `key=value`; may be repeated", cli.Setting(&o.Order.Set))
	f.Func("workers", "`number` of workers of a run, which may change while it trains (default: the recipe's workers)", cli.Positive(&o.Order.Workers))
	dataFlags(f, &o.Order.Set)     // --layout, --pattern, --label and --protocol
	shortcutFlags(f, &o.Order.Set) // --model and --epochs
	verboseFlag(f, &o.verbose)
	f.StringVar(&o.Order.Data, "data", "", "the dataset: a URL, a path on a volume, or with --wait one on this machine (default: the recipe's data.path, or generated images)")
	f.StringVar(&o.Order.Out, "out", "", "folder in which each run has a folder with its name: a URL, a path on a volume, or with --wait one on this machine (default with --wait: runs, or runs/sweep)")
	f.Func("seeds", "make a run for each of the seeds 1 to `N`", cli.Positive(&o.Order.Seeds))
	f.StringArrayVar(&o.Order.Grid, "grid", nil, "values to try for a key of the recipes, `key=a,b,c`; if repeated, all combinations are trained")
	f.StringVar(&o.Pods.CPU, "cpu", "", "cores of a worker, as in Kubernetes (default 1, or what the data loader of its GPUs needs)")
	f.StringVar(&o.Memory, "memory", "", "memory of a worker, as in Kubernetes (default: by the estimate of train --dry-run, at least 2Gi)")
	f.Func("disk", "`GiB` of ephemeral storage that a worker requests (default: what the pack and the checkpoints need; no request with --queue)", cli.Positive(&o.Disk))
	f.StringVar(&o.Order.From, "from", "", "start from the weights of a run, or from a pretrained model")
	f.BoolVar(&o.gpu, "gpu", false, "give each worker an NVIDIA GPU, and train with the engine xla")
	f.Func("devices", "`number` of GPUs of each worker; implies --gpu", cli.Positive(&o.GPUs))
	f.Var(&o.Transport, "transport", cli.TransportUsage)
	f.StringToStringVar(&o.Pool, "node-selector", nil, "train only on nodes with this label, `key=value`")
	f.Lookup("node-selector").DefValue = "" // The help would otherwise show "[]".
	f.StringVar(&o.Queue, "queue", "", "`name` of the Kueue queue that admits the Jobs")
	f.StringVar(&o.More, "more", "", "create additional Jobs with this `name` as a suffix, whose workers join the existing run")
	f.StringVar(&o.Namespace, "namespace", "", "namespace of the Jobs "+namespaceDefault)
	f.StringVar(&o.Place, "place", "spread", "spread the workers of a run over many nodes, or pack them on few")
	f.BoolVar(&o.Wait, "wait", false, "make the Jobs with kubectl, and wait for them to end")
	f.BoolVar(&o.DryRun, "dry-run", false, "print the plan for the pods, and what the command would create and copy; it changes nothing, and needs no cluster")
	f.Func("control-plane", "`yes` for Jobs that use the control plane, no for those that bring their own coordinator (default: auto, by what is installed)", o.ControlPlane.Parse)
	f.DurationVar(&o.Timeout, "timeout", podTimeout, "how long to wait while no pod runs; the Jobs remain. 0 is no limit, and the default with --queue is a week")
	f.Func("volume", "mount a PersistentVolumeClaim, `CLAIM:PATH`, so that paths below PATH can take the place of URLs; may be repeated", o.Mount)
	f.StringVar(&o.StorageClass, "storage-class", "", "storage `class` of the claim for files of this machine; if it offers ReadWriteMany, pods can run on several nodes (default: the cluster's, on one node)")
	f.Func("patch", "YAML `file` that is merged into the pod template: tolerations, service account, labels and so on", o.Patch.Read)
	f.StringVar(&o.Image, "image", "", "image of the workers (default: the one that the chart has recorded, or else the one that was built with this program)")
	f.BoolVar(&o.AnyUser, "any-user", false, "let the cluster assign the user id, as OpenShift requires")
	f.BoolVar(&o.inPod, "in-pod", false, "answer the question on standard input, in a temporary pod")
	f.Lookup("in-pod").Hidden = true
	return cmd
}

// submit previews or prints the Jobs, or makes and follows them.
func (o *jobOptions) submit(cmd *cobra.Command) error {
	// Begin returns a context in which kubectl stays with one cluster. ShowPrompts lets kubectl's prompts to sign in reach the user.
	pinned, err := o.Begin(kube.ShowPrompts(cmd.Context(), cmd.ErrOrStderr()))
	if err != nil {
		return err
	}
	cmd.SetContext(pinned)
	ctx := watching(cmd) // This is the command's context, with progress shown on standard error.
	// Locate checks the flags and finds the container image and the volume claims. Plan completes the recipes, in a pod or with
	// planHere. Prepare turns the planned runs into o.Jobs. Only Execute creates those in the cluster.
	err = o.Locate(ctx)
	if err == nil {
		err = o.Plan(ctx, func() ([]kube.Planned, error) { return o.planHere(cmd) })
	}
	if err == nil {
		err = o.Prepare(ctx)
	}
	if err != nil {
		return cli.Usage(err)
	}
	if o.DryRun {
		return cli.Usage(o.preview(cmd))
	}
	if !o.Wait {
		manifests, err := kube.Manifests(o.Jobs)
		if err == nil {
			_, err = io.WriteString(cmd.OutOrStdout(), manifests)
		}
		return err
	}
	view, out := newPrinter(cmd, false).fitToScreen(o.verbose), cmd.OutOrStdout()
	// On a terminal, the lines of Execute become events, and the state of the Jobs goes into the live line, which is redrawn in place.
	if view.Shows(output.Summary) {
		out = infoWriter{view.Send}
		o.Live = view.jobState
		o.PodNotes = view.Send
	}
	err = o.Execute(ctx, out)
	// Release deletes what the command no longer needs in the cluster, and Left names what remains there.
	if err == nil {
		err = o.conclude(cmd, view) // This prints the results. Its error names the Jobs that have failed.
		err = errors.Join(err, o.Release(ctx))
	}
	if left := o.Left(ctx); len(left) > 0 {
		view.events().Send(left...)
	} else if err == nil && len(o.Jobs) > 0 {
		view.events().Infof("Nothing is left in the cluster.")
	}
	return err
}

// planHere completes the recipes on this machine.
func (o *jobOptions) planHere(cmd *cobra.Command) ([]kube.Planned, error) {
	stop, err := o.reachInputs(cmd)
	if err != nil {
		return nil, err
	}
	defer stop()
	// The notes that are shown here are recorded in Shown, so that they are left out when the pods repeat them.
	events := func(e event.Event) {
		if !e.Always { // Only the events of a run's own preparation come from its pods too.
			o.Shown = append(o.Shown, e.Line())
		}
		o.Events.Send(e)
	}
	// fetching shows the progress of a model's download. For a dry run, o.Request also asks for detailed plans.
	return o.Order.Plan(watching(cmd), o.Request(job.Request{Fetching: fetching(), Events: events}))
}

// reachInputs lets this process read the dataset and the model until stop is called. If they are in the small store of the
// cluster, it forwards a port to that store.
func (o *jobOptions) reachInputs(cmd *cobra.Command) (stop func(), err error) {
	if !o.Order.ReadsSmallStore() {
		return func() {}, nil
	}
	return reachSmallStore(cmd, o.Namespace, kube.SmallStore)
}
