// Package claim keeps two runs from writing one output folder, without file locks, which network file systems and object stores may lack.
//
// A claim is a lease: a file in the folder's Dir that its process renews. A process writes its own claim first and then reads
// all others, so of two processes that start at once, at least one sees the other. The processes of one run share the folder. A
// claim whose process is dead, or that is not renewed for Folder.Expiry, is removed by whoever finds it. A holder whose renewal
// was late therefore reads the other claims again.
//
// A claim is granted once its process has found no claim of another owner, that is of another run. Claims also carry what the
// tasks of a job, the processes that a launcher starts, tell each other about their workers and GPUs.
package claim

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/metrixml/metrix/internal/clock"
)

// Holder is the content of a claim's file. Everybody who can read the output folder can read it.
type Holder struct {
	Name    string    `json:"-"`       // name of the claim's file
	Owner   string    `json:"owner"`   // identifies the run, and is the same for all its processes
	Command string    `json:"command"` // Command and Host only describe the holder in messages
	Host    string    `json:"host"`
	Process process   `json:"process"` // lets others on the same machine see at once that the holder has died
	Granted bool      `json:"granted"` // the holder has found no claim of another owner
	Renewed time.Time `json:"renewed"` // time of the last write, by the holder's clock

	// The following fields play no part in the lease. They are what the processes of a run tell each other.
	Group   string `json:"group,omitempty"`   // the group of the holder's coordinators
	Worker  string `json:"worker,omitempty"`  // the holder's name in the run, if it is a worker
	Workers int    `json:"workers,omitempty"` // number of workers that the holder supervises, if it is a task
	GPUs    int    `json:"gpus,omitempty"`    // number of GPUs that the task adds to its job
	Devices int    `json:"devices,omitempty"` // number of devices that each of the task's workers takes
	Cards   *Cards `json:"cards,omitempty"`   // which GPUs these are; nil if that is not known
	Fault   string `json:"fault,omitempty"`   // why a task has no workers left
	// Progress counts how often the workers of a task have reported progress in a long phase, such as listing the dataset.
	Progress int64 `json:"progress,omitempty"`
}

func (h Holder) String() string {
	return fmt.Sprintf("%s on %s, process %d", h.Command, h.Host, h.Process.PID)
}

// IsThisProcess reports whether the holder is certainly this process. Without a PID namespace, the PID could be that of
// a process on another machine.
func (h Holder) IsThisProcess() bool { return h.Process.Namespace != "" && h.Process == thisProcess() }

// Taken is the error of a folder that another run has claimed.
type Taken struct{ By Holder }

func (t *Taken) Error() string { return "the output folder is claimed by " + t.By.String() }

// Claim is this process's claim on an output folder. A goroutine renews it until it is released or lost. A rival is a claim
// whose holder may not share the folder with this one.
type Claim struct {
	folder       *Folder
	mayShareWith func(Holder) bool       // reports whether another holder may use the folder too
	lifetime     context.Context         // ends when the claim is released, or with a *Taken when it is lost
	end          context.CancelCauseFunc // ends lifetime
	renewer      sync.WaitGroup          // waits for the goroutine of renew

	// expiredRivals has the names of the granted claims that expired while this claim waited. If their holders return, they must give way.
	expiredRivals  sync.Map
	mayHaveExpired atomic.Bool // others may have seen this claim expire, and rivals are not ruled out yet
	granted        atomic.Bool // Acquire has succeeded; unlike ownHolder.Granted, it is read without mu

	mu        sync.Mutex // guards the fields below, and is held while the file is written; Name and Owner never change
	ownHolder Holder     // the content of this claim's file
	writtenAt time.Time  // when the last successful write began
}

// Acquire claims a folder, or returns a *Taken. It blocks for up to Folder.Expiry while it cannot tell whether a process on another host
// is alive. Holders of the same Owner share the folder, and so do those for which shares, if not nil, is true. Release must be called.
func Acquire(ctx context.Context, folder *Folder, me Holder, shares func(Holder) bool) (*Claim, error) {
	me.Name, me.Process = strings.ToLower(rand.Text()[:12]), thisProcess()
	me.Host, _ = os.Hostname() // Only messages show the host, so an error does not matter.
	c := &Claim{folder: folder, ownHolder: me, writtenAt: time.Now()}
	c.mayShareWith = func(h Holder) bool { return h.Owner == me.Owner || shares != nil && shares(h) }
	if err := c.write(ctx); err != nil {
		return nil, err
	}
	// The claim outlives ctx, which limits only the wait. It is renewed already while contend waits, so that it does not expire.
	c.lifetime, c.end = context.WithCancelCause(context.WithoutCancel(ctx))
	c.renewer.Go(c.renew)
	if err := c.contend(ctx); err != nil {
		c.Release()
		return nil, err
	}
	c.Update(func(h *Holder) { h.Granted = true })
	c.granted.Store(true)
	return c, nil
}

// Name returns the claim's unique name.
func (c *Claim) Name() string { return c.ownHolder.Name }

