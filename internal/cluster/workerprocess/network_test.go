package workerprocess

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/engine/nccl"
)

func TestAStatedAddressReachesNCCL(t *testing.T) {
	t.Setenv("NCCL_DEBUG", "INFO") // so that the worker leaves the log alone
	t.Setenv("NCCL_CONF_FILE", os.DevNull)
	t.Setenv(nccl.EnvInterface, "")
	if nccl.OnlyInterface("lo") == "" {
		t.Skip("this machine's configuration names an interface")
	}
	for _, c := range []struct {
		Process
		want string
	}{
		{Process{Transport: cli.TransportNCCL}, "^$"},
		{Process{Address: "127.0.0.1"}, "^$"},
		{Process{Transport: cli.TransportNCCL, Address: "127.0.0.1"}, "^=lo0?$"},
	} {
		require.NoError(t, c.prepareNCCL(t.Context()))
		require.Regexp(t, c.want, os.Getenv(nccl.EnvInterface))
	}
}

func TestAWorkerWithoutCertificatesGuardsItsConnections(t *testing.T) {
	require.NotEmpty(t, new(Process).natsOptions(nil))
	require.Empty(t, (&Process{Insecure: true}).natsOptions(nil))
	require.Empty(t, (&Process{Transport: cli.TransportTCP}).natsOptions(nil))
}
