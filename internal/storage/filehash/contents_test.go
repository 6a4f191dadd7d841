package filehash

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestContentsAreCopiesWithinABudget(t *testing.T) {
	table := Table{keptBytes: contentsBudget - 4}
	data := []byte("abc")
	table.Keep(KeyOf("a"), data)
	clear(data)
	clear(table.Contents(KeyOf("a")))
	require.Equal(t, "abc", string(table.Contents(KeyOf("a"))))

	table.Keep(KeyOf("b"), []byte("de"))
	require.Nil(t, table.Contents(KeyOf("b")))

	table.Drop(KeyOf("a"))
	table.Keep(KeyOf("b"), []byte("de"))
	require.Nil(t, table.Contents(KeyOf("a")))
	require.Equal(t, "de", string(table.Contents(KeyOf("b"))))
}
