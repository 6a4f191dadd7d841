package claim

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/testenv"
)

func TestMain(m *testing.M) { os.Exit(testenv.RunWithoutLeaks(m)) }

// both runs a test on a disk and in an object store, with short leases.
func both(t *testing.T, test func(t *testing.T, f *Folder)) {
	store, err := bucket.Open(t.Context(), "file://"+t.TempDir())
	require.NoError(t, err)
	defer store.Close()
	for name, f := range map[string]*Folder{"disk": OnDisk(t.TempDir()), "store": InStore(store, "run")} {
		f.Renewal, f.Expiry = 20*time.Millisecond, time.Hour
		t.Run(name, func(t *testing.T) { test(t, f) })
	}
}

// plant writes the claim of another process.
func plant(t *testing.T, f *Folder, h Holder) {
	t.Helper()
	h.Owner, h.Granted = "other", true
	if h.Renewed.IsZero() {
		h.Renewed = time.Now()
	}
	text, err := json.Marshal(h)
	require.NoError(t, err)
	require.NoError(t, f.write(t.Context(), "other", text))
}

func TestOneOwnerAtATime(t *testing.T) {
	both(t, func(t *testing.T, f *Folder) {
		first, err := Acquire(t.Context(), f, Holder{Owner: "b", Command: "metrix train"}, nil)
		require.NoError(t, err)
		sibling, err := Acquire(t.Context(), f, Holder{Owner: "b", Command: "metrix train"}, nil)
		require.NoError(t, err)
		first.Release()
		_, err = Acquire(t.Context(), f, Holder{Owner: "a"}, nil)
		require.ErrorContains(t, err, fmt.Sprintf("process %d", os.Getpid()))
		guest, err := Acquire(t.Context(), f, Holder{Owner: "a"}, func(h Holder) bool { return h.Command == "metrix train" })
		require.NoError(t, err)
		guest.Release()
		sibling.Release()
		names, err := f.list(t.Context())
		require.NoError(t, err)
		require.Empty(t, names)
	})
}

func TestOfManyAtOnceExactlyOneWins(t *testing.T) {
	both(t, func(t *testing.T, f *Folder) {
		claims, errs := make([]*Claim, 8), make([]error, 8)
		var all sync.WaitGroup
		for i := range claims {
			all.Go(func() { claims[i], errs[i] = Acquire(t.Context(), f, Holder{Owner: fmt.Sprint(i)}, nil) })
		}
		all.Wait()
		winners := 0
		for i, c := range claims {
			if c == nil {
				require.ErrorAs(t, errs[i], new(*Taken))
				continue
			}
			winners++
			c.Release()
		}
		require.Equal(t, 1, winners)
	})
}

func TestClaimsOfTheDeadAreRemoved(t *testing.T) {
	child := exec.Command("true")
	require.NoError(t, child.Run())
	dead, reused := thisProcess(), thisProcess()
	dead.PID, reused.Started = child.Process.Pid, "1"
	both(t, func(t *testing.T, f *Folder) {
		for _, h := range []Holder{{Process: dead}, {Process: reused}, {Renewed: time.Now().Add(-time.Hour)}, {}} {
			if h.Process == (process{}) { // a claim of another host: only such claims take time to expire
				f.Expiry = 5 * f.Renewal
			}
			plant(t, f, h)
			c, err := Acquire(t.Context(), f, Holder{Owner: "next"}, nil)
			require.NoError(t, err)
			c.Release()
		}
	})
}

func TestARenewedClaimOfAnotherHostIsAlive(t *testing.T) {
	both(t, func(t *testing.T, f *Folder) {
		remote, err := Acquire(t.Context(), f, Holder{Owner: "z"}, nil)
		require.NoError(t, err)
		defer remote.Release()
		remote.Update(func(h *Holder) { h.Host, h.Process.Namespace = "far", "another" })
		_, err = Acquire(t.Context(), f, Holder{Owner: "a"}, nil)
		require.ErrorContains(t, err, "on far")
	})
}

// A process that was suspended for longer than its lease must not write beside the next owner.
func TestAnExpiredClaimThatIsTakenEndsItsContext(t *testing.T) {
	both(t, func(t *testing.T, f *Folder) {
		c, err := Acquire(t.Context(), f, Holder{Owner: "suspended"}, nil)
		require.NoError(t, err)
		defer c.Release()
		ctx, cancel := c.Guard(t.Context())
		defer cancel()
		plant(t, f, Holder{Process: thisProcess()})
		require.Eventually(t, func() bool {
			_ = f.remove(t.Context(), c.Name())
			return errors.As(context.Cause(ctx), new(*Taken))
		}, time.Minute, time.Millisecond)
	})
}

func TestAClaimLeavesNothingAndCreatesNoOutputFolder(t *testing.T) {
	out := t.TempDir()
	c, err := Acquire(t.Context(), OnDisk(out), Holder{}, nil)
	require.NoError(t, err)
	c.Release()
	require.NoDirExists(t, filepath.Join(out, Dir))
	_, err = Acquire(t.Context(), OnDisk(filepath.Join(out, "unmounted")), Holder{}, nil)
	require.ErrorIs(t, err, os.ErrNotExist)
}

func FuzzClaim(f *testing.F) {
	f.Add(`{"owner":"a","process":{"pid":-1,"namespace":"x","started":"1"},"granted":true,"renewed":"2026-01-01T00:00:00Z"}`)
	f.Add(`{"owner":`)
	f.Fuzz(func(t *testing.T, text string) {
		folder := OnDisk(t.TempDir())
		require.NoError(t, folder.write(t.Context(), "other", []byte(text)))
		all, err := NewObserver(folder).All(t.Context())
		require.NoError(t, err)
		for _, s := range all {
			require.False(t, s.Alive, "one look at a claim of no process of this machine")
		}
	})
}
