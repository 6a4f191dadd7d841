package launch

import (
	"cmp"
	"context"
	"os"
	"slices"
	"strconv"

	"github.com/metrixml/metrix/internal/cluster/gpushare"
	"github.com/metrixml/metrix/internal/cluster/rendezvous"
	"github.com/metrixml/metrix/internal/devices"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/results/claim"
	"github.com/metrixml/metrix/recipe"
)

// A task first plans its GPUs as if it were alone, and writes them into its claim. When the tasks have arrived, the leader divides the
// GPUs that several of them see, and publishes the division with the assignment. A later task takes the GPUs that the others left.

// placement is the GPUs of the workers of one process, and is embedded in Settings. A card is a GPU, and a share is the workers that
// one process supervises. A plan is here a task's choice of GPUs. It is settled once the division can no longer change it. Joined
// GPUs all belong to one worker.
//
// Settings.Cards lists the numbers of the GPUs that the caller gives the workers. It is not the plan, which is a claim.Cards. In the plan,
// UUIDs lists the GPUs that the task sees, and Takes has indices into that list, worker by worker.
//
// A share has count workers, whose local ranks begin at first; shared says that other processes have workers on this machine. The
// variable envDevice (METRIX_DEVICE) gives a worker the number of its first GPU, and envDevices (METRIX_DEVICES) how many it takes.
// A MIG instance is a partition of an NVIDIA GPU that counts as a GPU of its own.
type placement struct {
	gpus        []devices.GPU // the GPUs that the workers can take; nil if their UUIDs are unknown
	gpuPlan     *claim.Cards  // the plan as it appears in the claim; nil if gpus is nil
	assignsGPUs bool          // each worker is told its GPUs, and does not derive them from its local rank

	joined []int // the GPUs of the only worker, if Settings.JoiningGPUs has given them; otherwise nil
}

// JoiningGPUs returns the settings of a run whose only worker computes on all the given GPUs. Their numbers need not be consecutive.
func (s Settings) JoiningGPUs(cards []int) Settings {
	s.Cards = cards
	s.Devices = strconv.Itoa(len(cards))
	s.GPUsPerWorker = len(cards)
	s.joined = cards
	return s
}

// place plans the GPUs for a share of the workers, and stores the plan in s.placement.
func (s *Settings) place(ctx context.Context, own share) {
	// Nothing is planned if the task keeps to its launcher's share (Separate), its GPUs are already given (joined), or it can use none.
	if s.Separate || s.joined != nil || !devices.CanUseGPUs() {
		return
	}
	// s.Devices is the value of --devices, which takes precedence over the environment.
	var count devices.Count
	_ = count.Parse(cmp.Or(s.Devices, os.Getenv(envDevices), "1")) // the workers report an invalid value
	perWorker := count.GPUs()
	userNamedGPU := os.Getenv(envDevice) != ""

	p := placement{}
	// If the process was given several MIG instances, it assigns them to its workers in place of whole GPUs. It does not if other runs
	// share the machine (Beside), or if the workers have a list of GPUs (Cards).
	if perWorker == 1 && !userNamedGPU && !s.Beside && len(s.Cards) <= 1 {
		p.gpus = devices.Instances(ctx) // nil unless there are several
		p.assignsGPUs = p.gpus != nil
	}
	if p.gpus == nil {
		p.gpus = devices.Identify() // the whole GPUs; nil unless the driver has a UUID for each
	}
	if p.gpus == nil {
		return
	}

	// The plan is settled from the start if the user has chosen the GPUs through the environment. NodeGPUs is the number of GPUs
	// that the launcher gives the whole node, and JoinsGPUs says that the task gives all its GPUs to one worker by default.
	countFromEnvironment := s.Devices == "" && perWorker > 1
	p.gpuPlan = &claim.Cards{OnNode: s.NodeGPUs, Joined: s.JoinsGPUs, Settled: userNamedGPU || countFromEnvironment}
	for _, gpu := range p.gpus {
		p.gpuPlan.UUIDs = append(p.gpuPlan.UUIDs, gpu.UUID)
	}
	// Each worker takes consecutive GPUs from its first one, wrapping round if there are too few.
	for worker := range own.count {
		first := own.first + worker
		if !p.assignsGPUs {
			first = s.firstGPU(own, worker, perWorker)
		}
		for offset := range perWorker {
			p.gpuPlan.Takes = append(p.gpuPlan.Takes, (first+offset)%len(p.gpus))
		}
	}

	// The only worker on a machine, if it is told no GPU, takes the first free one.
	isOnlyWorker := own.count == 1 && perWorker == 1 && !own.shared
	isToldGPU := userNamedGPU || p.assignsGPUs || len(s.FirstGPUs) > 0
	if isOnlyWorker && !isToldGPU && len(p.gpus) > 1 {
		p.passOverBusy()
	}
	s.placement = p
}

