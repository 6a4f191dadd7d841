package claim

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"time"
)

// skew is how far the clocks of two hosts may differ. An older claim has expired, without waiting for its renewal.
const skew = 5 * time.Minute

// Seen is a claim that has not expired.
type Seen struct {
	Holder
	Alive  bool          // its process runs on this machine, or was seen to renew it
	Silent time.Duration // for how long it has not changed while it was observed
	looked time.Time
}

// Observer tells live claims from expired ones by looking at them repeatedly. It is for one goroutine.
type Observer struct {
	folder *Folder
	seen   map[string]Seen
}

// NewObserver returns one that has seen nothing yet.
func NewObserver(folder *Folder) *Observer { return &Observer{folder, map[string]Seen{}} }

// All returns the claims that have not expired, and removes the others.
func (o *Observer) All(ctx context.Context) (all []Seen, err error) {
	names, err := o.folder.files.list(ctx)
	for _, name := range names {
		if s, ok := o.One(ctx, name); ok {
			all = append(all, s)
			continue
		}
		_ = o.folder.files.remove(ctx, name) // it counts for nothing either way
	}
	return all, err
}

// One returns a claim, if it is there and has not expired. A claim that cannot be read counts as unchanged.
func (o *Observer) One(ctx context.Context, name string) (_ Seen, ok bool) {
	text, err := o.folder.files.read(ctx, name)
	if errors.Is(err, fs.ErrNotExist) {
		return Seen{}, false
	}
	s, known := o.seen[name]
	if known { // time in which this process or the file system stood still does not count
		s.Silent += min(time.Since(s.looked), o.folder.Renewal)
	}
	if h, invalid := parse(text); err == nil && invalid == nil {
		if !s.Renewed.IsZero() && !h.Renewed.Equal(s.Renewed) {
			s.Alive, s.Silent = true, 0
		}
		s.Holder = h
	}
	s.Name, s.looked = name, time.Now()
	o.seen[name] = s
	if runs, certain := s.Process.runs(); certain {
		s.Alive = runs
		return s, runs
	}
	old := !s.Alive && !s.Renewed.IsZero() && time.Since(s.Renewed) > skew
	return s, !old && s.Silent < o.folder.Expiry
}

func parse(text []byte) (h Holder, err error) {
	err = json.Unmarshal(text, &h)
	return h, err
}
