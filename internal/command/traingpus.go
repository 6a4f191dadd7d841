package command

import (
	"context"
	"os"
	"slices"

	"github.com/metrixml/metrix/internal/cluster/rendezvous"
	"github.com/metrixml/metrix/internal/devices"
	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/results/rundir"
)

// joinGPUs gives all GPUs of a task to one worker, if several tasks train one run with xla. The GPUs then sum their gradients among
// themselves, and only one sum for each task goes through the host. Flags and the workers' environment variables take precedence.
// The leading task undoes this choice if the run would not fit; see job.Job.WorkerPerGPU.
func (o *trainOptions) joinGPUs(ctx context.Context, tasks rendezvous.Job) {
	isOnlyTask := tasks.Size < 2 && !tasks.Elastic
	if o.statesGPUs() || isOnlyTask {
		return
	}
	gpus := tasks.Devices(devices.Visible())
	if gpus > 1 && devices.SumsAmongGPUs(o.engineOfRun(ctx)) {
		o.devices = devices.Count(gpus)
		o.JoinsGPUs = true
		o.Joining = job.Joining{Tasks: tasks.Size, GPUs: gpus}
		if tasks.Elastic {
			// The number of tasks is unknown, since the pods of an elastic job come and go.
			o.Joining.Tasks = 0
		}
	}
}

// statesGPUs reports whether flags, the workers' variables or the pod of a Kubernetes Job say how many GPUs a worker takes,
// or how many workers there are.
func (o *trainOptions) statesGPUs() bool {
	isSet := func(variable string) bool { return os.Getenv(variable) != "" }
	hasDevicesFlag := o.devices != 0 && !o.JoinsGPUs // With JoinsGPUs, joinGPUs has set o.devices, and not the user.
	flagged := o.Workers > 0 || hasDevicesFlag
	return flagged || o.inPod || slices.ContainsFunc([]string{"METRIX_DEVICE", "METRIX_DEVICES", "METRIX_WEIGHT"}, isSet)
}

// engineOfRun returns engine.name of the run that is resumed, or else of the command's recipe. It returns "" if the recipe can be read
// only once, as from a pipe.
func (o *trainOptions) engineOfRun(ctx context.Context) string {
	if o.Out != "" && rundir.Holds(o.Out) {
		if begun, _ := rundir.FindRecipe(ctx, o.Out); begun != nil { // A folder on a disk gives no error.
			return begun.Engine.Name
		}
	}
	return o.Stated(ctx).Engine
}
