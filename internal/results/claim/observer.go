package claim

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"time"

	"github.com/metrixml/metrix/internal/clock"
)

// outdatedAfter is the age, by this host's clock, from which a claim is probably that of a dead process.
const outdatedAfter = 5 * time.Minute

// outdatedRenewals is the number of renewal intervals for which Folder.Active watches an outdated claim.
const outdatedRenewals = 3

// Seen is a claim that has not expired.
type Seen struct {
	Holder
	Alive  bool          // the claim's process runs on this machine, or was seen to renew the claim
	Silent time.Duration // how long the claim has been observed without a change
	looked time.Time     // when the claim was last read
}

// Outdated reports whether the claim's process is probably dead. The holder's clock may just be behind, so this is no reason
// to remove the claim.
func (s Seen) Outdated() bool {
	return !s.Alive && !s.Renewed.IsZero() && time.Since(s.Renewed) > outdatedAfter
}

// Observer tells live claims from expired ones by reading them repeatedly, so it does not depend on the clocks of other hosts.
// It is not safe for concurrent use.
type Observer struct {
	folder *Folder
	seen   map[string]Seen
}

// NewObserver returns an observer that has seen no claim yet.
func NewObserver(folder *Folder) *Observer { return &Observer{folder, map[string]Seen{}} }

// All returns the claims that have not expired, and removes the others.
func (o *Observer) All(ctx context.Context) (all []Seen, err error) {
	names, err := o.folder.list(ctx)
	for _, name := range names {
		s, ok := o.One(ctx, name)
		switch {
		case ok:
			all = append(all, s)
		case s.Name == "": // The claim was absent, and its holder may have written it again since.
		default:
			_ = o.folder.remove(ctx, name) // an expired claim counts for nothing either way
		}
	}
	return all, err
}

// One returns a claim, or the zero value if it is absent. ok says that it is there and has not expired. A claim that cannot be read or
// parsed counts as unchanged.
func (o *Observer) One(ctx context.Context, name string) (_ Seen, ok bool) {
	text, readErr := o.folder.read(ctx, name)
	if errors.Is(readErr, fs.ErrNotExist) {
		return Seen{}, false
	}
	s, known := o.seen[name]
	// A look adds at most one interval of renewal, so that time in which this process or the file system was stalled does not count.
	if known {
		s.Silent += min(time.Since(s.looked), o.folder.Renewal)
	}
	if h, parseErr := parse(text); readErr == nil && parseErr == nil {
		// A changed time of renewal proves that the holder is alive. The times are only compared for equality.
		if !s.Renewed.IsZero() && !h.Renewed.Equal(s.Renewed) {
			s.Alive, s.Silent = true, 0
		}
		s.Holder = h
	}
	s.Name, s.looked = name, time.Now()
	o.seen[name] = s
	// Where this machine can tell whether the process runs, that decides. Otherwise the length of the claim's silence does.
	if runs, certain := s.Process.runs(); certain {
		s.Alive = runs
		return s, runs
	}
	return s, s.Silent < o.folder.Expiry
}

// Active returns a process that seems to have a claim, or nil. If all claims are outdated, it watches them for a few renewals.
func (f *Folder) Active(ctx context.Context) *Holder {
	const looksPerRenewal = 4
	observer := NewObserver(f)
	for look := 0; ; look++ {
		all, _ := observer.All(ctx) // a folder that cannot be read has no claims
		for _, s := range all {
			if !s.Outdated() {
				return &s.Holder
			}
		}
		if len(all) == 0 || look == outdatedRenewals*looksPerRenewal {
			return nil
		}
		if clock.Sleep(ctx, f.Renewal/looksPerRenewal) != nil {
			return &all[0].Holder // The watch was cut short, so the claim may still be alive.
		}
	}
}

// Remove removes a claim that this process has released. A claim that was released during an outage is still there, and
// counts as alive for as long as the process runs.
func (f *Folder) Remove(ctx context.Context, h Holder) error { return f.remove(ctx, h.Name) }

func parse(text []byte) (h Holder, err error) {
	err = json.Unmarshal(text, &h)
	return h, err
}
