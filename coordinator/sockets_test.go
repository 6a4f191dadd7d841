package coordinator

import (
	"context"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/cluster/natsd"
)

// startReal starts the single node n0 in real time, and returns when it leads.
func startReal(t testing.TB, cfg Config) (*Node, *api.Client) {
	server, err := natsd.Start(natsd.Options{})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, server.Close()) })
	cfg.ID = "n0"
	cfg.Group = "test"
	cfg.NATS, err = nats.Connect(server.URL(), nats.Timeout(patience))
	require.NoError(t, err)
	t.Cleanup(cfg.NATS.Close)
	node, err := Start(t.Context(), cfg)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, node.Close()) })
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	client := api.Dial(cfg.NATS, cfg.Group)
	_, err = client.Status(ctx)
	require.NoError(t, err)
	return node, client
}
