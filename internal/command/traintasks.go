package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"sync/atomic"

	"github.com/spf13/cobra"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/cluster/launch"
	"github.com/metrixml/metrix/internal/cluster/rendezvous"
	"github.com/metrixml/metrix/internal/devices"
	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/numeric/processors"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/recipe"
)

// This file adapts metrix train to a launcher. trainOptions has the command's flags. It embeds the job.Request, which says what is
// trained, and the local.Runner, which starts the workers; the methods here complete both. A rendezvous.Job is what the launcher tells
// a task. Its Size is the number of tasks, and its Rank numbers the tasks, not the workers.
//
// Some names are alike. o.tasks is the flag --tasks, and launcherJob is the rendezvous.Job, which o.share keeps. o.devices is the flag
// --devices, and o.Devices is the text that the workers get for it. o.Planned describes the hardware for which a dry run plans.

// launched is the entry point of metrix train. It trains alone, or as one task of the job that the environment or --tasks describes.
// arg is the recipe or the images.
func (o *trainOptions) launched(cmd *cobra.Command, arg string) error {
	launcherJob, err := o.detectJob(cmd)
	if err != nil {
		return cli.Usage(err)
	}
	// inPod means a pod that metrix job has made. It serves its progress over HTTP while it has no workers to do so.
	if o.inPod {
		o.Replaceable = true
		stopServing, err := o.ServeMetrics(cmd.Context())
		if err != nil {
			return err
		}
		defer stopServing()
	}
	view, aside := o.printers(cmd)
	o.File = arg
	o.Planned.Transport = cmp.Or(string(o.Transport), os.Getenv("METRIX_TRANSPORT")) // The workers inherit the variable.
	// NCCL is to use the network interface that --address means, if the flag is given.
	if cli.Transport(o.Planned.Transport) == cli.TransportNCCL {
		o.NCCLInterface = rendezvous.Interface(cmd.Context(), o.address)
	}
	// An elastic job has no fixed number of tasks: its first pod begins the run, and others come and go.
	canMeet := o.Out != "" && !bucket.Is(o.Out) && o.NATS == ""
	if launcherJob.Elastic && !o.inPod && !canMeet {
		aside.Send(event.Advice("this pod trains alone; the pods of a job meet only in a folder --out that they share, and without --nats."))
		launcherJob.Elastic = false
	}
	// joinGPUs may give all of the task's GPUs to one worker. It sets o.devices, which takeShare reads.
	o.joinGPUs(cmd.Context(), launcherJob)
	o.takeShare(launcherJob, aside)
	mustBeNew, err := o.decideResume(cmd, launcherJob)
	if err != nil {
		return err
	}
	if o.devices != 0 { // --devices or joinGPUs has chosen the GPUs of a worker.
		o.Devices = o.devices.String()
	}
	switch {
	// Idle counts the nodes of the allocation that have no task.
	case launcherJob.Idle > 0:
		aside.Send(event.Advice(fmt.Sprintf("the job has %d nodes, but only this one trains; start the command with srun to use all.", launcherJob.Idle+1)))
	// Of several tasks, only the first prints the plan of a dry run.
	case o.dryRun && launcherJob.Rank > 0:
		return nil
	case o.worksAsTask(launcherJob):
		if !o.dryRun {
			return o.trainAsTask(cmd, launcherJob, mustBeNew, view, aside)
		}
		// A dry run only plans for the tasks.
		o.Planned.Tasks, o.Planned.Workers = launcherJob.Size, o.workersOf(launcherJob)
		o.Planned.NodeTasks = launcherJob.LocalSize
		o.Workers = 0 // As in trainAsTask, --workers counts a task's workers, not the recipe's.
	}
	if o.dryRun && o.devices != 0 {
		o.Planned.GPUs = o.devices.GPUs()
	}
	// Without a channel for stopping, train listens to signals itself.
	return o.train(cmd.Context(), nil, cmd.OutOrStdout(), view)
}

// decideResume decides whether the command continues a run that it finds in its folder. It does so if it may be started again: with
// --resume=auto, or if its launcher requeues it. mustBeNew says that an explicit --resume=false forbids that.
func (o *trainOptions) decideResume(cmd *cobra.Command, launcherJob rendezvous.Job) (mustBeNew bool, err error) {
	// The flag --resume has set o.Resume for true, and o.Repeated for auto. Repeated makes the job resume if its folder holds a run.
	isAuto := o.Repeated
	mustBeNew = cmd.Flags().Changed("resume") && !o.Resume && !isAuto && !o.inPod
	choosesFolder := o.Out == "" && launcherJob.Size == 1 && !o.dryRun
	leavesResumeOpen := !o.Resume && !mustBeNew
	if choosesFolder && leavesResumeOpen { // continueRequeued may set o.Out.
		if err := o.continueRequeued(); err != nil {
			return false, err
		}
	}
	mayStartAgain := isAuto || launcherJob.Requeues && o.Out != ""
	// With Volatile, the coordinator keeps its state in memory, since a network file system can keep the file lock of a lost node.
	o.Volatile = mayStartAgain
	o.Repeated = mayStartAgain && !mustBeNew
	o.Start = startOfJob()
	return mustBeNew, nil
}

