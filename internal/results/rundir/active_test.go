package rundir

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// The address of a cluster may hold a token, so nobody else reads it, whatever a killed run left there.
func TestTheAddressIsTheUsersAlone(t *testing.T) {
	out := t.TempDir()
	path, c := filepath.Join(out, clusterName), Cluster{NATS: "nats://token@127.0.0.1:4222", Group: "g"}
	require.NoError(t, os.WriteFile(path, nil, 0o644))
	require.NoError(t, c.Publish(out))
	info, err := os.Stat(path)
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o600), info.Mode().Perm())
	found, err := ReadCluster(out)
	require.NoError(t, err)
	require.Equal(t, c, found)

	require.NoError(t, Withdraw(out))
	_, err = ReadCluster(out)
	require.ErrorContains(t, err, "no run is active")
}
