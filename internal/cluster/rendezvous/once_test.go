package rendezvous

import (
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"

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
					runs, done := Job{Launcher: Slurm, ID: "step", Size: 3, Rank: rank}.Once(t.Context(), dir, []string{command})
					ran[rank] = runs
					if runs {
						done()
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
