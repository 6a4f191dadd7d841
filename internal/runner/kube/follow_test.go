package kube

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/message/event"
)

// fakeCluster puts a kubectl on the path that answers each look at Jobs and pods with the next of some lists, and everything else
// with a file of that name.
func fakeCluster(t *testing.T, looks []string, others map[string]string) {
	t.Helper()
	dir := t.TempDir()
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	for i, items := range looks {
		require.NoError(t, os.WriteFile(filepath.Join(dir, fmt.Sprintf("look%d", i)), []byte(`{"kind": "List", "items": [`+items+`]}`), 0o644))
	}
	for name, text := range others {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
	}
	script := `#!/bin/sh
cd ` + dir + `
shift 2
case "$1 $2" in
"apply -f") cat >applied; echo job.batch/demo created ;;
"get jobs,pods") n=$(cat next 2>/dev/null || echo 0); cat "look$n"; echo $((n + 1)) >next ;;
"get events") case "$*" in *Warning*) cat warnings ;; *) cat events ;; esac ;;
"exec "*) mv exec asked && cat asked ;; # answers once
*) cat "$1" ;;
esac
`
	require.NoError(t, os.WriteFile(filepath.Join(dir, "kubectl"), []byte(script), 0o755))
}

// pod is one of a Job that is not over.
func pod(status string) string {
	return jobThat("") + `,{"kind": "Pod", "metadata": {"name": "demo-0-x", "labels": {"batch.kubernetes.io/job-name": "demo"}}, "status": ` + status + `}`
}

func jobThat(condition string) string {
	return `{"kind": "Job", "metadata": {"name": "demo"}, "status": {"conditions": [{"type": "` + condition + `", "status": "True", "message": "backoff"}]}}`
}

// A terminal keeps only the lines that need attention.
func TestRoutineStatesAreLive(t *testing.T) {
	fakeCluster(t, []string{
		pod(`{"phase": "Pending"}`), pod(`{"phase": "Failed"}`), pod(`{"phase": "Running", "startTime": "2026-01-02T03:04:05Z"}`), jobThat("Complete"),
	}, map[string]string{
		"logs": "worker: out of memory\n",
		"exec": `{"runs": [{"run": "demo", "phase": "running", "step": 12, "loss": 0.5, "images_per_second": 100, "members": [{}]}]}`,
	})
	var out strings.Builder
	var live []string
	f := Follower{Namespace: "team", Every: time.Millisecond, Out: &out, Live: func(text string) { live = append(live, text) }}
	require.NoError(t, f.Follow(t.Context(), []*Job{{Pods: &Pods{}, Name: "demo", Run: "demo"}}))
	require.Equal(t, "demo: a worker has failed: worker: out of memory\n", out.String())
	require.Equal(t, "demo: workers are being started", live[0])
	require.Equal(t, "demo: training on 1 worker(s), step 12, loss 0.5000, 100 images/s", live[2])
	require.Empty(t, live[len(live)-1])
}

