package worker

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Training does not wait for coordinators: what they are to hear waits for them, in order, and if there is too much of it, the newest.
func TestNotesWaitForCoordinators(t *testing.T) {
	t.Parallel()
	n := openNotes(t.Context(), discard())
	back, told := make(chan struct{}), []int{}
	for i := range mostNotes + 10 {
		n.add("note", func(context.Context) error {
			<-back
			told = append(told, i)
			return errors.New("refused")
		})
	}
	close(back)
	n.close()
	require.IsIncreasing(t, told)
	require.GreaterOrEqual(t, len(told), mostNotes)
	require.Equal(t, mostNotes+9, told[len(told)-1])
}

// Workers that have done the last step while no coordinator was left end all the same, with the result.
func TestTheEndWithoutCoordinators(t *testing.T) {
	t.Parallel()
	r := parse(t)
	c, out := newCluster(t, 1, patient), t.TempDir()
	c.create("run", r, 2)
	var all []<-chan outcome
	for _, name := range []string{"w0", "w1"} {
		cfg := c.config("run", name, r, out)
		cfg.patience = patience{finishReply: time.Millisecond, result: time.Millisecond}
		if name == "w0" {
			cfg.OnStep = at(15, c.loseLeader)
		}
		all = append(all, start(context.Background(), cfg))
	}
	requireUndisturbed(t, r, out, all...)
}

func TestNotesAreSentAfterAWaitThatTimedOut(t *testing.T) {
	t.Parallel()
	n := openNotes(t.Context(), discard())
	n.add("lost", func(ctx context.Context) error {
		<-ctx.Done()
		return ctx.Err()
	})
	n.settle(time.Millisecond)
	later := errors.New("the note was not sent")
	n.add("later", func(ctx context.Context) error {
		later = ctx.Err()
		return nil
	})
	n.close()
	require.NoError(t, later)
}
