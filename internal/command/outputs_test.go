package command

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cli"
)

func TestEveryOutputTakesABucketOrRefusesIt(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, line := range []string{
		"certs", "compare run --page", "data synth", "data table data --out", "data verify data --out", "eval ./run data --predictions",
		"export ./run --out", "export ./run --output", "fetch run", "search ./run a.jpg --index a.npy --page", "worker --scratch",
	} {
		_, _, code, err := execute(NewMetrix(), append(strings.Fields(line), "s3://bucket/out")...)
		require.ErrorContains(t, err, "cannot be in a bucket", line)
		require.Equal(t, cli.ExitUsage, code)
	}
	require.NoDirExists(t, "s3:")

	takeBuckets := []string{"audit", "embed", "job", "sweep", "train", "worker"}
	for all := NewMetrix().Commands(); len(all) > 0; all = append(all[1:], all[0].Commands()...) {
		name := strings.TrimPrefix(all[0].CommandPath(), "metrix ")
		for _, flag := range []string{"out", "output", "page", "predictions"} {
			if all[0].Flag(flag) != nil && !slices.Contains(takeBuckets, name) {
				require.Contains(t, localOutputs()[name], "--"+flag, name)
			}
		}
	}
}
