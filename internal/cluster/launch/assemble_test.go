package launch

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/metrixml/metrix/internal/cluster/rendezvous"
)

func TestWhenAJobBeginsWithoutAllItsTasks(t *testing.T) {
	of := func(job rendezvous.Job, timeout time.Duration, awaits bool) *Task {
		return &Task{Job: job, Settings: Settings{Timeout: timeout}, AwaitsPods: awaits}
	}
	first := rendezvous.Job{Size: 3, Queued: true}
	other := rendezvous.Job{Size: 3, Queued: true, Follows: true}
	elastic := rendezvous.Job{Size: 1, Elastic: true, Least: 2}
	for name, c := range map[string]struct {
		task    *Task
		stage   Stage
		arrived int
		waited  time.Duration
		want    assemblyStep
		says    string
	}{
		"a launcher's task waits":     {of(rendezvous.Job{Size: 2}, Timeout, false), New, 1, pendingTimeout, keepWaiting, "--tasks 1"},
		"a launcher's task fails":     {of(rendezvous.Job{Size: 2}, Timeout, false), Begun, 1, Timeout, giveUp, "file system that they share"},
		"the first pod begins alone":  {of(first, Timeout, false), New, 1, pendingTimeout, begin, "without the others"},
		"another waits":               {of(other, Timeout, false), New, 1, pendingTimeout, keepWaiting, "volume that they share"},
		"another waits without limit": {of(other, 0, false), New, 1, time.Hour, keepWaiting, "volume that they share"},
		"another fails":               {of(other, Timeout, false), New, 1, Timeout, giveUp, "volume that they share"},
		"another resumes alone":       {of(other, Timeout, false), Begun, 1, pendingTimeout, begin, "without the others"},
		"another finds the result":    {of(other, Timeout, false), Finished, 1, rendezvous.Precedence, begin, ""},
		"two others begin":            {of(other, Timeout, false), New, 2, pendingTimeout, begin, "without the others"},
		"a stated timeout is awaited": {of(first, time.Hour, true), New, 1, Timeout, keepWaiting, "up to 1h"},
		"a stated timeout ends":       {of(first, time.Hour, true), New, 1, time.Hour, begin, "without the others"},
		"a stated 0 is no limit":      {of(first, 0, true), New, 2, time.Hour, keepWaiting, "waiting for the others"},
		"elastic below its minimum":   {of(elastic, Timeout, false), New, 1, rendezvous.Precedence, begin, "volume that they share"},
		"elastic at its minimum":      {of(elastic, Timeout, false), New, 2, 0, begin, ""},
		"elastic and finished":        {of(elastic, Timeout, false), Finished, 1, 0, begin, ""},
		"a pod of metrix job":         {of(rendezvous.InPod(), Timeout, false), New, 1, 0, begin, ""},
	} {
		step, text := c.task.decideAssembly(c.stage, c.arrived, "host", c.waited)
		assert.Equal(t, c.want, step, name)
		assert.Contains(t, text, c.says, name)
		assert.Equal(t, c.says == "", text == "", name)
	}
}
