package rendezvous

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/numeric/random"
)

const tick = 200 * time.Millisecond

// firstAction is when a task that has seen the leader of term 2 first acts on an observation that stays the same; 0 if not within a minute.
func firstAction(o Observation) (time.Duration, Action) {
	v, _ := Voter{}.Next(Observation{State: State{Term: 2, Leader: &Leader{}}, Connected: true})
	for o.At = tick; o.At < time.Minute; o.At += tick {
		var a Action
		if v, a = v.Next(o); a != Wait {
			return o.At, a
		}
	}
	return 0, Wait
}

func TestElectionRules(t *testing.T) {
	led := State{Term: 2, Leader: &Leader{}}
	for name, c := range map[string]struct {
		Observation
		at   time.Duration
		want Action
	}{
		"connected, whatever the folder says": {Observation{State: led, Connected: true, Gone: true}, 0, Wait},
		"unreadable folder":                   {Observation{Unreadable: true}, 0, Wait},
		"empty mount point":                   {Observation{}, 0, Wait},
		"leader's record unreadable":          {Observation{State: State{Term: 2}}, 0, Wait},
		"silent leader":                       {Observation{State: led}, Silence, Stand},
		"dead leader":                         {Observation{State: led, Gone: true}, tick, Stand},
		"winner that never publishes":         {Observation{State: State{Term: 3}}, Startup + tick, Stand},
		"superseded":                          {Observation{State: State{Term: 3}, Leads: 2, Connected: true}, tick, Resign},
	} {
		at, got := firstAction(c.Observation)
		require.Equal(t, []any{c.at, c.want}, []any{at, got}, name)
	}
	_, a := Voter{NotBefore: Precedence}.Next(Observation{At: Precedence - 1})
	require.Equal(t, Wait, a)
}

// world simulates the tasks of a job on a shared folder, without clocks or files.
type world struct {
	*testing.T
	random *random.Rand
	now    time.Duration
	tasks  []*simulated
	past   []snapshot    // earlier states of the folder, one per tick
	folder snapshot      // the current state
	outage time.Duration // until then nobody reads or writes it
	noisy  bool          // reads fail or are stale, and tasks are delayed
}

type snapshot struct {
	term, leader int // leader is -1 until it has published
	lastRenewal  [6]time.Duration
}

type simulated struct {
	Voter
	began, frozen, cut time.Duration // it is frozen, or has no network, until then
	dead               bool
	leads              int
	publishes          time.Duration
}

func (w *world) up(k *simulated) bool { return !k.dead && w.now >= k.began && w.now >= k.frozen }

func (w *world) some(most time.Duration) time.Duration {
	return time.Duration(w.random.Float64() * float64(most))
}

// run lets time pass.
func (w *world) run(d time.Duration) {
	for end := w.now + d; w.now < end; w.now += tick {
		w.past = append(w.past, w.folder)
		first := w.random.IntN(len(w.tasks))
		for i := range w.tasks {
			if i = (first + i) % len(w.tasks); w.up(w.tasks[i]) && !(w.noisy && w.random.IntN(5) == 0) {
				w.act(i, w.tasks[i])
			}
		}
	}
}

func (w *world) act(i int, k *simulated) {
	o, seen, mounted := Observation{At: w.now - k.began, Leads: k.leads}, w.folder, w.now >= w.outage
	if mounted {
		w.folder.lastRenewal[i] = w.now.Truncate(time.Second)
		if k.leads > 0 && k.leads == w.folder.term && w.now >= k.publishes {
			w.folder.leader = i
		}
	}
	if w.noisy {
		seen = w.past[max(0, len(w.past)-1-w.random.IntN(10))]
	}
	if l := w.folder.leader; l >= 0 {
		o.Connected = l == i || w.up(w.tasks[l]) && w.now >= max(k.cut, w.tasks[l].cut)
	}
	switch {
	case !mounted: // an error, or the empty mount point
		o.Unreadable = w.random.IntN(2) == 0
	case w.noisy && w.random.IntN(10) == 0:
		o.Unreadable = true
	default:
		if o.State.Term = seen.term; seen.leader >= 0 {
			o.State.Leader, o.Renewed = &Leader{}, time.Time{}.Add(seen.lastRenewal[seen.leader])
			o.Gone = w.tasks[seen.leader].dead && seen.leader%2 == i%2 // a death is visible only on the same host
		}
	}
	var a Action
	switch k.Voter, a = k.Next(o); a {
	case Stand:
		require.False(w, o.Connected || o.Unreadable)
		if mounted && o.State.Term == w.folder.term { // mkdir is atomic
			w.folder.term, w.folder.leader = w.folder.term+1, -1
			k.leads, k.publishes = w.folder.term, w.now+w.some(2*time.Second)
		}
	case Resign:
		require.Less(w, k.leads, w.folder.term)
		k.leads = 0
	}
}

// leader requires that exactly one live task leads, in the last term, and returns it.
func (w *world) leader() *simulated {
	require.GreaterOrEqual(w, w.folder.leader, 0)
	for i, k := range w.tasks {
		require.Equal(w, i == w.folder.leader, !k.dead && k.leads > 0, "task %d in term %d", i, w.folder.term)
	}
	return w.tasks[w.folder.leader]
}

func TestElectionInASimulatedJob(t *testing.T) {
	for seed := range uint64(200) {
		w := &world{T: t, random: random.Of(seed, random.Test), folder: snapshot{leader: -1}, noisy: true}
		for i := range 2 + w.random.IntN(5) {
			w.tasks = append(w.tasks, &simulated{Voter: Voter{NotBefore: time.Duration(min(i, 1)) * Precedence}, began: w.some(5 * time.Second)})
		}
		w.run(15 * time.Second)
		some := func() *simulated { return w.tasks[w.random.IntN(len(w.tasks))] }

		// Faults of the folder, of the network or of followers never depose a healthy leader.
		leader := w.leader()
		for range 10 {
			switch k, until := some(), w.now+w.some(30*time.Second); w.random.IntN(3) {
			case 0:
				w.outage = until
			case 1:
				k.cut = until
			case 2:
				if k != leader {
					k.frozen = until
				}
			}
			w.run(w.some(20 * time.Second))
		}
		require.Equal(t, 1, w.folder.term, "seed %d", seed)

		// After any faults, one task leads within a bound, and keeps its term.
		for living, n := len(w.tasks), 0; n < 10; n++ {
			k, until := some(), w.now+w.some(30*time.Second)
			if l := w.folder.leader; l >= 0 && w.random.IntN(2) == 0 {
				k = w.tasks[l]
			}
			switch w.random.IntN(4) {
			case 0:
				w.outage = until
			case 1:
				k.cut = until
			case 2:
				k.frozen = until
			case 3:
				if living > 1 && !k.dead {
					k.dead, living = true, living-1
				}
			}
			w.run(w.some(10 * time.Second))
		}
		w.run(30 * time.Second) // until the last fault has ended
		w.noisy = false
		w.run(Startup + 5*time.Second)
		term := w.leader().leads
		w.noisy = true
		w.run(time.Minute)
		require.Equal(t, term, w.leader().leads, "seed %d", seed)
	}
}
