package command

import (
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cli"
)

func TestARunWithoutRestartsSaysHowToContinue(t *testing.T) {
	trains(t)
	w := newWorkspace(t)
	out := filepath.Join(w.dir, "run")
	k := w.startTask(t, nil, out, "--set", endless, "--workers=1", "--max-restarts=0")
	waitForStep(t, out, 1)
	workers := chaosTask{task: k}.workers()
	require.Len(t, workers, 1)
	require.NoError(t, syscall.Kill(workers[0], syscall.SIGKILL))
	text := k.ends(cli.ExitFailure)
	require.Contains(t, text, "no restarts are left (--max-restarts)")
	require.Contains(t, text, "repeat the command with --resume")
}
