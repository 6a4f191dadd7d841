package launch

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/cluster/credentials"
	"github.com/metrixml/metrix/internal/cluster/natsd"
	"github.com/metrixml/metrix/internal/cluster/rendezvous"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/results/claim"
	"github.com/metrixml/metrix/internal/results/rundir"
)

// This file has a Task's part in the election of the job's leader, and the beginning and the end of its leadership. Terms are numbered,
// and each has at most one leader. t.folder is the rendezvous. t.leading is this task's own term, or nil. t.leader is what the leader that
// the task has last reached has published. Task.Lead is the work of the job, which the leader runs on a goroutine.
//
// A job's group is the name by which workers address its coordinator on NATS. It and the certificates stay the same for all terms, so
// that workers can reconnect to a new leader.

// vote gives the election (rendezvous.Voter) an observation, and does what it decides. state is what the rendezvous holds,
// and readErr is the error of reading it.
//
// Once the task has reached a leader, an election is a takeover, whose errors do not end the task. Before that, the winner is the job's
// first leader, and makes its group and certificates.
func (t *Task) vote(ctx context.Context, state rendezvous.State, readErr error) error {
	observation := rendezvous.Observation{At: time.Since(t.startTime), State: state, Unreadable: readErr != nil, Connected: t.connected()}
	if t.leading != nil {
		observation.Leads = t.leading.term
	}
	// A task that cannot reach the leader looks at the leader's claim for signs of life.
	if state.Leader != nil && !observation.Connected {
		leadersClaim, exists := t.claimObserver.One(ctx, state.Leader.Claim)
		observation.Renewed, observation.Gone = leadersClaim.Renewed, !exists
	}
	// NotBefore makes a task wait, so that task 0 can become the first leader. Once there has been a leader, that is over.
	if t.hasReachedLeader {
		t.voter.NotBefore = 0
	}
	var action rendezvous.Action
	t.voter, action = t.voter.Next(observation) // Next changes nothing itself: it returns the voter's new state.
	switch action {
	case rendezvous.Resign: // This task leads, but a later term has begun.
		t.Note(event.Mishap("another task has become the leader"))
		t.resign()
	case rendezvous.Stand: // The job has no leader, or one that shows no sign of life.
		err := t.stand(ctx, state.Term+1)
		if isTakeover := t.hasReachedLeader; !isTakeover {
			return err
		}
		if err != nil {
			t.abandonTakeover(err)
		}
	}
	return nil
}

// abandonTakeover cleans up after a takeover that has failed, for example since the folder is away. There will be another term.
func (t *Task) abandonTakeover(err error) {
	t.connectErr = err    // The task ends with this error if the job stays without a leader.
	if t.leading != nil { // The task had won the term, and has failed to begin it.
		t.Note(event.Mishap(err.Error()))
		t.resign()
	}
}

