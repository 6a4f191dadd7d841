package simstore

import (
	"bytes"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/storage/bucket"
)

const multipart = 8<<20 + 1

func open(t *testing.T, c *Client) *bucket.Folder {
	folder, err := bucket.Open(c.Context(t.Context()), "sim://bucket")
	require.NoError(t, err)
	return folder
}

// overtaken starts a write, lets another client write the object meanwhile, and returns the error of the first.
func overtaken(t *testing.T, s *Store, write func(*bucket.Folder) error) error {
	s.Delay = func(r Request) time.Duration {
		if r.Client == "slow" && r.Changes() {
			return time.Minute
		}
		return 0
	}
	ended := make(chan error)
	slow := open(t, s.Client("slow"))
	go func() { ended <- write(slow) }()
	<-time.After(time.Second)
	require.NoError(t, open(t, s.Client("fast")).WriteSmall(t.Context(), "a", []byte("fast")))
	return <-ended
}

func TestConditionalWrites(t *testing.T) {
	for _, service := range []Service{{}, {Conditions: Ignored}, {Conditions: Rejected}, Ceph(), VersionedCeph()} {
		conditions := service.Conditions
		for _, size := range []int{1, multipart} {
			synctest.Test(t, func(t *testing.T) {
				ctx, s := t.Context(), New(service, 1)
				folder, content := open(t, s.Client("")), make([]byte, size)
				require.Equal(t, conditions == Enforced, folder.HasConditionalWrites(ctx))
				require.NoError(t, folder.WriteIf(ctx, "a", []byte("first"), bucket.Absent))
				require.ErrorIs(t, folder.WriteIf(ctx, "a", content, bucket.Absent), bucket.ErrChanged)
				_, version, err := folder.ReadVersion(ctx, "a", 5)
				require.NoError(t, err)
				err = overtaken(t, s, func(f *bucket.Folder) error { return f.WriteIf(ctx, "a", content, version) })
				if conditions != Ignored { // After a refusal, the writer looks at the object again.
					require.ErrorIs(t, err, bucket.ErrChanged)
					content = []byte("fast")
				} else {
					require.NoError(t, err)
				}
				require.True(t, bytes.Equal(content, s.Snapshot()["a"]))
			})
		}
	}
}

func TestAConditionalWriteWhoseAnswerIsLostSucceeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(Amazon(), 1)
		s.Served = func(r Request, status int) {
			if r.Changes() && status == 200 {
				s.Fail(Unanswered, time.Second)
			}
		}
		require.NoError(t, open(t, s.Client("")).WriteIf(t.Context(), "a", nil, bucket.Absent))
	})
}

func TestAnUploadThatALaterOneBeatsEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, start := New(Amazon(), 1), time.Now()
		err := overtaken(t, s, func(f *bucket.Folder) error { return f.WriteSmall(t.Context(), "a", make([]byte, multipart)) })
		require.NoError(t, err)
		require.Less(t, time.Since(start), 62*time.Second)
		require.Equal(t, 4, len(s.Snapshot()["a"]))
	})
}

func TestLimitsAndPages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(Google(), 1)
		var throttled atomic.Int64
		s.Served = func(_ Request, status int) {
			if status == 429 {
				throttled.Add(1)
			}
		}
		folder := open(t, s.Client(""))
		var writers sync.WaitGroup
		for i := range 1050 {
			writers.Go(func() { assert.NoError(t, folder.WriteSmall(t.Context(), fmt.Sprint(i), []byte("x"))) })
		}
		writers.Wait()
		require.EqualValues(t, 50, throttled.Load())
		all, err := folder.Objects(t.Context(), "")
		require.NoError(t, err)
		require.Len(t, all, 1050)
		require.EqualValues(t, 1, all[1049].Size)
		for range 2 {
			require.NoError(t, folder.WriteSmall(t.Context(), "a", nil))
		}
		require.EqualValues(t, 51, throttled.Load())
	})
}

func TestOutagesAndKills(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(Amazon(), 1)
		for _, fault := range []Fault{Unavailable, Silent} {
			c := s.Client("")
			c.Fail(fault, time.Hour)
			require.ErrorIs(t, open(t, c).WriteSmall(t.Context(), "a", nil), bucket.ErrAway)
		}
		c := s.Client("")
		c.Kill()
		require.Error(t, open(t, c).WriteSmall(t.Context(), "a", nil))
		require.Empty(t, s.Snapshot())
	})
}
