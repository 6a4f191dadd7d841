package rendezvous

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestEachCommandOfAStepRunsOnce(t *testing.T) {
	for _, c := range []struct {
		commands []string
		want     []bool
	}{
		{[]string{"a", "a", "a"}, []bool{true, false, false}},
		{[]string{"a", "b", "c"}, []bool{true, true, true}},
		{[]string{"a", "b", "b"}, []bool{true, true, false}},
	} {
		synctest.Test(t, func(t *testing.T) {
			dir := t.TempDir()
			ran := make([]bool, len(c.commands))
			var tasks sync.WaitGroup
			for rank, command := range c.commands {
				tasks.Go(func() {
					<-time.After(time.Duration((rank+1)%3) * time.Second) // the last rank starts first
					for round := range 2 {
						result := fmt.Append(nil, command, round)
						answer := Job{Launcher: Slurm, ID: "step", Size: 3, Rank: rank}.Once(t.Context(), dir, []string{command}, func() []byte {
							ran[rank] = true
							<-time.After(time.Minute)
							return result
						})
						assert.True(t, ran[rank] || bytes.Equal(result, answer), "task %d gets %q", rank, answer)
					}
				})
			}
			tasks.Wait()
			require.Equal(t, c.want, ran)
			left, err := os.ReadDir(dir)
			require.NoError(t, err)
			require.Empty(t, left)
		})
	}
}

func TestATaskDoesNotWaitForADeadOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, start := request{rank: 1, folder: t.TempDir()}, time.Now()
		require.NoError(t, os.WriteFile(filepath.Join(r.folder, "0.killed"), nil, 0o666))
		require.Nil(t, r.awaitAnswer(t.Context(), start))
		require.WithinDuration(t, start.Add(onceSilence), time.Now(), time.Second)
	})
}
