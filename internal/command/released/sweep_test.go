package released

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/testenv"
)

// A new run leaves out some rows of the first table, and refuses the labels of the second. The stored runs have the seed 3.
func TestASweepGoesOnWithDataThatIsNowReadDifferently(t *testing.T) {
	testenv.Long(t)
	root := t.TempDir()
	unpack(t, decompress(t, "images"), filepath.Join(root, "images"), func(string) bool { return true })
	for name, want := range map[string][]string{
		"left-out": {"| 3 of 3 |", "seed 3 began with another reading of the dataset"},
		"barcodes": {"| 1 of 3 |", "a spreadsheet has rounded"},
	} {
		f := folder(filepath.Join(root, name))
		unpack(t, decompress(t, "5461cd47"), string(f), func(file string) bool { return file == "tiny.yaml" || strings.HasPrefix(file, name) })
		require.NoError(t, os.Mkdir(f.path("sweep"), 0o777))
		require.NoError(t, os.Rename(f.path(name), f.path("sweep", "tiny-s3")))
		out, _ := f.command(t.Context(), t, "metrix", "sweep", "tiny.yaml", "--data=../images/"+name+".csv", "--set=data.refit=no", "--out=sweep", "--timeout=1m").CombinedOutput()
		table, err := os.ReadFile(f.path("sweep", "table.md"))
		require.NoError(t, err, "%s", out)
		for _, text := range want {
			require.Contains(t, string(table), text)
		}
	}
}
