package command

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/results/watch"
)

func TestALaunchersLogLacksTheDashboardsSecret(t *testing.T) {
	secretURL := regexp.MustCompile(`http://127.0.0.1:\d+/\w{26}/`)
	var plain, log strings.Builder
	openPage(new(watch.Board), printerTo(&plain))()
	require.Regexp(t, secretURL, plain.String())

	t.Setenv("SLURM_JOB_ID", "7")
	end := openPage(new(watch.Board), printerTo(&log))
	require.NotRegexp(t, secretURL, log.String())
	words := strings.Fields(log.String())
	file := words[len(words)-1]
	url, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Regexp(t, secretURL, string(url))
	require.Contains(t, string(url), words[2])
	info, err := os.Stat(file)
	require.NoError(t, err)
	require.EqualValues(t, 0o600, info.Mode())
	end()
	require.NoFileExists(t, file)
}

func TestTheLogOfAnyPodLacksTheDashboardsSecret(t *testing.T) {
	t.Setenv("KUBERNETES_SERVICE_HOST", "127.0.0.1")
	var log strings.Builder
	openPage(new(watch.Board), printerTo(&log))()
	require.Contains(t, log.String(), "the URL with its secret is in")
}
