package simstore

import (
	"sync"
	"time"

	"github.com/metrixml/metrix/internal/numeric/random"
)

// AnyService returns Amazon, Google, a store that rejects conditions, or either kind of Ceph, by turns.
func AnyService(seed uint64) Service {
	old := Amazon()
	old.Conditions = Rejected
	return []Service{Amazon(), Google(), old, Ceph(), VersionedCeph()}[seed%5]
}

// Disturb injects faults as clients make requests, with a probability of 1 in odds(request), until calm is called. It sets
// Store.Delay, which is called for every request, but delays none. A fault either kills the client, or freezes it, or is one of the
// other kinds, for that client or for the whole store. Apart from a kill, it lasts for up to longest.
func (s *Store) Disturb(trace *Trace, seed uint64, longest time.Duration, odds func(Request) int) (calm func()) {
	var mu sync.Mutex
	dice := random.Of(seed, 0, 1)
	calmed := false
	s.Delay = func(r Request) time.Duration {
		mu.Lock()
		defer mu.Unlock()
		if calmed || dice.IntN(odds(r)) > 0 {
			return 0
		}
		// Any kind of fault but Frozen is drawn here, since Frozen is the last kind.
		fault := Fault(dice.IntN(int(Frozen)))
		d := time.Duration(dice.Float64() * float64(longest))
		victim, fail := r.Client, r.from.Fail // r.Client is the name of the client r.from.
		// Of ten faults, two kill the client, one hits the whole store, two hit only the client, and five freeze the client.
		switch dice.IntN(10) {
		case 0, 1:
			trace.Printf("%s is killed before %s %s", victim, r.Verb, r.Name)
			r.from.Kill()
			return 0
		case 2:
			victim, fail = "the store", s.Fail
		case 3, 4: // The drawn fault hits the client, as set above.
		default:
			fault = Frozen
		}
		trace.Printf("%s is %v for %.0f s before %s %s", victim, fault, d.Seconds(), r.Verb, r.Name)
		fail(fault, d)
		return 0
	}
	// calm waits until the faults that have begun are over.
	return func() {
		mu.Lock()
		calmed = true
		mu.Unlock()
		<-time.After(longest)
	}
}

func (f Fault) String() string {
	return [faultKinds]string{"unavailable", "silent", "unanswered", "slow", "frozen"}[f]
}
