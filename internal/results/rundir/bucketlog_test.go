package rundir

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/storage/simstore"
	"github.com/metrixml/metrix/run"
)

// An upload of the log is overtaken in a store without conditional writes, and its writer is closed. The first repair is overtaken too.
func TestAClosedWriterRepairsTheLogThatItHasCut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		service := simstore.New(simstore.Google(), 0)
		steps := func() []run.Step {
			out := t.TempDir()
			require.NoError(t, service.Export(out))
			return stepsIn(t, out)
		}
		late, current := simulatedWriter(t, service, "late"), simulatedWriter(t, service, "current")
		overtaking := []Batch{evaluated(3, logged(t, 1, 1, 2, 3)), evaluated(4, logged(t, 1, 1, 2, 3, 4))}
		service.Delay = func(r simstore.Request) time.Duration {
			if r.Client != "late" || !r.Changes() || len(overtaking) == 0 {
				return 0
			}
			store(t, current, overtaking[0])
			overtaking = overtaking[1:]
			return 2 * time.Second
		}
		service.Served = func(r simstore.Request, _ int) {
			if r.Client == "late" && r.Changes() {
				late.Close()
			}
		}
		_, err := late.Store(Batch{Progress: Progress{Step: 1, Lines: logged(t, 1, 1)}})
		require.Error(t, err)
		require.Equal(t, []run.Step{1}, steps())
		require.NoError(t, late.RepairLog(time.Minute))
		require.Equal(t, []run.Step{1, 2, 3, 4}, steps())
	})
}
