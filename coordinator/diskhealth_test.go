package coordinator

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/machine/diskwatch"
	"github.com/metrixml/metrix/internal/testenv"
)

// slowestFsync is what the default election timeout must bear.
const slowestFsync = 150 * time.Millisecond

func (c *cluster) slow(fsync time.Duration) {
	for _, h := range c.hosts {
		h.disk.Slow(fsync)
	}
}

// warnings returns what metrix status would warn of, or fail with.
func (c *cluster) warnings() string {
	ctx, cancel := context.WithTimeout(c.t.Context(), 5*time.Second)
	defer cancel()
	status, err := c.client().Status(ctx)
	if err != nil {
		return err.Error()
	}
	return strings.Join(api.NodeWarnings(status.Nodes), "\n")
}

// failover kills the leader, starts it again once there is a new one, and returns how long there was none.
func (c *cluster) failover() time.Duration {
	killed := c.leader()
	start := time.Now()
	c.crash(killed)
	require.NotEqual(c.t, killed, c.leader())
	took := time.Since(start)
	c.start(killed)
	return took
}

// requireNoLoss fails if a node was taken for one that lost its data.
func (c *cluster) requireNoLoss() {
	require.NotContains(c.t, c.logged(), "lost its data")
	require.NotContains(c.t, c.logged(), "damaged")
	for id, n := range c.nodes {
		require.Empty(c.t, n.Failed(), id)
	}
}

// Raft draws its timeouts without a seed, and a vote can split, so the slowest failover does not count.
func TestFailoverOnSlowDisks(t *testing.T) {
	testenv.Long(t)
	for fsync, limit := range map[time.Duration]time.Duration{time.Millisecond: 2500 * time.Millisecond, slowestFsync: 10 * time.Second} {
		simulate(t, 0, func(t *testing.T, c *cluster) {
			c.name("n0", "n1", "n2")
			c.slow(fsync)
			c.startAll()
			c.grown(3)
			var times []time.Duration
			for range 7 {
				elapse(4 * time.Second)
				require.Empty(t, c.warnings())
				times = append(times, c.failover().Round(time.Millisecond))
			}
			slices.Sort(times)
			t.Logf("fsync of %v: a new leader after %v", fsync, times)
			require.Less(t, times[len(times)-2], limit)
			c.requireNoLoss()
		})
	}
}

// Only one survivor can win, whichever misses the leader first. Its pooled connections to the other have broken.
func TestFailoverWithAFollowerThatIsBehind(t *testing.T) {
	for range 4 {
		simulate(t, 3, func(t *testing.T, c *cluster) {
			c.nodes["n0"].consensus.transferLeadership()
			leader := c.leader()
			behind := map[string]string{"n1": "n2", "n2": "n1"}[leader]
			elapse(time.Second)
			c.crash(behind)
			c.start(behind)
			elapse(time.Second)
			c.hosts[behind].disk.Fill(time.Hour)
			require.NoError(t, c.client().Create(c.ctx(), demo()))
			c.crash(leader)
			elapse(10 * time.Millisecond)
			c.hosts[behind].disk.Fill(0)
			start := time.Now()
			require.Equal(t, "n0", c.leader())
			require.Less(t, time.Since(start), 3*time.Second)
		})
	}
}

func TestATooSlowDiskIsNamedWithTheSettingThatHelps(t *testing.T) {
	simulate(t, 3, func(t *testing.T, c *cluster) {
		c.slow(700 * time.Millisecond)
		elapse(20 * time.Second)
		const fault = "its disk is too slow for elections: a synced write takes 1.4s"
		for id, n := range c.nodes {
			require.Contains(t, c.warnings(), id+" says that "+fault)
			require.NoError(t, n.Ready())
		}
		require.Equal(t, 3, strings.Count(c.logged(), fault), "once for each node")

		c.crash(c.leader())
		advice := regexp.MustCompile(`no coordinator of group test leads: .* --election-timeout (\S+)`).FindStringSubmatch(c.warnings())
		require.NotNil(t, advice)
		timeout, err := time.ParseDuration(advice[1])
		require.NoError(t, err)
		for id := range c.nodes {
			c.crash(id)
		}
		c.heartbeat = timeout / api.HeartbeatsPerElection
		c.startAll()
		c.grown(3)
		require.NoError(t, c.client().Create(c.ctx(), demo()))
		require.Empty(t, c.warnings())
		require.NotContains(t, c.logged(), "do not return from NATS")
		c.requireNoLoss()
	})
}

func TestAGroupOutlivesOneFaultyDisk(t *testing.T) {
	testenv.Long(t)
	for fault, inject := range map[string]func(*diskwatch.Simulated, time.Duration){
		"its disk has stalled":                             (*diskwatch.Simulated).Stall,
		"it cannot write its log: no space left on device": (*diskwatch.Simulated).Fill,
	} {
		for _, victim := range []string{"n0", "n1"} { // the leader, and a follower
			simulate(t, 3, func(t *testing.T, c *cluster) {
				inject(&c.hosts[victim].disk, time.Hour)
				require.NoError(t, c.client().Create(c.ctx(), demo()))
				elapse(10 * time.Second)
				require.NotEqual(t, victim, c.leader())
				require.Contains(t, c.warnings(), victim+" says that "+fault)
				require.Contains(t, c.logged(), fault)
				kind, _, _ := strings.Cut(fault, ":")
				require.EqualError(t, c.nodes[victim].Ready(), kind, "a probe shows no path")

				inject(&c.hosts[victim].disk, 0)
				c.agree(func(s *State) bool { return s.find("demo") != nil })
				elapse(15 * time.Second)
				require.Empty(t, c.warnings())
				c.requireNoLoss()
			})
		}
	}
}

