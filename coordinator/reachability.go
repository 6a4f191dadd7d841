package coordinator

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/metrixml/metrix/coordinator/api"
)

// A leader asks once a second who is there. It learns two things that raft does not tell: whether the others, and so perhaps
// the workers, are cut off from it by a broken route between NATS servers, and whether another group uses the same name.

// survey goes on until the node ends. A leader that hears few of the group hands over, but each time later, as they may hear
// no more than it does.
func (n *Node) survey() {
	patience, since := n.cfg.Lease, time.Time{}
	for {
		select {
		case <-n.life.Done():
			return
		case <-time.After(attendance):
		}
		if !n.Leading() {
			since = time.Time{}
			continue
		}
		answers, err := n.hear()
		ids, groupErr := n.group()
		if err != nil || groupErr != nil {
			continue
		}
		if err := n.rival(answers); err != nil {
			n.fail(err)
		}
		switch now := time.Now(); {
		case !n.few(answers, ids):
			patience, since = n.cfg.Lease, time.Time{}
		case since.IsZero():
			since = now
		case now.Sub(since) >= patience:
			n.log.Warn("most coordinators of the group do not answer through NATS, though this one reaches them; handing leadership over")
			patience, since = min(2*patience, longestWait), time.Time{}
			n.handOver()
		}
	}
}

// hear asks all coordinators of this group's name who they are.
func (n *Node) hear() (answers []api.Hello, err error) {
	ctx, cancel := context.WithTimeout(n.life, greeting)
	defer cancel()
	err = api.Greet(ctx, n.cfg.NATS, n.cfg.Group, func(hello api.Hello) bool {
		answers = append(answers, hello)
		return true
	})
	return answers, err
}

// few reports whether less than half of the group answers.
func (n *Node) few(answers []api.Hello, ids []string) bool {
	heard := map[string]bool{n.cfg.ID: true}
	for _, hello := range answers {
		if slices.Contains(ids, hello.ID) {
			heard[hello.ID] = true
		}
	}
	return 2*len(heard) < len(ids)
}

// rival returns why this node must stop if another group of the same name is there: workers would join one or the other. The
// group with the longer log stays, as it has more to lose.
func (n *Node) rival(answers []api.Hello) error {
	for _, hello := range answers {
		other := hello.ID != n.cfg.ID && !slices.Contains(hello.Nodes, n.cfg.ID)
		twin := hello.ID == n.cfg.ID && hello.Instance != n.instance
		if !hello.Leading || !other && !twin {
			continue
		}
		if own := n.raft.AppliedIndex(); hello.Index > own || hello.Index == own && hello.Instance > n.instance {
			return rivalError(n.cfg, hello)
		}
		n.log.Warn("another coordinator leads a group of the same name on this NATS server, and workers may go to it: stop it, or give it another --group", "id", hello.ID, "group", n.cfg.Group)
	}
	return nil
}

func rivalError(cfg Config, other api.Hello) error {
	return fmt.Errorf("coordinator %s cannot begin or go on: %s already leads a group %q on this NATS server: give this one another --group, or let it join that group with --peers and 'metrix coordinators add'",
		cfg.ID, other.ID, cfg.Group)
}

// unrivalled returns an error if this node, which would be a group of its own, is not the first one of that name. One that is
// just ending has a moment to do so.
func (n *Node) unrivalled() error {
	ctx, cancel := context.WithTimeout(n.life, greeting)
	defer cancel()
	if _, err := n.cfg.NATS.RequestWithContext(ctx, api.SubjectFind(n.cfg.Group), nil); err != nil { // at once, if nobody is there
		return nil
	}
	for tries := 0; ; tries++ {
		answers, err := n.hear()
		i := slices.IndexFunc(answers, func(hello api.Hello) bool { return hello.Leading })
		switch {
		case err != nil || i < 0:
			return nil
		case tries == 10:
			return rivalError(n.cfg, answers[i])
		}
	}
}