// A Job is followed from what keeps it from starting to its end.
func TestJobsAreFollowed(t *testing.T) {
	roomless := pod(`{"phase": "Pending", "conditions": [{"type": "PodScheduled", "status": "False", "message": "Insufficient cpu"}]}`)
	for end, want := range map[string]string{"Complete": "demo: complete", "Failed": "demo: failed: worker: the bucket does not exist", "": "demo: the Job was deleted"} {
		last := jobThat(end) + "," + pod(`{"phase": "Failed"}`)
		if end == "" {
			last = ""
		}
		fakeCluster(t, []string{
			jobThat("Suspended"), jobThat(""),
			roomless,
			pod(`{"phase": "Pending", "containerStatuses": [{"state": {"waiting": {"reason": "ErrImagePull", "message": "no such image"}}}]}`) + "," + roomless,
			pod(`{"phase": "Failed"}`),
			pod(`{"phase": "Running", "startTime": "2026-01-02T03:04:05Z"}`),
			pod(`{"phase": "Succeeded"}`),
			last,
		}, map[string]string{
			"get":    `{"items": [{"status": {"conditions": [{"type": "QuotaReserved", "status": "False", "message": "insufficient quota"}]}}]}`,
			"events": `Error creating: pods "demo-1-x" is forbidden: exceeded quota`, "logs": "worker: the bucket does not exist\n",
			"exec": `{"runs": [{"run": "demo", "phase": "running", "step": 12, "loss": 0.5, "images_per_second": 100, "members": [{}]}]}`,
		})
		var out strings.Builder
		f := Follower{Namespace: "team", Every: time.Millisecond, Out: &out}
		jobs := []*Job{{Pods: &Pods{}, Name: "demo", Run: "demo"}}
		require.NoError(t, f.apply(t.Context(), "manifest", jobs))
		require.NoError(t, f.Follow(t.Context(), jobs))
		require.Equal(t, []string{
			"job.batch/demo created", "demo: waits in its queue: insufficient quota", "demo: exceeded quota", "demo: no node has room: Insufficient cpu",
			"demo: ErrImagePull: no such image",
			"demo: a worker has failed: worker: the bucket does not exist", "demo: training on 1 worker(s), step 12, loss 0.5000, 100 images/s",
			"demo: training is over", want, "",
		}, strings.Split(out.String(), "\n"))
		require.Equal(t, end != "Complete", jobs[0].Failure != "")
	}
	started := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	for run, want := range map[string]string{
		`"phase": "finished", "since": "2026-01-02T03:09:00Z"}, {"run": "demo-refit-0123abcd", "phase": "waiting"`: "workers are getting ready",
		`"phase": "running", "step": 0`:                        "workers are getting ready",
		`"phase": "finished", "since": "2026-01-02T03:00:00Z"`: "workers are getting ready", // others have finished it
		`"phase": "finished", "since": "2026-01-02T03:09:00Z"`: "training is over",
		`"phase": "finished"}, {"run": "demo-refit-0123abcd", "members": [{"worker": "demo-0-1-99", "progress": {"fault": "full"}}]`: "FAULT: demo-0-1-99: full",
		`"phase": "finished"}, {"run": "demo-2", "phase": "running", "step": 3, "members": [{"worker": "demo-2-0-1-99"}]`:            "workers are getting ready",
	} {
		fakeCluster(t, nil, map[string]string{"exec": `{"runs": [{"run": "demo", ` + run + `}]}`})
		var f Follower
		f.runs = func() ([]api.RunStatus, error) { return f.ask(t.Context()) }
		state := jobState{text: want, running: true, faulty: strings.HasPrefix(want, "FAULT")}
		require.Equal(t, state, f.progress(t.Context(), &Job{Name: "demo", Run: "demo"}, started))
	}
	dir := t.TempDir()
	script := "#!/bin/sh\necho 'The Job \"demo\" is invalid: spec.template: Invalid value: {}: field is immutable' >&2\nexit 1\n"
	require.NoError(t, os.WriteFile(filepath.Join(dir, "kubectl"), []byte(script), 0o755))
	t.Setenv("PATH", dir)
	require.ErrorContains(t, (&Follower{Namespace: "team", Out: io.Discard}).apply(t.Context(), "", []*Job{{Pods: &Pods{}, Name: "demo", Run: "demo"}}), "'kubectl -n team delete job demo'")
}

// However many Jobs train, a look asks the coordinators once. A Job with more workers tells of the run that they join.
func TestOneQuestionServesAllJobs(t *testing.T) {
	both := func(items string) string { return items + "," + strings.ReplaceAll(items, "demo", "demo-night") }
	fakeCluster(t, []string{both(pod(`{"phase": "Running", "startTime": "2026-01-02T03:04:05Z"}`)), both(jobThat("Complete"))},
		map[string]string{"exec": `{"runs": [{"run": "demo", "phase": "running", "step": 12, "members": [{}, {}]}]}`})
	var out strings.Builder
	f := Follower{Every: time.Millisecond, Out: &out}
	require.NoError(t, f.Follow(t.Context(), []*Job{{Pods: &Pods{}, Name: "demo", Run: "demo"}, {Pods: &Pods{}, Name: "demo-night", Run: "demo"}}))
	require.Equal(t, 2, strings.Count(out.String(), "training on 2 worker(s), step 12"), out.String())
}

// What the line of a Job that trains would hide is said once.
func TestDeadWorkersAndUnreadyServersAreNamed(t *testing.T) {
	look := strings.Join([]string{
		pod(`{"phase": "Running", "startTime": "2026-01-02T03:04:05Z"}`),
		pod(`{"phase": "Failed", "containerStatuses": [{"state": {"terminated": {"reason": "OOMKilled", "exitCode": 137, "message": "first\nlast\n"}}}]}`),
		pod(`{"phase": "Pending", "conditions": [{"type": "PodScheduled", "status": "False"}]}`),
	}, ",")
	fakeCluster(t, []string{look, look, jobThat("Complete")}, map[string]string{"get": `{"items": [{"metadata": {"name": "nats-0"}}]}`})
	var out strings.Builder
	f := Follower{Namespace: "team", Every: time.Millisecond, Out: &out}
	require.NoError(t, f.Follow(t.Context(), []*Job{{Pods: &Pods{Queue: "q"}, Name: "demo", Run: "demo"}}))
	for _, want := range []string{"demo-0-x has ended with exit code 137 (OOMKilled): last\n", "waitForPodsReady", "no coordinator answers: nats-0 is not ready"} {
		require.Equal(t, 1, strings.Count(out.String(), want), out.String())
	}
}