// firstGPU returns the first GPU of worker i of a share, if each worker takes perWorker GPUs and derives them itself. It mirrors workers.start.
func (s *Settings) firstGPU(own share, i, perWorker int) int {
	userGPU, err := strconv.Atoi(os.Getenv(envDevice))
	userGaveNumber := err == nil
	// The cases are in their order of precedence. A negative number names no GPU, but still turns FirstGPUs off.
	// FirstGPUs lists the first GPU of each worker, if the task has chosen them.
	switch {
	case userGaveNumber && userGPU >= 0:
		return userGPU
	case !userGaveNumber && len(s.FirstGPUs) > 0:
		return s.FirstGPUs[i%len(s.FirstGPUs)]
	case len(s.Cards) > 0: // The worker gets its entry of Cards as its local rank.
		return s.Cards[i%len(s.Cards)] * perWorker
	}
	return (own.first + i) * perWorker
}

// passOverBusy plans for a worker that takes the first free GPU, and lists the busy ones. If all are busy, the plan stays as it is.
// The receiver is a copy, but shares its plan with the caller by pointer.
func (p placement) passOverBusy() {
	var free []int
	for gpu := range p.gpus {
		if devices.Busy(gpu) {
			p.gpuPlan.Busy = append(p.gpuPlan.Busy, gpu)
		} else {
			free = append(free, gpu)
		}
	}
	if len(free) == 0 {
		p.gpuPlan.Busy = nil
		return
	}
	p.gpuPlan.Takes = free[:1]
}

// env returns the variables that give worker i its GPUs; workers is the number of workers. It returns nil if the worker derives them.
func (p placement) env(i, workers int) []string {
	// ListGPUs returns the variable that lists all GPUs of a worker.
	if p.joined != nil {
		return []string{envDevice + "=" + strconv.Itoa(p.joined[0]), devices.ListGPUs(p.joined)}
	}
	if !p.assignsGPUs {
		return nil
	}
	perWorker := len(p.gpuPlan.Takes) / workers
	takes := p.gpuPlan.Takes[i*perWorker : (i+1)*perWorker]
	if instance := p.gpus[takes[0]].Instance; instance != "" {
		// The worker sees only its MIG instance, which is then its device 0.
		return []string{devices.EnvVisible + "=" + instance, envDevice + "=0"}
	}
	return []string{envDevice + "=" + strconv.Itoa(takes[0]), devices.ListGPUs(takes)}
}

// The leader's part: the division of the GPUs.

// divide divides the GPUs among the tasks that have arrived. Other claims may be those of a job that has died.
// It stores the result in l.division, which the leader publishes with its assignment.
func (l *leadership) divide(ctx context.Context, r *recipe.Recipe) {
	l.onCPU = !devices.TakesGPUs(r)
	tasks := l.tasks(ctx, nil) // the claims of this job's tasks; nil says that there is no run yet
	if gpushare.Known(tasks) { // There is no division unless every claim lists its GPUs.
		arrived := l.ofArrived(tasks)
		allArrived := len(arrived) >= l.task.Job.Size // Only then may a task get more GPUs than it has planned.
		l.division = gpushare.Divide(arrived, allArrived)
	}
}

// ofArrived returns the claims of the tasks that have arrived.
func (l *leadership) ofArrived(tasks []claim.Holder) []claim.Holder {
	return slices.DeleteFunc(slices.Clone(tasks), func(task claim.Holder) bool { return !l.arrived[task.Name] })
}

