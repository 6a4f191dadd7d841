package command

import (
	"fmt"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cli"
)

// Of two pods, one stays pending until the other has finished the run.
func TestAPendingPodBlocksNobodyAndSucceedsLater(t *testing.T) {
	w := newWorkspace(t)
	out := filepath.Join(w.dir, "job")
	pod := func(rank int, timeout string) task {
		return w.startTask(t, []string{"PET_NNODES=2", fmt.Sprint("PET_NODE_RANK=", rank)}, out, "--address=lo", "--set=train.steps=2", "--timeout", timeout)
	}
	require.Contains(t, pod(0, "10s").ends(cli.ExitOK), "training begins without the others")
	late := pod(1, "1h").ends(cli.ExitOK)
	require.Contains(t, late, "had already finished")
	require.NotContains(t, late, "training begins without the others")
}

// The failure leaves nothing that a restart of the pod would take for a run to resume.
func TestALonePodOfAHigherRankBeginsNoRun(t *testing.T) {
	w := newWorkspace(t)
	out := filepath.Join(w.dir, "job")
	for range 2 {
		pod := w.startTask(t, []string{"PET_NNODES=2", "PET_NODE_RANK=1"}, out, "--address=lo", "--set=train.steps=2", "--timeout=4s")
		require.Contains(t, pod.ends(cli.ExitFailure), "on a volume that they share, or raise --timeout")
	}
}

func TestThePodsOfAnElasticJobMeet(t *testing.T) {
	w := newWorkspace(t)
	out := filepath.Join(w.dir, "job")
	pod := func() task { return w.startTask(t, []string{"PET_NNODES=2:10"}, out, "--address=lo", "--set", endless) }
	pods := []task{pod(), pod()}
	waitForStep(t, out, 1)
	waitForWorkers(t, out, 2)
	for _, k := range pods {
		require.NoError(t, k.Process.Signal(syscall.SIGTERM))
	}
	for _, k := range pods {
		k.ends(cli.ExitInterrupted)
	}
	require.EqualValues(t, lastStep(t, out), savedStep(out))
}
