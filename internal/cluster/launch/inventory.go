package launch

import (
	"fmt"

	"github.com/metrixml/metrix/internal/cluster/gpushare"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/results/claim"
)

// fewerTasks is the remedy if the workers of a job share GPUs.
const fewerTasks = "start fewer tasks, or lower --workers"

// withoutStale drops the claims with GPUs that may be left over from a job that has died. Their GPUs would seem to be shared.
func (c *Cluster) withoutStale(tasks []claim.Holder) []claim.Holder {
	if l, several := c.job.(*leadership); several && gpushare.Known(tasks) {
		return l.ofArrived(tasks)
	}
	return tasks
}

// announce tells the user the tasks, workers and GPUs of a job. Outside a job, it only says which GPUs have several workers.
func (t *Run) announce(tasks []claim.Holder, show Screen) {
	if t.InJob {
		show.Note(inventory(tasks))
	} else if shared := gpushare.Shared(tasks); shared != "" {
		show.Note(event.Advice(shared + "; lower --workers or --devices"))
	}
}

// inventory says how many workers and GPUs a job has, with a warning if they do not match. Without UUIDs, it can only compare counts.
func inventory(tasks []claim.Holder) event.Event {
	workers, gpus, used := workersOf(tasks), 0, 0
	for _, task := range tasks {
		gpus += task.GPUs
		used += task.Workers * max(task.Devices, 1)
	}
	shared := ""
	if gpushare.Known(tasks) {
		gpus, used = gpushare.Count(tasks)
		shared = gpushare.Shared(tasks)
	} else if gpus > 0 && used > gpus {
		shared = "workers share GPUs and may run out of memory"
	}
	text := fmt.Sprintf("the job has %d task(s) on %s, with %d worker(s) and %d GPU(s)", len(tasks), hosts(tasks), workers, gpus)
	switch {
	case shared != "":
		text += ". Warning: " + shared + "; " + fewerTasks
	case used < gpus:
		text += fmt.Sprintf(". Warning: %d GPU(s) stay idle; --workers sets the number of workers of each task", gpus-used)
	default:
		return event.About("job", text)
	}
	return event.Event{Kind: event.Warning, Text: text}
}
