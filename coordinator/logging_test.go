package coordinator

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// loggedDuring returns the lines of some work, and of the ten seconds after it.
func (c *cluster) loggedDuring(work func()) string {
	before := c.logged()
	work()
	elapse(10 * time.Second)
	return strings.TrimPrefix(c.logged(), before)
}

func TestAFollowerLogsEachChangeOfTheLeaderOnce(t *testing.T) {
	simulate(t, 0, func(t *testing.T, c *cluster) {
		c.name("n0", "n1")
		log := c.loggedDuring(c.startAll)
		require.Contains(t, log, "n0: this coordinator leads the group")
		require.Equal(t, 1, strings.Count(log, "another coordinator leads the group"), log)
		require.Equal(t, 2, strings.Count(log, "this coordinator is in the group"), log)
		require.NotContains(t, log, "sees no leader")

		log = c.loggedDuring(func() { c.crash("n0") })
		require.Equal(t, 1, strings.Count(log, "n1: this coordinator sees no leader"), log)
		require.NotContains(t, log, "leads the group")
	})
}

func TestEachReasonForNotJoiningIsLoggedOnce(t *testing.T) {
	simulate(t, 0, func(t *testing.T, c *cluster) {
		c.name("n0", "n1", "n2")
		log := c.loggedDuring(func() { c.start("n0") })
		require.Equal(t, 1, strings.Count(log, "no answer from n1, n2"), log)
		log = c.loggedDuring(func() { c.start("n1") })
		require.Equal(t, 2, strings.Count(log, "no answer from n2"), log)
	})
}

func TestTheBeginningAndTheEndOfAFullDiskAreLoggedOnce(t *testing.T) {
	simulate(t, 1, func(t *testing.T, c *cluster) {
		log := c.loggedDuring(func() {
			c.hosts["n0"].disk.Fill(time.Hour)
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			require.Error(t, c.client().Create(ctx, demo()))
		})
		require.Equal(t, 1, strings.Count(log, "this coordinator reports that it cannot write its log"), log)
		log = c.loggedDuring(func() {
			c.hosts["n0"].disk.Fill(0)
			elapse(2 * idleProbe)
		})
		require.Equal(t, 1, strings.Count(log, "the disk of this coordinator works again"), log)
	})
}

func TestAHandoverThatFailsIsLogged(t *testing.T) {
	simulate(t, 2, func(t *testing.T, c *cluster) {
		c.crash("n1")
		require.Contains(t, c.loggedDuring(c.nodes["n0"].consensus.transferLeadership), "leadership was not transferred")
	})
}

func TestOnlyRaftsRareErrorsReachTheLog(t *testing.T) {
	simulate(t, 1, func(t *testing.T, c *cluster) {
		raft := c.nodes["n0"].consensus.raftConfig().Logger
		require.NotNil(t, raft)
		log := c.loggedDuring(func() {
			raft.Warn("election timeout reached")
			raft.Error("failed to heartbeat to")
			raft.Error("failed to commit logs")
		})
		require.Regexp(t, `^\S+ \[ERROR\] n0: raft: failed to commit logs\n$`, log)
	})
}
