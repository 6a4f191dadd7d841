package local

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cluster/launch"
)

func TestTheLeaderWaitsForItsFolderUntilTheTimeoutOrASignal(t *testing.T) {
	out := filepath.Join(t.TempDir(), "run")
	o := Runner{Settings: launch.Settings{Timeout: time.Minute}}
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		require.ErrorIs(t, o.awaitFolder(t.Context(), nil, out, silence{}), errUnwritable)
		require.Equal(t, time.Minute, time.Since(began))

		stop := make(chan struct{})
		close(stop)
		require.ErrorIs(t, o.awaitFolder(t.Context(), stop, out, silence{}), launch.ErrStopped)

		time.AfterFunc(30*time.Second, func() { assert.NoError(t, os.Mkdir(out, 0o777)) })
		require.NoError(t, o.awaitFolder(t.Context(), nil, out, silence{}))
	})
	require.NoError(t, os.Remove(out), "the probe leaves no file")
}