// GPUs returns how many GPUs the workers of a job take. It is only for a job of several tasks, after Assemble has waited for them.
// A task that may still come counts like the leader.
func (c *Cluster) GPUs(ctx context.Context) int {
	l := c.job.(*leadership)
	// own is the leader's claim as it was on arrival. It stands for each missing task, and for a claim without a number of devices.
	tasks, own := l.ofArrived(l.tasks(ctx, nil)), l.task.initialClaim
	missingTasks := max(0, l.task.Job.Size-len(tasks))
	gpus := missingTasks * own.Workers * max(1, own.Devices)
	for _, task := range tasks {
		gpus += task.Workers * cmp.Or(task.Devices, own.Devices, 1)
	}
	return gpus
}

// Each task's part: taking its GPUs from the division.

// settle fixes this task's GPUs at its first assignment. Later assignments use the same GPUs.
func (t *Task) settle(ctx context.Context, a rendezvous.Assignment, r *recipe.Recipe) {
	// A Task embeds Settings, and so has the fields of placement. A claim's Devices is the number of GPUs of each worker.
	if t.gpuPlan == nil || t.gpusSettled || !devices.TakesGPUs(r) {
		return
	}
	t.gpusSettled = true
	me := claim.Holder{Name: t.claim.Name(), Workers: t.Workers, Devices: t.GPUsPerWorker, Cards: t.gpuPlan}
	me.Host, _ = os.Hostname() // the host appears only in messages
	// The assignment lists the tasks that were there at the leader's division. A later task divides for itself, among the present claims.
	takes, isInDivision := a.GPUs[me.Name]
	var others []claim.Holder
	if !isInDivision {
		others = t.otherTasks(ctx)
		takes = gpushare.Divide(append(others, me), false)[me.Name] // false: more tasks may come, so it takes no further GPUs.
	}
	// Settle writes the GPUs into me, and may change its numbers of workers and devices. An empty takes keeps the task's own plan.
	gpushare.Settle(&me, takes)
	// A task that has divided for itself warns if several workers compute on one of its GPUs.
	if warning := gpushare.Shared([]claim.Holder{me}, others...); warning != "" && len(others) > 0 {
		t.Note(event.Event{Kind: event.Warning, Prefix: t.name() + ": Warning: ", Text: warning + "; " + fewerTasks})
	}
	// The task's settings and its claim now follow me.
	if me.Devices != t.GPUsPerWorker {
		t.Devices = strconv.Itoa(me.Devices)
	}
	t.Workers = me.Workers
	t.GPUsPerWorker = me.Devices
	t.gpuPlan = me.Cards
	// If the division has named the GPUs, the workers can no longer derive them from their local ranks.
	t.assignsGPUs = t.assignsGPUs || len(takes) > 0
	t.claim.Update(func(h *claim.Holder) {
		h.Workers = me.Workers
		h.Devices = me.Devices
		h.Cards = me.Cards
	})
}

// ports returns the offset of each worker's HTTP port (share.ports). The tasks of a node plan equally many workers, but the division
// of GPUs may give some tasks more. These extra workers get offsets after all planned workers, in turn by task. If two tasks plan
// one worker each and get two, the first has the offsets 0 and 2, and the second 1 and 3. The result is nil if no GPUs were planned.
func (t *Task) ports() (ports []int) {
	if t.initialClaim.Cards == nil {
		return nil
	}
	plannedWorkers := t.initialClaim.Workers
	if t.initialClaim.Cards.Joined && !t.JoinsGPUs { // splitGPUs has since given each GPU of the only worker a worker of its own.
		plannedWorkers = t.initialClaim.Devices
	}
	for i := range t.Workers {
		if i < plannedWorkers {
			ports = append(ports, t.Job.LocalRank*plannedWorkers+i)
		} else { // LocalSize counts the tasks of this node, and LocalRank is this task's number among them.
			ports = append(ports, i*t.Job.LocalSize+t.Job.LocalRank)
		}
	}
	return ports
}

// otherTasks returns the other tasks of this job that are certainly alive. It returns nil if any claim does not list its GPUs.
func (t *Task) otherTasks(ctx context.Context) (others []claim.Holder) {
	all, _ := t.claimObserver.All(ctx) // without the claims, the task keeps its own plan
	// This drops the claims of other jobs, this task's own, and those whose process is probably dead.
	all = slices.DeleteFunc(all, func(s claim.Seen) bool { return s.Owner != t.Job.ID || s.Name == t.claim.Name() || s.Outdated() })
	for _, s := range all {
		if s.Cards == nil {
			return nil
		}
		if s.Alive {
			others = append(others, s.Holder)
		}
	}
	return others
}