// worksAsTask reports whether the process meets other tasks in the output folder, and starts only its own share of the workers.
func (o *trainOptions) worksAsTask(launcherJob rendezvous.Job) bool {
	switch {
	case launcherJob.Size > 1:
		return true
	// Tasks cannot meet in a bucket.
	case bucket.Is(o.Out):
		return false
	// The job may get more tasks.
	case launcherJob.Elastic:
		return true
	}
	// The job has a single task. It still works as a task if a launcher has started it with several GPUs, each of which gets a worker.
	// Only then does workersOf exceed the number that --workers asks for.
	return launcherJob.Launcher != "" && o.Out != "" && o.NATS == "" && o.workersOf(launcherJob) > max(1, o.Workers)
}

// startOfJob reports whether the launcher has restarted this job, has started it for the first time, or does not say.
func startOfJob() job.Start {
	switch restarted, known := rendezvous.Restarted(os.Getenv); {
	case restarted:
		return job.Restart
	case known:
		return job.First
	}
	return job.FirstOrRestart
}

// takeShare limits the workers to this task's part of its node's GPUs and cores.
func (o *trainOptions) takeShare(launcherJob rendezvous.Job, aside *printer) {
	// The runner (InJob) and the request (InCluster) both need to know whether a launcher or scheduler has started this process.
	o.InJob = launcherJob.InCluster()
	o.InCluster = o.InJob
	o.share = launcherJob
	if launcherJob.GPUs == 0 { // A task with GPUs of its own cannot take the node's other GPUs.
		o.NodeGPUs = launcherJob.NodeGPUs
	}
	// Beside is set if --tasks has made this task leave its launcher's job. It then trains a run of its own, but still shares the node.
	o.Separate = launcherJob.Beside != ""
	o.Planned.TaskCores = launcherJob.CPUs
	o.takeGPUs(max(1, o.Workers))
	o.Cores = launcherJob.Cores(processors.Cores())
	// Confined means that mpirun leaves the task at most half of its share of the cores. Only a node's first task says so.
	if launcherJob.Confined() && launcherJob.LocalRank == 0 {
		aside.Send(event.Advice(fmt.Sprintf("mpirun has bound this task to %d core(s), so much of the node is idle; start it with --bind-to none.", o.Cores)))
	}
}

// takeGPUs chooses the GPUs of a task that has the given number of workers. It needs o.InJob and o.share, from takeShare.
func (o *trainOptions) takeGPUs(workers int) {
	if !o.InJob || o.dryRun {
		return
	}
	visible := devices.Visible()
	o.GPUsPerWorker = o.devices.GPUs()
	// Keeping widens the share of a task that trains a run of its own, if the visible GPUs may all be its own.
	share := o.share.Keeping(os.Getenv, visible, workers*o.GPUsPerWorker)
	o.GPUs = share.Found(visible)                                              // the GPUs that this task adds to the job's count
	o.FirstGPUs = share.FirstGPUs(visible, max(1, o.Workers), o.GPUsPerWorker) // the first GPU of each worker
}

// continueRequeued gives a Slurm job without --out the folder that it had before it was requeued.
func (o *trainOptions) continueRequeued() error {
	// The note is a file below runs/ in which the Slurm job records its output folder. Keep writes it, and Folder reads it. It is nil
	// outside Slurm.
	note := rendezvous.NoteOf(os.Getenv, "runs", os.Args[1:])
	if note == nil {
		return nil
	}
	o.Named = note.Keep // Named is called when the run has taken a new folder.
	folder := note.Folder()
	if folder == "" || !rundir.Holds(folder) { // Holds reports whether a run was begun there.
		return nil
	}
	o.Out = folder
	return note.Keep(folder)
}

