package workerprocess

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
)

var errCard = errors.New("GPU 1 has failed")

// failingGPU fails at a time.
type failingGPU struct {
	engine.Engine
	engine.Watched
	at time.Time
}

func (g failingGPU) Failure() error {
	if time.Now().Before(g.at) {
		return nil
	}
	return errCard
}

func TestAFailedGPUEndsAWorkerThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gpu := failingGPU{at: time.Now().Add(time.Minute)}
		hangs := make(chan struct{})
		defer close(hangs)
		_, err := untilGPUFails(gpu, func() (*int, error) {
			<-hangs
			return nil, nil
		})
		require.ErrorIs(t, err, errCard)
		require.WithinRange(t, time.Now(), gpu.at, gpu.at.Add(5*time.Second))
	})
}
