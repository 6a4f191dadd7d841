package workerprocess

import (
	"fmt"
	"io/fs"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/storage/bucket"
)

// A worker whose images are in a store that is away may try again; one with other unreadable images need not.
func TestAStoreMayComeBack(t *testing.T) {
	var p Process
	require.Equal(t, cli.ExitFailure, cli.ExitCode(p.unreadable(t.Context(), nil, fmt.Errorf("images: %w", bucket.ErrAway))))
	require.Equal(t, cli.ExitUsage, cli.ExitCode(p.unreadable(t.Context(), nil, fs.ErrNotExist)))
}