// Update changes what the claim says. If that cannot be written now, a later renewal does it.
func (c *Claim) Update(change func(*Holder)) {
	c.mu.Lock()
	change(&c.ownHolder)
	c.mu.Unlock()
	_ = c.write(c.lifetime)
}

// Guard returns a context that ends, with a *Taken as its cause, if the claim expires and another run takes the folder.
func (c *Claim) Guard(parent context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(parent)
	stop := context.AfterFunc(c.lifetime, func() { cancel(context.Cause(c.lifetime)) })
	return ctx, func() { stop(); cancel(nil) }
}

// Release gives the claim up. If its file cannot be removed, the claim expires.
func (c *Claim) Release() {
	c.end(nil)
	c.renewer.Wait()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(c.lifetime), 2*time.Second)
	defer cancel()
	_, _ = NewObserver(c.folder).All(ctx) // removes the claims of killed processes
	_ = c.folder.remove(ctx, c.ownHolder.Name)
}

// Ended reports whether the claim was released or lost.
func (c *Claim) Ended() bool { return c.lifetime.Err() != nil }

// write stores the claim with a new time of renewal. It sets mayHaveExpired if the last successful write began long ago.
func (c *Claim) write(ctx context.Context) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	began := time.Now()
	c.ownHolder.Renewed = began.UTC()
	text, err := json.Marshal(c.ownHolder)
	if err != nil {
		return err
	}
	err = c.folder.write(ctx, c.ownHolder.Name, text)
	// After a long gap, such as a write that hung, others may have removed the claim as expired, and this write has restored it.
	if time.Since(c.writtenAt) > c.folder.Expiry/2 {
		c.mayHaveExpired.Store(true)
	}
	if err == nil {
		c.writtenAt = began
	}
	return err
}

// renew renews the claim until it ends. A folder that cannot be written for a while does not end a run.
func (c *Claim) renew() {
	tick := time.NewTicker(c.folder.Renewal)
	defer tick.Stop()
	observer := NewObserver(c.folder) // It remembers earlier readings of the claims, and so sees which are no longer renewed.
	for {
		select {
		case <-c.lifetime.Done():
			return
		case <-tick.C:
		}
		// If the claim's file is gone, another run may have taken the folder. That is checked before the write restores the file.
		_, err := c.folder.read(c.lifetime, c.ownHolder.Name)
		if errors.Is(err, fs.ErrNotExist) { // the claim has expired, or the folder was deleted
			c.mayHaveExpired.Store(true)
			c.lookForRivals(observer)
		}
		if c.lifetime.Err() != nil {
			return
		}
		_ = c.write(c.lifetime)
		// If the claim may have expired, rivals are looked for again once the claim is written, and then at every renewal until there
		// is certainly none. The flag is cleared before the search, so that a late write during the search sets it again.
		mustLook := c.mayHaveExpired.Swap(false)
		if mustLook {
			isAlone := c.lookForRivals(observer)
			if !isAlone {
				c.mayHaveExpired.Store(true)
			}
		}
	}
}

// lookForRivals ends the claim if another owner was granted the folder. It reports whether there is certainly no rival. A rival
// that is not granted yet counts too, because it may have missed this claim.
func (c *Claim) lookForRivals(observer *Observer) (isAlone bool) {
	if !c.granted.Load() { // Until then, contend deals with rivals.
		return false
	}
	others, err := observer.All(c.lifetime) // These are all unexpired claims. This claim is among them, and is no rival.
	isAlone = err == nil
	for _, other := range others {
		// A claim that had expired before this one was granted is no rival: its holder has to give way.
		_, givesWay := c.expiredRivals.Load(other.Name)
		if givesWay || c.mayShareWith(other.Holder) {
			continue
		}
		if other.Granted {
			c.end(&Taken{other.Holder})
		}
		isAlone = false
	}
	return isAlone
}

// contend returns once no other owner has a claim. Of two claims that are not granted yet, the one whose Owner sorts first wins.
func (c *Claim) contend(ctx context.Context) error {
	observer := NewObserver(c.folder)
	for {
		all, err := observer.All(ctx) // All removes the expired claims, and returns the others.
		if err != nil {
			return err
		}
		undecidedRivals := 0
		for _, other := range all {
			if other.Name == c.ownHolder.Name || c.mayShareWith(other.Holder) {
				continue
			}
			// Alive says that the rival's process runs on this machine, or was seen to renew its claim. Any other rival is waited for, until
			// it proves alive, expires or gives way.
			if other.Alive && (other.Granted || cmp.Less(other.Owner, c.ownHolder.Owner)) {
				return &Taken{other.Holder}
			}
			// A granted rival comes here only if it is not known to be alive. The loop can succeed only after that claim is gone, so
			// it is recorded as expired already now.
			if other.Granted {
				c.expiredRivals.Store(other.Name, true)
			}
			undecidedRivals++
		}
		if undecidedRivals == 0 {
			return nil
		}
		if err := clock.Sleep(ctx, c.folder.Renewal/4); err != nil {
			return err
		}
	}
}
