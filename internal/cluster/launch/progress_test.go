package launch

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/results/claim"
)

func TestTheProgressOfAWorkerReachesTheLeader(t *testing.T) {
	w := &workers{}
	log := workerLog(&tailWriter{to: full{}, relay: w.relay})
	log.Info("waiting for the coordinator")
	progress.Log(log)(progress.Status{What: "shards listed", Done: 1, Total: 9, Elapsed: time.Minute})
	var task claim.Holder
	w.describe(&task)
	require.EqualValues(t, 1, sumProgressReports([]claim.Holder{task}))
}
