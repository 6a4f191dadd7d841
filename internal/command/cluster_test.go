package command

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cluster/natsd"
)

// An error does not quote the token of an address.
func TestAStatusThatNobodyGivesKeepsTheToken(t *testing.T) {
	server, err := natsd.Start(natsd.Options{})
	require.NoError(t, err)
	defer server.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	cmd := new(cobra.Command)
	cmd.SetContext(ctx)
	_, err = (&group{url: strings.Replace(server.URL(), "//", "//secret@", 1), name: "nobody"}).statusAfter(cmd, nil)
	require.ErrorContains(t, err, server.URL())
	require.NotContains(t, err.Error(), "secret")
}
