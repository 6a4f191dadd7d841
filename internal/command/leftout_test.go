package command

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/embeddings/vectors"
)

func TestMarkedRowsAreIndexedButNeverScored(t *testing.T) {
	network, _ := savedNetwork(t)
	photos := album(t)
	const text = "path,label,split,Left Out\ncats/1.jpg,cat,SPLIT,\ncats/2.jpg,cat,SPLIT,no\ndogs/1.jpg,dog,SPLIT,\ndogs/2.jpg,dog,SPLIT,\n" +
		"beach.jpg,dog,SPLIT,YES\ndogs/copy.jpg,cat,SPLIT,\ndogs/copy.jpg,cat,SPLIT,yes\n"
	for _, split := range []string{"", "test"} {
		table, file := filepath.Join(photos, "marked.csv"), filepath.Join(t.TempDir(), "marked.npy")
		require.NoError(t, os.WriteFile(table, []byte(strings.ReplaceAll(text, "SPLIT", split)), 0o644))
		_, _, _, err := execute(NewMetrix(), "embed", network, table, "--out", file)
		require.NoError(t, err)
		index, err := vectors.Read(file)
		require.NoError(t, err)
		assert.Equal(t, make([]string, 6), index.Splits)

		for _, args := range [][]string{{network, table}, {network, table, "--index", file}, {"--embeddings", file}} {
			out, _, _, err := execute(NewMetrix(), append([]string{"eval", "--json"}, args...)...)
			require.NoError(t, err)
			var scored struct{ Metrics struct{ Queries int } }
			require.NoError(t, json.Unmarshal([]byte(out), &scored))
			assert.Equal(t, 4, scored.Metrics.Queries, args)
		}
	}
}
