package coordinator

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/run"
)

// TestLeftOut: generations break again and again before a step, and all wait for c, which itself hears nothing. It is left
// out, the status says so, and it cannot join again while others train. When nobody does, it can.
func TestLeftOut(t *testing.T) {
	simulate(t, 1, func(t *testing.T, c *cluster) {
		client, node := c.client(), c.nodes["n0"]
		require.NoError(t, client.Create(c.ctx(), demo()))
		for _, name := range []string{"a", "b", "c"} {
			require.NoError(t, client.Join(c.ctx(), "demo", api.Member{Worker: name, Host: "host-" + name}))
		}
		beat := func(name, awaits string) {
			node.service.beat(encode(t, api.Beat{Run: "demo", Worker: name, Progress: api.Progress{Waiting: 2, Awaits: awaits}}))
		}
		regroup := func() {
			plan, _ := node.consensus.fsm.plan("demo")
			beat("a", "c")
			beat("b", "")
			beat("c", "b")
			require.NoError(t, client.Regroup(c.ctx(), "demo", "a", plan.Generation, "stalled"))
			require.NoError(t, client.Regroup(c.ctx(), "demo", "b", plan.Generation, "stalled"), "all of them say so")
		}
		for range enoughBroken {
			regroup()
		}
		c.agree(members("demo", 3)) // a network may recover within seconds
		node.service.admission.breakdowns.mu.Lock()
		node.service.admission.breakdowns.runs["demo"].since = time.Now().Add(-enoughTime)
		node.service.admission.breakdowns.mu.Unlock()
		regroup()
		c.agree(members("demo", 2))
		plan, _ := node.consensus.fsm.plan("demo")
		require.False(t, plan.Has("c"))
		require.Contains(t, plan.Reason, "4 generations in a row broke before a step")
		absent := node.Status().Runs[0].Absent
		require.Len(t, absent, 1)
		require.Equal(t, "host-c", absent[0].Host)
		require.InDelta(t, firstWaitAfterExclusion.Seconds(), absent[0].Seconds, 10)

		back := api.Member{Worker: "c-again", Host: "host-c"}
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		require.ErrorContains(t, client.Join(ctx, "demo", back), "'metrix status' says why")
		require.NoError(t, client.Leave(c.ctx(), "demo", "a", ""))
		require.NoError(t, client.Leave(c.ctx(), "demo", "b", ""))
		require.NoError(t, client.Join(c.ctx(), "demo", back))
	})
}

// TestNoBasis: a worker without a basis may begin a run, but may not join a run whose workers have one.
func TestNoBasis(t *testing.T) {
	simulate(t, 1, func(t *testing.T, c *cluster) {
		client := c.client()
		require.NoError(t, client.Create(c.ctx(), demo()))
		require.NoError(t, client.Join(c.ctx(), "demo", api.Member{Worker: "a"}))
		require.NoError(t, client.Join(c.ctx(), "demo", api.Member{Worker: "b", Basis: &api.Basis{Data: "d"}}))
		err := client.Join(c.ctx(), "demo", api.Member{Worker: "old"})
		require.ErrorIs(t, err, api.ErrUnfit)
		require.ErrorContains(t, err, "run one version of the program everywhere")
	})
}

// TestPaces plays steps and broken generations against a clock that the test turns.
func TestPaces(t *testing.T) {
	t.Parallel()
	at := func(seconds float64) time.Time {
		return time.Unix(1000, 0).Add(time.Duration(seconds * float64(time.Second)))
	}
	var p breakdowns
	for gen, second := range []float64{20, 21, 22} {
		failed, enough := p.recordBreak("r", run.Generation(gen+1), map[string]string{"a": "b"}, at(second))
		require.Equal(t, gen+1, failed)
		require.False(t, enough)
	}
	failed, enough := p.recordBreak("r", 3, nil, at(40))
	require.Zero(t, failed, "that one is known")
	require.False(t, enough)
	_, enough = p.recordBreak("r", 4, map[string]string{"c": "b"}, at(40))
	require.True(t, enough)
	require.Equal(t, "b", p.mostBlamed("r", []string{"a", "b", "c"}))
	require.Equal(t, "c", p.mostBlamed("r", []string{"c", "d"}))
	p.recordStep("r")
	failed, _ = p.recordBreak("r", 5, nil, at(50))
	require.Equal(t, 1, failed, "a step proves the ring")
}

