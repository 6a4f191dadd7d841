package console

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestColumnsKeepTheEndOfWhatDoesNotFit(t *testing.T) {
	c, out := ofWidth(40)
	c.Columns(Plain, "hits", [][]string{{"class", "path"}, {"靴", "a/very/long/folder/with/the/file.jpg"}})
	require.Equal(t, "     hits class  path\n          靴     …der/with/the/file.jpg\n", out.String())
}
