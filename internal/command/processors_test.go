package command

import (
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/numeric/processors"
)

func TestAWorkerOnAllCoresHasASpareProcessor(t *testing.T) {
	t.Setenv("GOMAXPROCS", "")
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	runtime.SetDefaultGOMAXPROCS()
	cores := processors.Cores() // as the worker counts them
	w := newWorkspace(t)
	address, out := freeAddresses(t, 1)[0], filepath.Join(w.dir, "run")
	startByHand(t, w, 1).worker("w0", out, "--set", endless, "--min-workers", "1", "--threads", fmt.Sprint(cores), "--http", address)
	waitForStep(t, out, 1)

	answer, err := http.Get("http://" + address + "/metrics")
	require.NoError(t, err)
	defer answer.Body.Close()
	metrics, err := io.ReadAll(answer.Body)
	require.NoError(t, err)
	require.Contains(t, string(metrics), fmt.Sprintf("\ngo_sched_gomaxprocs_threads %d\n", cores+1))
}
