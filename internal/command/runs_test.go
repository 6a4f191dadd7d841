package command

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/coordinator"
	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/cluster/natsd"
	"github.com/metrixml/metrix/run"
)

// coordinated starts a coordinator in this process. Workers that joined stay members, however slow the machine is.
func coordinated(t *testing.T) (url string, client *api.Client) {
	t.Helper()
	server, err := natsd.Start(natsd.Options{})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, server.Close()) })
	nc, err := server.Connect()
	require.NoError(t, err)
	t.Cleanup(nc.Close)
	node, err := coordinator.Start(context.Background(), coordinator.Config{ID: "c0", Group: cli.DefaultGroup, NATS: nc, Lease: time.Hour})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, node.Close()) })
	return server.URL(), api.Dial(nc, cli.DefaultGroup)
}

// Runs are listed and removed; one that is not there is a sentence.
func TestRunsAreListedAndRemoved(t *testing.T) {
	url, client := coordinated(t)
	require.NoError(t, client.Create(t.Context(), api.Spec{Run: "old", Hash: "h", Shards: 1}))
	require.NoError(t, client.Create(t.Context(), api.Spec{Run: "new", Hash: "h", Shards: 1}))

	long := run.ID(strings.Repeat("x", 48))
	for id, out := range map[run.ID]string{
		"old-refit-0123abcd": "", long + "-s1": "s3://b/1", long + "-refit-11111111": "s3://b/1/refit", long + "-refit-22222222": "s3://b/2/refit",
	} {
		require.NoError(t, client.Create(t.Context(), api.Spec{Run: id, Hash: "h", Shards: 1, Out: out}))
	}

	runs := func(args ...string) (string, error) {
		var out strings.Builder
		cmd := newRuns()
		cmd.SetOut(&out)
		cmd.SetArgs(append(args, "--nats", url))
		cmd.SilenceErrors, cmd.SilenceUsage = true, true
		err := cmd.ExecuteContext(t.Context())
		return out.String(), err
	}
	text, err := runs()
	require.NoError(t, err)
	require.Regexp(t, `new +waiting .*\nold +waiting `, text)
	text, err = runs("remove", "old", string(long)+"-s1")
	require.NoError(t, err)
	require.NotContains(t, text, "old")
	require.Contains(t, text, "new")
	require.NotContains(t, text, "refit-1")
	require.Contains(t, text, "refit-2", "that of another seed")
	_, err = runs("remove", "old")
	require.ErrorContains(t, err, `the coordinators know no run "old"`)
	require.Equal(t, cli.ExitUsage, cli.ExitCode(err))
}
