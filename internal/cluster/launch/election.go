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

// vote gives the election (rendezvous.Voter) an observation, and does what it decides. s is the state of the rendezvous, and
// readErr is the error of reading it.
//
// Once the task has reached a leader, an election is a takeover, whose errors do not end the task. Before that, the winner is the job's
// first leader, and makes its group and certificates.
func (t *Task) vote(ctx context.Context, s rendezvous.State, readErr error) error {
	o := rendezvous.Observation{At: time.Since(t.startTime), State: s, Unreadable: readErr != nil, Connected: t.connected()}
	if t.leading != nil {
		o.Leads = t.leading.term
	}
	// A task that cannot reach the leader looks at the leader's claim for signs of life.
	if s.Leader != nil && !o.Connected {
		leader, exists := t.claims.One(ctx, s.Leader.Claim)
		o.Renewed, o.Gone = leader.Renewed, !exists
	}
	// NotBefore makes a task wait, so that task 0 can become the first leader. Once there has been a leader, that is over.
	if t.hasReachedLeader {
		t.voter.NotBefore = 0
	}
	var action rendezvous.Action
	t.voter, action = t.voter.Next(o)
	switch action {
	case rendezvous.Resign:
		t.Note(event.Mishap("another task has become the leader"))
		t.resign()
	case rendezvous.Stand:
		err := t.stand(ctx, s.Term+1)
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
	won, err := t.folder.Elect(term)
	if !won {
		return err
	}
	// A task that already has workers takes over a job that is training, and so does not wait for the tasks to arrive.
	l := &leadership{
		task: t, term: term, assembled: t.workers != nil, arrived: map[string]bool{t.claim.Name(): true},
		stop: make(chan struct{}), claims: claim.NewObserver(claim.OnDisk(t.Out)),
	}
	l.cluster = &Cluster{job: l}
	t.leading = l
	if t.supervising() {
		l.inheritedRun = t.workers.run.ID
	}
	l.record = rendezvous.Leader{Claim: t.claim.Name(), Group: t.leader.Group, Certificates: t.leader.Certificates, Training: l.assembled}
	if t.hasReachedLeader { // the workers keep their group and certificates
		l.arrived[t.leader.Claim] = true // Nobody is to wait for the lost leader.
		t.Note(event.Mishap("the leader is gone; " + t.name() + " takes over"))
	} else {
		// The first leader deletes the rendezvous folders that killed jobs have left.
		t.folder.RemoveOthers()
		l.record.Group = "job-" + rand.Text()[:12]
		l.record.Certificates = fmt.Sprintf("certificates-%d", l.term)
		if err := credentials.Issue(t.folder.Path(l.record.Certificates)); err != nil {
			return fmt.Errorf("the certificates of the job: %w", err)
		}
	}
	if err := l.serve(ctx); err != nil {
		return err
	}
	ctx, l.cancel = context.WithCancel(ctx)
	l.done = make(chan error, 1)
	go func() { l.done <- t.Lead(ctx, l.stop, l.cluster) }()
	return nil
}

// serve starts the NATS server on a free port, and the coordinator. It publishes their address in the output folder and, for the other
// tasks, in the rendezvous.
func (l *leadership) serve(ctx context.Context) error {
	t, c := l.task, l.cluster
	certs, err := credentials.Load(t.certificates(l.record, credentials.NATS), credentials.NATS)
	if err != nil {
		return err
	}
	if c.server, err = natsd.Start(natsd.Options{Host: t.ip.String(), TLS: certs.With(credentials.Worker)}); err != nil {
		return err
	}
	if c.nc, err = c.server.Connect(); err != nil {
		return err
	}
	c.group = l.record.Group
	l.record.Address = c.server.Address()
	l.undo = rundir.NewUndo(t.Out, nil)
	const volatile = true // The coordinator of a job keeps its state in memory.
	if err := c.coordinate(ctx, t.Out, volatile); err != nil {
		return err
	}
	tls, err := filepath.Abs(t.certificates(l.record, credentials.Worker))
	inOutput := rundir.Cluster{NATS: c.server.URL(), Group: c.group, TLS: tls}
	return errors.Join(err, inOutput.Publish(t.Out), t.folder.Publish(l.term, l.record))
}

// handleLeadResult handles the return of Task.Lead. Unless the task was stopped, that is the end of the job. end ends this task,
// and endAll tells the other tasks the job's outcome.
func (t *Task) handleLeadResult(ctx context.Context, err error) {
	t.leading.done = nil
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

// resign ends Lead and the servers.
func (t *Task) resign() {
	l := t.leading
	l.abort()
	if l.working() {
		<-l.done
	}
	if err := l.cluster.Close(); err != nil {
		t.Note(event.Mishap(err.Error()))
	}
	t.leading = nil
}
