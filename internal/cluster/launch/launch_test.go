package launch

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/recipe"
)

// full is a disk without room.
type full struct{}

func (full) Write([]byte) (int, error) { return 0, errors.New("no space left on device") }

// A worker's log on a full disk must not end the worker: an error here would close the pipe that it writes to.
func TestALogThatCannotBeWritten(t *testing.T) {
	w := &tailWriter{to: full{}}
	n, err := fmt.Fprintln(w, "hello")
	require.NoError(t, err)
	require.Equal(t, 6, n)
	require.Equal(t, "hello", w.last())
}

func TestWorkersOfAMachineGetPortsOfTheirOwn(t *testing.T) {
	for addr, want := range map[string]string{":9090": ":9092", "127.0.0.1:80": "127.0.0.1:82", "[::1]:80": "[::1]:82", ":0": "", "": "", "9090": ""} {
		require.Equal(t, want, nextAddress(addr, 2), addr)
	}
}

// A worker that is stopped before it listens to signals is no failure: Ctrl-C in the first moments of a run.
func TestStoppedBeforeItListens(t *testing.T) {
	p := &process{cmd: exec.Command("sleep", "60")}
	require.NoError(t, p.cmd.Start())
	p.stop()
	require.Error(t, p.cmd.Wait())
	require.Equal(t, cli.ExitInterrupted, p.code())
}

// TestMain makes the test binary be a worker that waits to be stopped, or left alone, where it is started as one.
func TestMain(m *testing.M) {
	if os.Getenv(cli.SupervisedEnv) != "" {
		<-cli.Leashed()
		os.Exit(cli.ExitFailure)
	}
	os.Exit(m.Run())
}

// A worker whose companion died before the run began, and is not replaced, does not wait for it.
func TestTooFewWorkersToBegin(t *testing.T) {
	ctx, dir, r := t.Context(), t.TempDir(), recipe.Default()
	r.Workers = 2
	c, err := Start(ctx, Options{Out: dir})
	require.NoError(t, err)
	defer func() { require.NoError(t, c.Close()) }()
	require.NoError(t, c.Client.Create(ctx, api.Spec{Run: "tiny", Recipe: r.Canonical(), Hash: r.Hash(), Shards: r.Batch.Shards, MinWorkers: 2}))
	w := newWorkers(&Run{ID: "tiny", Recipe: r, Out: dir}, c, share{count: 2})
	defer w.close()
	require.NoError(t, w.start(0))
	require.NoError(t, w.start(1))
	w.live[1].kill()
	err = w.wait(ctx, nil, blank{})
	require.ErrorContains(t, err, "only 1 of the 2 workers that the run needs to start are left: worker-1 was killed")
}

// blank is a screen that shows nothing.
type blank struct{}

func (blank) Update(*api.RunStatus, int64) {}
func (blank) Note(string)                  {}
