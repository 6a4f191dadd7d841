package parts

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestOneProcessDoesTheWorkOfAll(t *testing.T) {
	failure := errors.New("no labels")
	for name, c := range map[string]struct {
		state func() string
		err   error
		works int32
	}{
		"the others wait":            {works: 1},
		"they learn of its failure":  {err: failure, works: 1},
		"stalled work is taken over": {state: func() string { return "7" }, works: 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				folder := tempFolder(t)
				var works atomic.Int32
				var done atomic.Bool
				ended := make(chan error)
				process := func(owner string) {
					once := Once{Folder: folder, Mark: "mark", Owner: owner, State: c.state, Done: func(context.Context) bool { return done.Load() }}
					ended <- once.Do(t.Context(), func() error {
						works.Add(1)
						<-time.After(40 * time.Second)
						done.Store(c.err == nil)
						return c.err
					})
				}
				go process("task 0")
				go process("task 1")
				for range 2 {
					require.Contains(t, fmt.Sprint(<-ended), fmt.Sprint(c.err))
				}
				require.Equal(t, c.works, works.Load())
				go process("task 2")
				require.ErrorIs(t, <-ended, c.err, "a later command tries failed work again")
			})
		})
	}
}
