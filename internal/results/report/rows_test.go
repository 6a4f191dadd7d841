package report

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFoldersWithTheSameLastElementGetDistinctNames(t *testing.T) {
	used := map[string]bool{}
	for _, c := range []struct{ folder, want string }{{"a/run", "run"}, {"run", "./run"}, {"b/run", "b/run"}} {
		name := unusedName(c.folder, used)
		require.Equal(t, c.want, name)
		used[name] = true
	}
}