// A pod that has saved its checkpoint on a signal has the phase Failed too.
func TestAPreemptedWorkerHasNotFailed(t *testing.T) {
	const stopped = `"phase": "Failed", "containerStatuses": [{"state": {"terminated": {"reason": "Error", "exitCode": 130, "message": "report.html"}}}]`
	for status, want := range map[string]string{
		stopped:                           "demo: the worker demo-0-x was stopped\ndemo: workers are being started\n",
		stopped + `, "reason": "Evicted"`: "demo: the worker demo-0-x has ended with exit code 130 (Evicted): report.html\ndemo: a worker has failed: report.html\n",
	} {
		fakeCluster(t, []string{pod("{" + status + "}"), jobThat("Complete")}, map[string]string{"logs": "report.html\n"})
		var out strings.Builder
		f := Follower{Every: time.Millisecond, Out: &out}
		require.NoError(t, f.Follow(t.Context(), []*Job{{Pods: &Pods{}, Name: "demo", Run: "demo"}}))
		require.Equal(t, want+"demo: complete\n", out.String())
	}
}

// Kubernetes says only in events why a volume is not mounted. The wait for such a pod ends, unless another one trains.
func TestPendingPodsAreExplainedAndNotAwaitedForEver(t *testing.T) {
	pending := pod(`{"phase": "Pending", "conditions": [{"type": "PodScheduled", "status": "True"}]}`)
	running := pod(`{"phase": "Running", "startTime": "2026-01-02T03:04:05Z"}`)
	fakeCluster(t, []string{pending + "," + running, pending}, map[string]string{
		"exec": `{"runs": []}`,
		"warnings": `{"items": [{"reason": "FailedMount", "message": "no such Secret", "involvedObject": {"kind": "Pod", "name": "demo-0-x"}},
			{"reason": "FailedMount", "message": "of another pod", "involvedObject": {"kind": "Pod", "name": "other"}}]}`,
	})
	var out strings.Builder
	f := Follower{Every: time.Millisecond, Timeout: time.Hour, Out: &out}
	jobs := []*Job{{Pods: &Pods{}, Name: "demo", Run: "demo"}}
	f.reset()
	_, trains := f.look(t.Context(), jobs)
	require.True(t, trains)
	require.Contains(t, out.String(), "demo: a worker is pending: FailedMount: no such Secret\n")

	f.Timeout = time.Nanosecond
	require.ErrorContains(t, f.Follow(t.Context(), jobs), "(--timeout); demo: FailedMount: no such Secret")
}

func TestExpiredCredentialsDoNotPassForAJobThatNeverTrained(t *testing.T) {
	scripted(t, `echo 'error: You must be logged in to the server (Unauthorized)' >&2; exit 1`)
	f := Follower{Every: time.Millisecond, Timeout: time.Nanosecond, Out: io.Discard}
	err := f.Follow(t.Context(), []*Job{{Pods: &Pods{}, Name: "demo"}})
	require.ErrorContains(t, err, "(Unauthorized)")
	require.ErrorContains(t, err, "The Jobs may still train; sign in again")
}

func someLog() string {
	line := func(second int, code event.Code, text string) string {
		return fmt.Sprintf("2026-01-02T03:04:0%dZ %s\n", second, event.Event{Code: code, Text: text}.Tagged())
	}
	return line(9, event.Progress, "  step 7 of 90  loss 1.5000  80 images/s  5s left") +
		line(1, event.TwinBegins, "demo-plain: without mixing") +
		line(2, event.Progress, "  step 80 of 90  loss 1.0000") +
		line(3, event.Incident, "the leader is gone; the task on demo-1 takes over") +
		line(4, event.RefitBegins, "demo-refit-0123abcd: refit on all 100 images")
}

// The lines of all pods count in the order of their times.
func TestLogsTellHowASelfContainedJobStands(t *testing.T) {
	var s logState
	s.read(someLog())
	require.Equal(t, logState{"refitting", ", step 7 of 90, loss 1.5000, 80 images/s, 5s left", []event.Event{{Code: event.Incident, Text: "the leader is gone; the task on demo-1 takes over"}}}, s)

	var tagged strings.Builder
	for i, code := range []event.Code{event.TwinBegins, event.SetupNote, event.Progress} {
		fmt.Fprintln(&tagged, i, event.Event{Code: code, Text: "any words"}.Tagged())
	}
	s.read(tagged.String())
	require.Equal(t, logState{"training without mixup", ", any words", []event.Event{{Code: event.SetupNote, Text: "any words"}}}, s)
	require.Empty(t, errorLine(tagged.String()))
}

func FuzzLogs(f *testing.F) {
	f.Add(someLog())
	f.Fuzz(func(t *testing.T, log string) {
		var s logState
		s.read(log)
		require.NotContains(t, s.figures, "\n")
	})
}
