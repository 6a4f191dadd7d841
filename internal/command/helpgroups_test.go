package command

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestHelpListsEveryCommandOnceAndTrainFirst(t *testing.T) {
	root := NewMetrix()
	help, _, _, err := execute(root, "--help")
	require.NoError(t, err)
	require.Contains(t, help, "[command]\n\nTrain:\n  train ")
	for _, c := range root.Commands() {
		if !c.Hidden {
			require.Equal(t, 1, strings.Count(help, "\n  "+c.Name()+" "), c.Name())
		}
	}
	for line := range strings.SplitSeq(help, "\n") {
		require.LessOrEqual(t, len(line), 100, line)
	}
}
