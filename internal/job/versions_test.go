package job

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/recipe"
)

func FuzzVersionNotes(f *testing.F) {
	begun := recipe.Default()
	begun.Version = 7
	f.Add(string(begun.Canonical()), "# up to version 7: batch.shards=2\n# up to version 6: seed=3\n")
	f.Add("      a\n# b: c\n:", "# up to version 9999: =")
	f.Fuzz(func(t *testing.T, text, notes string) {
		var whole strings.Builder
		for _, l := range splitKeys(text) {
			whole.WriteString(l.head + l.value)
		}
		require.Equal(t, text, whole.String())
		require.LessOrEqual(t, len(splitKeys(applyNotes(text, notes, begun))), len(splitKeys(text)), "notes add no keys")
	})
}
