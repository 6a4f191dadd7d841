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
// A Job is self-contained if its pods run metrix train, and elect the leader among themselves. f.Every is the time between two looks.
// A probe is a roll call in a pod that has been missing for long. A look is one of the Follower's polls of the cluster.
const (
	looksPerCall     = 1 // looks between two roll calls while a pod is missing
	looksPerFullCall = 5 // looks between two roll calls while no pod is missing
	looksOfGrace     = 5 // looks for which a pod may be missing before it is overdue, and is probed directly
	probesToReport   = 2 // failed probes before a pod is reported; one failure may be due to a change of the leader
)

// roll has the results of the roll calls among the pods of a self-contained Job.
type roll struct {
	joinedWorkers int // number of workers in the last answer; 0 before the first
	lastCall      time.Time
	pods          map[string]*attendance // state of each pod, by its name
	lastWasProbe  bool                   // the last call went to a pod that is overdue
	cutOffPod     string                 // the first pod that cannot reach the leader
}

// attendance is the state of one pod's contact with the leader.
type attendance struct {
	missingSince time.Time // since when the pod is not known to be in contact; zero if it is in contact
	failedProbes int       // failed probes since the pod became overdue
	failures     int       // failed calls of any kind since the pod's last answer
}

// miss marks the pod as missing from now on, unless it is missing already.
func (a *attendance) miss() { a.missingSince = cmp.Or(a.missingSince, time.Now()) }

// fail notes that a pod could not reach the leader.
func (r *roll) fail(name string) {
	a := r.pods[name]
	a.miss()
	a.failures++
	if r.lastWasProbe {
		a.failedProbes++
	}
	if a.failedProbes >= probesToReport {
		r.cutOffPod = name
	}
}

// countJoined returns how many workers take part in the run of a Job with some running pods, or 0 if that is not known. It
// makes a roll call if one is due, and tells the user of a pod that is cut off.
func (f *Follower) countJoined(ctx context.Context, job *Job, pods []object) int {
	if len(pods) == 1 && job.More == "" { // a single pod is the leader
		return 1
	}
	r := cmp.Or(f.rolls[job], &roll{pods: map[string]*attendance{}})
	f.rolls[job] = r
	interval := looksPerFullCall * f.Every
	for _, o := range pods {
		a := cmp.Or(r.pods[o.Metadata.Name], &attendance{missingSince: time.Now()})
		r.pods[o.Metadata.Name] = a
		if !a.missingSince.IsZero() || r.joinedWorkers != len(pods) {
			interval = looksPerCall * f.Every
		}
	}
	if time.Since(r.lastCall) >= interval {
		f.callRoll(ctx, job, r, pods)
		r.lastCall = time.Now()
	}
	if r.cutOffPod != "" {
		f.once(job.Name+": ", fmt.Sprintf("the pod %s cannot reach the leader, so it does not train. Network policies must allow TCP between "+
			"the Job's pods on the ports 32768 to 60999. Or repeat the command with --workers 1.", r.cutOffPod))
	}
	return r.joinedWorkers
}

// choose returns the pod to ask. It alternates between the pod that is most likely to answer, and one that has been missing for longer
// than grace. A worker that trains over an old connection may be unable to open a new one; the answer in between then clears that pod.
func (r *roll) choose(pods []object, grace time.Duration) string {
	overdue := slices.IndexFunc(pods, func(o object) bool {
		since := r.pods[o.Metadata.Name].missingSince
		return !since.IsZero() && time.Since(since) >= grace
	})
	// Probes end once a pod has been reported as cut off.
	probes := overdue >= 0 && !r.lastWasProbe && r.cutOffPod == ""
	r.lastWasProbe = probes
	if probes {
		return pods[overdue].Metadata.Name
	}
	fewerFailures := func(a, b object) int { return r.pods[a.Metadata.Name].failures - r.pods[b.Metadata.Name].failures }
	return slices.MinFunc(pods, fewerFailures).Metadata.Name
}

// callRoll asks one pod who has joined.
func (f *Follower) callRoll(ctx context.Context, job *Job, r *roll, pods []object) {
	name := r.choose(pods, looksOfGrace*f.Every)
	text, err := query(ctx, f.Namespace, "exec", name, "-c", "worker", "--", "metrix", "status", job.Out, "--json")
	if err != nil && slices.ContainsFunc(strings.Split(err.Error(), "\n"), cannotReachLeader) {
		r.fail(name)
	}
	var status api.Status
	if err != nil || json.Unmarshal([]byte(text), &status) != nil {
		return
	}
	members := trainers(status)
	r.joinedWorkers = cmp.Or(len(members), r.joinedWorkers) // between two stages there are no members
	for _, o := range pods {
		isOfPod := func(m api.MemberStatus) bool { return strings.HasPrefix(m.Worker, o.Spec.Hostname+"-") }
		a := r.pods[o.Metadata.Name]
		// The pod that has answered is in contact, and so is each pod whose worker is a member. The latter keeps its failures, so that
		// choose still prefers other pods.
		switch {
		case o.Metadata.Name == name:
			*a = attendance{}
		case slices.ContainsFunc(members, isOfPod):
			*a = attendance{failures: a.failures}
		default:
			a.miss()
		}
	}
}

func cannotReachLeader(line string) bool { return event.Parse(line).Code == event.LeaderUnreachable }

// trainers returns the members of the run that trains: the twin, the run itself or its refit.
func trainers(s api.Status) []api.MemberStatus {
	for _, r := range s.Runs {
		if r.Phase == api.Running {
			return r.Members
		}
	}
	return nil
}
