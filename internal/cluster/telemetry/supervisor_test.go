package telemetry

import (
	"fmt"
	"net"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/testenv/proxytest"
)

func TestASupervisorServesItsProgressWhileNoWorkerHasTheAddress(t *testing.T) {
	address := proxytest.Reserve(t).String()
	s, err := Supervise(t.Context(), address, "pod")
	require.NoError(t, err)
	serves := func() {
		t.Helper()
		progress.Advance()
		_, body := get(t, "http://"+address+"/metrics")
		require.Regexp(t, fmt.Sprintf(`(?m)^metrix_progress_total\{.*\} %d$`, progress.Advances()), body)
		require.NotContains(t, body, "metrix_steps_total", "panels count workers by it")
	}
	take := func() net.Listener {
		t.Helper()
		l, err := net.Listen("tcp", address)
		require.NoError(t, err)
		return l
	}
	serves()
	code, _ := get(t, "http://"+address+"/healthz")
	require.Equal(t, http.StatusNotFound, code, "a startup probe waits for the worker")

	resume := s.Pause()
	require.NoError(t, take().Close())
	resume()
	serves()

	resume = s.Pause()
	hanging := take()
	resume()
	require.NoError(t, hanging.Close())

	resume = s.Pause()
	s.Close()
	resume()
	require.NoError(t, take().Close())
}
