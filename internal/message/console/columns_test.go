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

func TestATableLeavesOutMinorColumnsBeforeItBreaksCells(t *testing.T) {
	rows := [][]string{{"name", "disk", "hours", "cores"}, {"contrastive_baseline", "1 GiB", "0.2", "7"}, {"靴靴靴靴靴靴 baseline", "2 GiB", "0.4", "4"}}
	for width, want := range map[int]string{
		53: "     plan name                   disk   hours  cores\n          contrastive_baseline   1 GiB  0.2    7\n          靴靴靴靴靴靴 baseline  2 GiB  0.4    4\n",
		52: "     plan name                   hours  cores\n          contrastive_baseline   0.2    7\n          靴靴靴靴靴靴 baseline  0.4    4\n",
		29: "     plan name         hours\n          contrastive  0.2\n          _baseline\n          靴靴靴靴靴   0.4\n          靴\n          baseline\n",
	} {
		c, out := ofWidth(width)
		c.Table(Plain, "plan", rows, "disk", "absent", "cores")
		require.Equal(t, want, out.String(), width)
	}
}
