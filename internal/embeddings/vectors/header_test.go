package vectors

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

const trickyPlan = `,"paths":[`

func fileWithPlan(t testing.TB, ext string) string {
	file, maker := filepath.Join(t.TempDir(), "v"+ext), Maker{Network: "n"}
	table := Table{Maker: maker, Plan: trickyPlan}
	table.Append(Row{Path: "a.jpg"})
	table.Contents = []Key{{1}}
	p, err := Begin(file, maker, 1, "f32")
	require.NoError(t, err)
	require.NoError(t, p.Add(table.Contents, []float32{1}))
	_, err = p.Finish(table)
	require.NoError(t, err)
	return file
}

func TestAHeaderHasNoRows(t *testing.T) {
	for ext := range formats {
		text, err := (&Target{Address: fileWithPlan(t, ext)}).headerText(t.Context())
		require.NoError(t, err)
		var header Table
		require.NoError(t, json.Unmarshal(text, &header))
		require.Equal(t, Table{Format: Format, Maker: Maker{Network: "n"}, Plan: trickyPlan}, header)
	}
}

func FuzzHeader(f *testing.F) {
	for ext := range formats {
		content, err := os.ReadFile(fileWithPlan(f, ext))
		require.NoError(f, err)
		f.Add(content)
	}
	f.Fuzz(func(t *testing.T, content []byte) {
		ofNumPy, _ := headerOfNumPy(bytes.NewReader(content))
		ofParquet, _ := headerOfParquet(bytes.NewReader(content), int64(len(content)))
		require.LessOrEqual(t, max(len(ofNumPy), len(ofParquet)), len(content))
	})
}