// stand stands for the next term, and begins to lead if it wins. To lose is no error. If it fails after it has won, t.leading stays set.
func (t *Task) stand(ctx context.Context, term int) (err error) {
	won, err := t.folder.Elect(term) // The first task that asks for a term wins it.
	if !won {
		return err
	}
	// A task that already has workers takes over a job that is training, and so does not wait for the tasks to arrive.
	// assembled says that this wait is over, and arrived has the tasks that need not be awaited, by the names of their claims.
	l := &leadership{
		task: t, term: term, assembled: t.workers != nil, arrived: map[string]bool{t.claim.Name(): true},
		stop: make(chan struct{}), claims: claim.NewObserver(claim.OnDisk(t.Out)),
	}
	l.cluster = &Cluster{job: l}
	t.leading = l
	if t.supervising() { // The task has workers, whose run the new term inherits.
		l.inheritedRun = t.workers.run.ID
	}
	// The record is what serve publishes to the other tasks.
	l.record = rendezvous.Leader{Claim: t.claim.Name(), Group: t.leader.Group, Certificates: t.leader.Certificates, Training: l.assembled}
	if t.hasReachedLeader { // the workers keep their group and certificates
		l.arrived[t.leader.Claim] = true // Nobody is to wait for the lost leader.
		t.Note(event.Mishap("the leader is gone; " + t.name() + " takes over"))
	} else {
		// The first leader deletes the rendezvous folders that killed jobs have left.
		t.folder.RemoveOthers()
		l.record.Group = "job-" + rand.Text()[:12]
		l.record.Certificates = fmt.Sprintf("certificates-%d", l.term)
		// Issue makes an authority, and a certificate for each role, in that folder of the rendezvous.
		if err := credentials.Issue(t.folder.Path(l.record.Certificates)); err != nil {
			return fmt.Errorf("the certificates of the job: %w", err)
		}
	}
	if err := l.serve(ctx); err != nil {
		return err
	}
	// Closing l.stop asks Lead to stop, and l.cancel ends it at once. The task's loop receives its result from l.done.
	ctx, l.cancel = context.WithCancel(ctx)
	l.done = make(chan error, 1)
	go func() { l.done <- t.Lead(ctx, l.stop, l.cluster) }()
	return nil
}

// serve starts the NATS server on a free port, and the coordinator. It publishes their address in the output folder and, for the other
// tasks, in the rendezvous.
func (l *leadership) serve(ctx context.Context) error {
	task, cluster := l.task, l.cluster
	certs, err := credentials.Load(task.certificates(l.record, credentials.NATS), credentials.NATS) // those of the role of the NATS server
	if err != nil {
		return err
	}
	// The server admits only clients with the certificate of a worker.
	if cluster.server, err = natsd.Start(natsd.Options{Host: task.ip.String(), TLS: certs.With(credentials.Worker)}); err != nil {
		return err
	}
	if cluster.nc, err = cluster.server.Connect(); err != nil {
		return err
	}
	cluster.group = l.record.Group
	l.record.Address = cluster.server.Address()
	// The output folder's state is saved before the coordinator changes it, so that a refused resume can restore it.
	l.undo = rundir.NewUndo(task.Out, nil)
	const volatile = true                                                     // The coordinator of a job keeps its state in memory.
	if err := cluster.startCoordinator(ctx, task.Out, volatile); err != nil { // This starts the coordinator.
		return err
	}
	// The file in the output folder tells other commands how to reach the run.
	workerCertificates, err := filepath.Abs(task.certificates(l.record, credentials.Worker))
	inOutput := rundir.Cluster{NATS: cluster.server.URL(), Group: cluster.group, TLS: workerCertificates}
	return errors.Join(err, inOutput.Publish(task.Out), task.folder.Publish(l.term, l.record))
}

// handleLeadResult handles the return of Task.Lead. Unless the task was stopped, that is the end of the job. end ends this task,
// and endAll tells the other tasks the job's outcome.
func (t *Task) handleLeadResult(ctx context.Context, err error) {
	t.leading.done = nil // A nil channel says that Lead no longer runs.
	switch {
	// Lead has completed the job, even if a signal came just then.
	case err == nil && !t.jobHasOutcome:
		t.endAll(ctx, nil)
		t.end(nil)
		t.endErr = nil // end keeps an earlier reason, such as that signal.
	// Lead has failed by itself, which ends the job for all tasks.
	case !t.isEnding && !errors.Is(err, cli.ErrInterrupted):
		t.fail(ctx, err)
	default:
		// Lead was interrupted, or the task was already ending.
		t.end(err)
	}
}

// resign ends Lead and the servers. t.leading must not be nil.
func (t *Task) resign() {
	l := t.leading
	l.abort()        // cancels Lead's context
	if l.working() { // Lead's result has not been received yet. It is awaited and dropped.
		<-l.done
	}
	if err := l.cluster.Close(); err != nil {
		t.Note(event.Mishap(err.Error()))
	}
	t.leading = nil
}
