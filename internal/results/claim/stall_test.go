package claim

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/storage/vfs"
)

// mount is one node's view of the claims, in which the processes of all holders are on other machines.
type mount struct {
	vfs.Folder
	stall    atomic.Int64 // nanoseconds for which the next write hangs
	unlisted atomic.Bool  // listings fail
}

func (m *mount) WriteFile(ctx context.Context, name string, text []byte) error {
	time.Sleep(time.Duration(m.stall.Swap(0)))
	return m.Folder.WriteFile(ctx, name, bytes.Replace(text, []byte(`"namespace":"`), []byte(`"namespace":"far`), 1))
}

func (m *mount) List(ctx context.Context, dir string) ([]vfs.Entry, error) {
	if m.unlisted.Load() {
		return nil, errors.New("the server is away")
	}
	return m.Folder.List(ctx, dir)
}

// holdOnNode claims a folder through a mount of its own, and returns the context that the claim guards.
func holdOnNode(t *testing.T, out, owner string) (*mount, context.Context) {
	f := OnDisk(out)
	m := &mount{Folder: f.files}
	f.files = m
	c, err := Acquire(t.Context(), f, Holder{Owner: owner}, nil)
	require.NoError(t, err)
	t.Cleanup(c.Release)
	ctx, cancel := c.Guard(t.Context())
	t.Cleanup(cancel)
	return m, ctx
}

func TestAfterAStallOnlyTheLaterHolderContinues(t *testing.T) {
	for name, meanwhile := range map[string]func(first, second *mount){
		"one stalls":         func(_, _ *mount) {},
		"both stall":         func(_, second *mount) { second.stall.Store(int64(52 * time.Second)) },
		"listings fail, too": func(first, _ *mount) { first.unlisted.Store(true) },
	} {
		synctest.Test(t, func(t *testing.T) {
			out := t.TempDir()
			first, earlier := holdOnNode(t, out, "a")
			first.stall.Store(int64(time.Minute))
			time.Sleep(2 * time.Minute)
			require.NoError(t, earlier.Err(), "a stall without a rival ends nothing")

			first.stall.Store(int64(time.Minute))
			time.Sleep(2 * time.Second)
			second, later := holdOnNode(t, out, "b")
			meanwhile(first, second)
			time.Sleep(time.Minute)
			first.unlisted.Store(false)
			time.Sleep(2 * time.Second)
			require.ErrorAs(t, context.Cause(earlier), new(*Taken), name)
			require.NoError(t, later.Err(), name)
		})
	}
}

// missedByReads is a folder whose claims are absent when they are read, and written again right afterwards.
type missedByReads struct{ vfs.Folder }

func (missedByReads) ReadFile(context.Context, string, int64) ([]byte, string, error) {
	return nil, "", fs.ErrNotExist
}

func TestAClaimThatWasAbsentForAMomentIsNotRemoved(t *testing.T) {
	both(t, func(t *testing.T, f *Folder) {
		plant(t, f, Holder{})
		f.files = missedByReads{f.files}
		all, err := NewObserver(f).All(t.Context())
		require.NoError(t, err)
		require.Empty(t, all)
		names, err := f.list(t.Context())
		require.NoError(t, err)
		require.Equal(t, []string{"other"}, names)
	})
}