// TestAbsences: the waits of a host double until it has stayed long enough; workers that die together count once.
func TestAbsences(t *testing.T) {
	t.Parallel()
	now := time.Unix(1000, 0)
	var a backoffs
	here := runHost{"r", "here"}
	for _, want := range []time.Duration{firstWaitAfterDeath, 2 * firstWaitAfterDeath, 4 * firstWaitAfterDeath} {
		a.recordEarlyDeath(here, "w", now)
		a.recordEarlyDeath(here, "v", now)
		require.Equal(t, want, a.remainingWait(here, now))
		require.Zero(t, a.remainingWait(runHost{"other", "here"}, now))
		now = now.Add(want)
		require.Zero(t, a.remainingWait(here, now))
	}
	require.Empty(t, a.absencesOf("r", now))
	require.False(t, a.onTrial(here, now))
	now = now.Add(2 * grace)
	require.Equal(t, firstWaitAfterExclusion, a.leaveOut(here, "w", "why", now), "what was before is forgiven")
	require.Equal(t, 2*firstWaitAfterExclusion, a.leaveOut(here, "w", "why", now.Add(firstWaitAfterExclusion)))
	require.True(t, a.onTrial(here, now.Add(3*firstWaitAfterExclusion)))
	for range 20 {
		now = now.Add(a.remainingWait(here, now))
		a.leaveOut(here, "w", "why", now)
	}
	require.Equal(t, longestWait, a.remainingWait(here, now))
}

// TestRoomForAnotherRun: a group that is full of runs that nobody trains ends the one left longest for a new one. An operator
// removes another, with its worker.
func TestRoomForAnotherRun(t *testing.T) {
	simulate(t, 1, func(t *testing.T, c *cluster) {
		client := c.client()
		for i := range maxRuns {
			id := run.ID(fmt.Sprint("r", i))
			require.NoError(t, client.Create(c.ctx(), api.Spec{Run: id, Hash: "h", Shards: 1}))
			if i == 0 {
				require.NoError(t, client.Join(c.ctx(), id, api.Member{Worker: "a"}))
			}
		}
		require.NoError(t, client.Create(c.ctx(), demo()))
		_, err := client.Describe(c.ctx(), "r0")
		require.NoError(t, err, "it has a member")
		_, err = client.Describe(c.ctx(), "r1")
		require.ErrorIs(t, err, api.ErrUnknownRun)

		a := c.join("a")
		removed := make(chan error)
		go func() { removed <- client.Remove(c.ctx(), "demo", "not wanted") }()
		require.Equal(t, "not wanted", a.until("it is over", func(p api.Plan) bool { return p.Phase == api.Failed }).Reason)
		require.NoError(t, a.client.Leave(c.ctx(), "demo", "a", ""))
		require.NoError(t, <-removed)
		_, err = client.Describe(c.ctx(), "demo")
		require.ErrorIs(t, err, api.ErrUnknownRun)
	})
}

func TestPlansOfJoinsAndLeavesAreMerged(t *testing.T) {
	t.Parallel()
	at := func(ms int) time.Time { return time.UnixMilli(int64(ms)) }
	var h heldPlans
	for ms := 0; ms < 1000; ms += 100 {
		h.hold("r", at(ms))
		require.Empty(t, h.due(at(ms+99)))
	}
	require.Len(t, h.due(at(1000)), 1, "a burst of joins waits at most a second")
	h.release("r")
	h.published("r", 4, at(1000))
	require.False(t, h.holdLeave("r", at(1001)), "small plans do not wait")
	h.published("r", 256, at(2000))
	require.True(t, h.holdLeave("r", at(2001)))
	require.Empty(t, h.due(at(2999)))
	require.Len(t, h.due(at(3000)), 1)
}

func TestWorkersOfAHostShareOneBackoff(t *testing.T) {
	t.Parallel()
	var b backoffs
	for _, worker := range []string{"a", "b", "c", "d"} {
		require.Equal(t, firstWaitAfterExclusion, b.leaveOut(runHost{"r", "host"}, worker, "", time.Unix(1000, 0)))
	}
}

func TestThreeBrokenGenerationsAreEnoughIfTheyTakeLong(t *testing.T) {
	t.Parallel()
	var p breakdowns
	for i, want := range []bool{false, false, true} {
		_, enough := p.recordBreak("r", run.Generation(i+1), nil, time.Unix(1000, 0).Add(time.Duration(i)*enoughTime))
		require.Equal(t, want, enough, "generation %d", i+1)
	}
}

