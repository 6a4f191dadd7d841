package workerprocess

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/results/claim"
)

func TestAWorkerNamesTheGPUThatAnotherHasTaken(t *testing.T) {
	folder := claim.OnDisk(t.TempDir())
	said := func(worker string, gpu int, uuids ...string) string {
		me := claim.Holder{Owner: "run", Worker: worker, Cards: &claim.Cards{UUIDs: uuids, Takes: []int{gpu}}}
		c, err := claim.Acquire(t.Context(), folder, me, nil)
		require.NoError(t, err)
		t.Cleanup(c.Release)
		var log strings.Builder
		p := Process{Host: "node", log: slog.New(slog.NewTextHandler(&log, nil))}
		p.warnOfSharedGPUs(t.Context(), folder, me, []api.MemberStatus{{Member: api.Member{Worker: "first"}}})
		return log.String()
	}
	require.Empty(t, said("first", 0, "a", "b"))
	require.Empty(t, said("second", 0, "c"))
	require.Contains(t, said("third", 1, "b", "a"), "GPU 1 on node (UUID a) has 2 workers")
}