func TestFullDisksAreNamedWithoutALeader(t *testing.T) {
	for _, size := range []int{1, 3} {
		simulate(t, size, func(t *testing.T, c *cluster) {
			for _, h := range c.hosts {
				h.disk.Fill(20 * time.Second)
			}
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			require.ErrorContains(t, c.client().Create(ctx, demo()), "n0 says that it cannot write its log: no space left on device")
			start := time.Now()
			c.crash("n0")
			require.Less(t, time.Since(start), time.Second, "a node that ends does not wait for its disk")
			c.start("n0")
			require.NoError(t, c.client().Create(c.ctx(), demo()))
		})
	}
}

func TestANodeThatEndsDoesNotWaitForTheDisksOfOthers(t *testing.T) {
	simulate(t, 3, func(t *testing.T, c *cluster) {
		leader := c.leader()
		for id, h := range c.hosts {
			if id != leader {
				h.disk.Stall(time.Minute)
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		require.Error(t, c.client().Create(ctx, demo()))
		start := time.Now()
		c.crash(leader)
		require.Less(t, time.Since(start), 500*time.Millisecond)
	})
}

// The second node of a group is needed for the majority as soon as it is added, and has no entry yet.
func TestASlowNewcomerHasNotLostItsData(t *testing.T) {
	for _, killed := range []bool{false, true} {
		simulate(t, 0, func(t *testing.T, c *cluster) {
			c.name("n0", "n1")
			c.slow(slowestFsync)
			c.startAll()
			c.await("its open port", c.nodes["n1"].membership.admitted.Load)
			if killed {
				elapse(slowestFsync)
				c.crash("n1")
				c.start("n1")
			}
			c.hosts["n1"].disk.Stall(20 * time.Second)
			elapse(20 * time.Second)
			c.requireNoLoss()
			c.grown(2)
			c.requireNoLoss()
		})
	}
}

// The first entries that a newcomer receives describe the group without it.
func TestANewcomerIsKilledWithAPartOfTheLog(t *testing.T) {
	simulate(t, 2, func(t *testing.T, c *cluster) {
		require.NoError(t, c.client().Create(c.ctx(), demo()))
		c.manyJoins(200).Wait()
		c.crash("n0")
		c.crash("n1")
		c.name("n2")
		c.hosts["n2"].disk.Slow(slowestFsync)
		c.startAll()
		c.await("its first entries", func() bool { return c.nodes["n2"].consensus.raft.LastIndex() > 0 })
		c.crash("n2")
		c.start("n2")
		c.grown(3)
		c.requireNoLoss()
	})
}

func TestASingleNodeWaitsOnlyForItsDisk(t *testing.T) {
	simulate(t, 0, func(t *testing.T, c *cluster) {
		c.name("n0")
		for range 2 { // without a log, and with one
			start := time.Now()
			c.start("n0")
			c.grown(1)
			require.Less(t, time.Since(start), 100*time.Millisecond)
			c.crash("n0")
			elapse(time.Second)
		}
		c.slow(300 * time.Millisecond)
		c.start("n0")
		require.NoError(t, c.client().Create(c.ctx(), demo()))
		require.Empty(t, c.warnings())

		c.hosts["n0"].disk.Stall(time.Minute)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		require.Error(t, c.client().Finish(ctx, "demo", 1))
		require.Contains(t, c.warnings(), "n0 says that its disk has stalled")
		require.True(t, c.nodes["n0"].Leading(), "nobody could replace it")
	})
}

// A node that needs no votes has no reason to know the speed of its disk.
func TestOnlyNodesOfAGroupProbeAnIdleDisk(t *testing.T) {
	for size, probes := range map[int]bool{1: false, 3: true} {
		simulate(t, size, func(t *testing.T, c *cluster) {
			elapse(4 * idleProbe)
			require.Equal(t, probes, c.nodes["n0"].consensus.diskWatch.Health().Idle < 2*idleProbe, "%d node(s)", size)
		})
	}
}

func TestSettingTheTermThatIsStoredWaitsForNoDisk(t *testing.T) {
	simulate(t, 1, func(t *testing.T, c *cluster) {
		node := c.nodes["n0"].consensus
		c.slow(slowestFsync)
		start := time.Now()
		require.NoError(t, node.store.stable.SetUint64([]byte(currentTerm), node.raft.CurrentTerm()))
		require.Zero(t, time.Since(start))
	})
}

// The founder is at first the only member, and a node that is added later need not be among the peers of the others.
func TestANodeHasOthersByItsGroupOrByItsPeers(t *testing.T) {
	for _, one := range []struct {
		members, peers int
		want           bool
	}{{1, 1, false}, {1, 2, true}, {3, 1, true}} {
		simulate(t, one.members, func(t *testing.T, c *cluster) {
			node := &consensus{raft: c.nodes["n0"].consensus.raft}
			node.cfg.Peers = map[string]string{"n0": ""}
			if one.peers > 1 {
				node.cfg.Peers["n1"] = ""
			}
			require.Equal(t, one.want, node.hasOthers(), "%+v", one)
		})
	}
}
