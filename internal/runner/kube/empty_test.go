package kube

import (
	"os"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

func TestEmptyingAClaimSparesTheFilesOfOthers(t *testing.T) {
	mount := t.TempDir()
	others := []string{"inputs/data-2024/a.jpg", "notes.txt", "runs/theirs/result.json"}
	own := []string{
		".metrix-deleting/half", "inputs/data-0123456789abcdef/pack", "inputs/.model-0123456789abcdef-0123456789ab/weights",
		"inputs/hub-0123456789ab/refs/main", "runs/mine/result.json",
	}
	files := fstest.MapFS{}
	for _, name := range append(own, others...) {
		files[name] = &fstest.MapFile{Data: []byte(name)}
	}
	require.NoError(t, os.CopyFS(mount, files))

	require.ErrorContains(t, empty(mount, []string{".."}), "no folder of a run")
	require.NoError(t, empty(mount, []string{"mine", "gone"}))
	left, err := describe(mount)
	require.NoError(t, err)
	var names []string
	for _, f := range left {
		names = append(names, f.Name)
	}
	require.ElementsMatch(t, others, names)
}

func TestAnOlderImageDoesNotPassForHavingEmptiedTheClaim(t *testing.T) {
	scripted(t, `case $1 in get) echo '{"status": {"phase": "Bound"}}' ;; exec) echo '{"Protocol": 1}'; cat >/dev/null ;; esac`)
	s := Submission{claim: "mine"}
	require.NoError(t, s.emptyClaim(t.Context()))
	require.Contains(t, s.Left(t.Context())[0].Text, "the files of the deleted claim mine")
}
