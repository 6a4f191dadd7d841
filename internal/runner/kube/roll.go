package kube

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/message/event"
)

// A pod of a self-contained Job can run without having joined the leader, and its log says nothing of that for ten minutes. So the
// Follower makes roll calls: it runs metrix status in one pod, which either lists who has joined or says that it cannot reach the leader.
// A Job is self-contained if its pods run metrix train, and elect the leader among themselves.
//
// A pod is missing while no roll call has shown it in contact with the leader, and overdue once that has lasted for some time. A probe
// is a roll call in an overdue pod. A pod whose probes fail is cut off, and the user is told.

// These constants time the roll calls. A look is one of the Follower's polls of the cluster, and f.Every is the time between two looks.
const (
	looksPerCall     = 1 // looks between two roll calls while a pod is missing
	looksPerFullCall = 5 // looks between two roll calls while no pod is missing
	looksOfGrace     = 5 // looks for which a pod may be missing before it is overdue, and is probed directly
	probesToReport   = 2 // failed probes before a pod is reported; one failure may be due to a change of the leader
)

// roll has the results of the roll calls among the pods of a self-contained Job.
type roll struct {
	joinedWorkers int                    // number of workers in the last answer; 0 before the first
	lastCall      time.Time              // when the last roll call ended
	pods          map[string]*attendance // state of each pod, by its name
	lastWasProbe  bool                   // the last call went to a pod that is overdue
	cutOffPod     string                 // name of the pod that is reported as cut off; "" if there is none
}

// attendance is the state of one pod's contact with the leader.
type attendance struct {
	missingSince time.Time // since when the pod is not known to be in contact; zero if it is in contact
	failedProbes int       // failed probes since the pod became overdue
	failedCalls  int       // failed calls of any kind since the pod's last answer
}

// markMissing marks the pod as missing from now on, unless it is missing already.
func (a *attendance) markMissing() { a.missingSince = cmp.Or(a.missingSince, time.Now()) }

// noteFailedCall notes that the pod of the last roll call could not reach the leader.
func (r *roll) noteFailedCall(name string) {
	contact := r.pods[name]
	contact.markMissing()
	contact.failedCalls++
	if r.lastWasProbe {
		contact.failedProbes++
	}
	if contact.failedProbes >= probesToReport {
		r.cutOffPod = name
	}
}

// countJoined returns how many workers take part in the run of a Job, or 0 if that is not known. pods has the Job's running pods, and
// must not be empty. countJoined makes a roll call if one is due, and tells the user once of a pod that is cut off.
func (f *Follower) countJoined(ctx context.Context, job *Job, pods []object) int {
	if len(pods) == 1 && job.More == "" { // A single pod is the leader, unless its Job only adds workers to a run (--more).
		return 1
	}
	r := cmp.Or(f.rolls[job], &roll{pods: map[string]*attendance{}})
	f.rolls[job] = r
	interval := looksPerFullCall * f.Every
	for _, pod := range pods {
		contact := cmp.Or(r.pods[pod.Metadata.Name], &attendance{missingSince: time.Now()})
		r.pods[pod.Metadata.Name] = contact
		if !contact.missingSince.IsZero() || r.joinedWorkers != len(pods) {
			interval = looksPerCall * f.Every
		}
	}
	if time.Since(r.lastCall) >= interval {
		f.callRoll(ctx, job, r, pods)
		r.lastCall = time.Now()
	}
	if r.cutOffPod != "" {
		f.writeOnce(job.Name+": ", fmt.Sprintf("the pod %s cannot reach the leader, so it does not train. Network policies must allow TCP between "+
			"the Job's pods on the ports 32768 to 60999. Or repeat the command with --workers 1.", r.cutOffPod))
	}
	return r.joinedWorkers
}

// choosePod returns the name of the pod to ask, and sets lastWasProbe. It alternates between the pod that is most likely to answer, and
// one that has been missing for longer than grace. The reason is that a probe can fail in a pod that does train, over an old connection.
// The other pod's answer then lists that worker, which resets its failed probes.
func (r *roll) choosePod(pods []object, grace time.Duration) string {
	overdue := slices.IndexFunc(pods, func(pod object) bool {
		since := r.pods[pod.Metadata.Name].missingSince
		return !since.IsZero() && time.Since(since) >= grace
	})
	// Probes end once a pod has been reported as cut off.
	isProbe := overdue >= 0 && !r.lastWasProbe && r.cutOffPod == ""
	r.lastWasProbe = isProbe
	if isProbe {
		return pods[overdue].Metadata.Name
	}
	fewerFailures := func(a, b object) int {
		return r.pods[a.Metadata.Name].failedCalls - r.pods[b.Metadata.Name].failedCalls
	}
	return slices.MinFunc(pods, fewerFailures).Metadata.Name
}

// callRoll asks one pod who has joined, and updates r. A failure other than an unreachable leader says nothing about the pod, and is
// ignored.
func (f *Follower) callRoll(ctx context.Context, job *Job, r *roll, pods []object) {
	name := r.choosePod(pods, looksOfGrace*f.Every)
	// query runs kubectl. "worker" is the name of the container, and job.Out is the run's output folder.
	text, err := query(ctx, f.Namespace, "exec", name, "-c", "worker", "--", "metrix", "status", job.Out, "--json")
	if err != nil && slices.ContainsFunc(strings.Split(err.Error(), "\n"), cannotReachLeader) {
		r.noteFailedCall(name)
	}
	var status api.Status
	if err != nil || json.Unmarshal([]byte(text), &status) != nil {
		return
	}
	members := runningMembers(status)
	r.joinedWorkers = cmp.Or(len(members), r.joinedWorkers) // Between two stages, such as a run and its refit, there are no members.
	for _, pod := range pods {
		// A worker's name begins with the host name of its pod.
		isOfPod := func(m api.MemberStatus) bool { return strings.HasPrefix(m.Worker, pod.Spec.Hostname+"-") }
		contact := r.pods[pod.Metadata.Name]
		// The pod that has answered is in contact, and so is each pod whose worker is a member. The latter keeps its failedCalls, so
		// that choosePod still prefers other pods.
		switch {
		case pod.Metadata.Name == name:
			*contact = attendance{}
		case slices.ContainsFunc(members, isOfPod):
			*contact = attendance{failedCalls: contact.failedCalls}
		default:
			contact.markMissing()
		}
	}
}

// cannotReachLeader reports whether a line of the output of metrix status says that the leader is unreachable.
func cannotReachLeader(line string) bool { return event.Parse(line).Code == event.LeaderUnreachable }

// runningMembers returns the members of the run that is training now: the twin without mixup, the run itself, or its refit.
func runningMembers(s api.Status) []api.MemberStatus {
	for _, r := range s.Runs {
		if r.Phase == api.Running {
			return r.Members
		}
	}
	return nil
}