// A coordinator of version 1 sends no version, and would stop on reading a command to remove a run.
func TestACommandIsRefusedWhileACoordinatorIsTooOldForIt(t *testing.T) {
	t.Parallel()
	remove := Command{ID: "c", Op: api.OpRemove, Run: "demo"}
	for version, tooOld := range map[int]bool{0: true, api.Version: false} {
		a := admission{discover: func() ([]api.Hello, error) {
			return []api.Hello{{ID: "n0", Version: api.Version}, {ID: "n1", Version: version}}, nil
		}}
		reply, refused := a.review(remove)
		require.Equal(t, tooOld, refused, "version %d", version)
		if tooOld {
			require.ErrorContains(t, reply.Error, "coordinator n1 is of an earlier version")
		}
	}
}

func TestOnlyAWorkerThatDiesSoonAfterJoiningDelaysItsHost(t *testing.T) {
	for lived, delayed := range map[time.Duration]bool{time.Second: true, grace + time.Second: false} {
		simulate(t, 1, func(t *testing.T, c *cluster) {
			require.NoError(t, c.client().Create(c.ctx(), demo()))
			a, b := c.join("a"), c.join("b")
			a.until("both train", world(2))
			elapse(lived)
			b.freeze()
			a.until("b is gone", world(1))
			elapse(time.Millisecond) // The delay begins after the plan is out.
			wait := c.nodes["n0"].service.admission.backoffs.remainingWait(runHost{"demo", "here"}, time.Now())
			require.Equal(t, delayed, wait > 0, "after %v", lived)
		})
	}
}

// onTrialAfter returns the node of a run with the workers a and b, of which the host of b was left out some time ago.
func onTrialAfter(c *cluster, since time.Duration) *Node {
	node := c.nodes["n0"]
	require.NoError(c.t, c.client().Create(c.ctx(), demo()))
	for _, name := range []string{"a", "b"} {
		require.NoError(c.t, c.client().Join(c.ctx(), "demo", api.Member{Worker: name, Host: name}))
	}
	node.service.admission.backoffs.leaveOut(runHost{"demo", "b"}, "b", "", time.Now().Add(-since))
	return node
}

func TestAHostThatIsLeftOutIsToldToWait(t *testing.T) {
	simulate(t, 1, func(t *testing.T, c *cluster) {
		reply, final := onTrialAfter(c, 0).service.admission.reviewJoin(Command{Run: "demo", Member: &api.Member{Worker: "b2", Host: "b"}})
		require.True(t, final)
		require.True(t, reply.Wait, "or the client would look for another leader")
	})
}

func TestAHostOnTrialIsLeftOutWithTheNextBrokenGeneration(t *testing.T) {
	for counted, remaining := range map[bool]int{false: 1, true: 2} {
		simulate(t, 1, func(t *testing.T, c *cluster) {
			node := onTrialAfter(c, firstWaitAfterExclusion)
			plan, _ := node.consensus.fsm.plan("demo")
			if counted { // before the host was on trial
				node.service.admission.breakdowns.recordBreak("demo", plan.Generation, nil, time.Now())
			}
			require.NoError(t, c.client().Regroup(c.ctx(), "demo", "a", plan.Generation, "stalled"))
			plan, _ = node.consensus.fsm.plan("demo")
			require.Len(t, plan.Members, remaining, "counted %v", counted)
			require.True(t, plan.Has("a"))
		})
	}
}

func TestTheOldestRunThatIsOverIsForgotten(t *testing.T) {
	for _, order := range []string{"abc", "bac", "cba"} {
		p := &player{t: t, state: &State{}}
		p.do("create waiting aa shards=1")
		for _, id := range order {
			p.do(fmt.Sprintf("create %c aa shards=1", id))
			p.state.find(run.ID(id)).Phase = api.Failed
		}
		for _, id := range order {
			require.True(t, p.state.forgetOldest())
			require.Nil(t, p.state.find(run.ID(id)), order)
		}
		require.False(t, p.state.forgetOldest())
	}
}

func TestAStrangersRequestToRegroupLeavesNobodyOut(t *testing.T) {
	simulate(t, 1, func(t *testing.T, c *cluster) {
		node := onTrialAfter(c, firstWaitAfterExclusion)
		plan, _ := node.consensus.fsm.plan("demo")
		require.ErrorIs(t, c.client().Regroup(c.ctx(), "demo", "z", plan.Generation, "stalled"), api.ErrNotMember)
		require.True(t, c.agreed(members("demo", 2)))
	})
}
