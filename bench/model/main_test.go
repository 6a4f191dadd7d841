package main

import (
	"io"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/testenv"
)

func TestMain(m *testing.M) { os.Exit(testenv.Run(m)) }

func TestTheManualHasTheEstimatesOfTheModel(t *testing.T) {
	page, err := os.ReadFile("../../docs/guides/scaling.md")
	require.NoError(t, err)
	readme, err := os.ReadFile("README.md")
	require.NoError(t, err)
	for _, print := range []func(io.Writer){printThroughput, printFineTuning} {
		var table strings.Builder
		print(&table)
		require.Contains(t, string(page)+string(readme), table.String(), "go run ./bench/model prints the tables")
	}
}