// printers returns the printer of the run (view), and one for this task's own advice (aside). The advice goes to standard error. But if
// view redraws a line of progress on a terminal (its console), the advice goes through view, so that the line stays intact.
func (o *trainOptions) printers(cmd *cobra.Command) (view, aside *printer) {
	view = newPrinter(cmd, o.json) // With --json, view writes to standard error.
	view.tagged = o.inPod          // Lines then end with the codes of their events, which metrix job reads in the pod's log.
	// A terminal gets a summary, unless one of these flags asks for all details.
	view.fitToScreen(o.verbose || o.Explain || o.inPod || o.dryRun && o.json)
	view.notes = new(rundir.Notes) // The notes keep the events of both printers for the run's report.
	if view.console != nil {
		return view, view
	}
	aside = logPrinter(cmd.ErrOrStderr())
	aside.tagged = view.tagged
	aside.notes = view.notes
	return view, aside
}

// detectJob returns the job of which this process is a task. In a pod, it also sets the flags that the command line lacks from
// variables such as METRIX_OUT.
func (o *trainOptions) detectJob(cmd *cobra.Command) (rendezvous.Job, error) {
	if o.inPod {
		return rendezvous.InPod(), cli.FromEnvironment(cmd)
	}
	launcherJob, err := rendezvous.Detect(os.Getenv, o.tasks)
	// Task 0 of srun --pty trains alone if it has no folder in which to meet others, or if it was typed into that shell.
	if launcherJob.Terminal && o.tasks == 0 && (o.Out == "" || rendezvous.InShell()) {
		return launcherJob.Alone(), nil
	}
	return launcherJob, err
}

// trainAsTask runs this process as one task of a job. The tasks meet in the output folder, and their leader runs train.
// mustBeNew comes from decideResume.
func (o *trainOptions) trainAsTask(cmd *cobra.Command, launcherJob rendezvous.Job, mustBeNew bool, view, aside *printer) error {
	switch {
	case o.Out == "" || bucket.Is(o.Out):
		return cli.Usage(fmt.Errorf("the %d tasks of this job find each other in their output folder: give --out a folder on a file system that they share, or train alone with --tasks 1", launcherJob.Size))
	case o.NATS != "":
		return cli.Usage(errors.New("the tasks of a job start their own NATS server: leave out --nats, or use metrix worker with yours"))
	}
	task := &launch.Task{Settings: o.Settings, Job: launcherJob, Out: o.Out, Address: o.address, Workers: o.workersOf(launcherJob), Note: aside.Send}
	// Flexible says that neither the user nor the launcher has chosen the number of this task's GPUs.
	task.Flexible = !o.statesGPUs() && launcherJob.GPUs == 0
	// With --resume=false, a pod that comes late would refuse the run that has begun. So the job waits for pending pods until --timeout.
	task.AwaitsPods = mustBeNew && cmd.Flags().Changed("timeout")
	o.Workers = 0 // --workers counts a task's workers, so it must not override the recipe's.
	// isJobsRun says that a run in the output folder, if there is one, belongs to this job. A new leader continues such a run even with
	// --resume=false. The job's run begins only after all tasks have arrived, so a run that is there already is taken for an earlier job's.
	var isJobsRun atomic.Bool
	isJobsRun.Store(!rundir.Holds(o.Out))
	// Lead runs in the task that is the leader at the time. Another task takes over if that one is lost.
	task.Lead = func(ctx context.Context, stop <-chan struct{}, c *launch.Cluster) error {
		// Each call works on a copy of the options, which trains on the servers c that the task has started.
		leader := *o
		leader.Cluster = c
		// A run in the folder may come from an earlier leader of this job, so this start counts as a restart.
		if isJobsRun.Load() {
			leader.Start = job.Restart
		}
		// Repeated resumes by itself. Resume needs a run to continue, and the earlier leader may not have begun one.
		if !o.Repeated && isJobsRun.Load() {
			leader.Resume = rundir.Holds(o.Out)
		}
		return leader.train(ctx, stop, cmd.OutOrStdout(), view)
	}
	// Prepare checks that this task's command gives the leader's recipe r, and returns the location of the task's images.
	task.Prepare = func(ctx context.Context, r *recipe.Recipe) (string, error) {
		isJobsRun.Store(true) // A task that joins later has found the job's run in the folder.
		return job.Agree(ctx, o.Request, r)
	}
	// The first signal closes stop, and one that insists cancels ctx.
	ctx, stop, release := cli.Interrupts(cmd.Context())
	defer release()
	return task.Do(ctx, stop)
}

// workersOf is the number of workers of a task: one for each of its GPUs, unless flags or joinGPUs say otherwise.
func (o *trainOptions) workersOf(launcherJob rendezvous.Job) int {
	if o.Workers > 0 || o.devices != 0 {
		return max(1, o.Workers)
	}
	return launcherJob.Devices(devices.Visible())
}
