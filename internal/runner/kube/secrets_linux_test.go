package kube

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAHalfWrittenStoreKeyIsNotKept(t *testing.T) {
	// The path leaves room for the name config, but not for AWS_SECRET_ACCESS_KEY.
	const length = syscall.PathMax - len("/AWS_SECRET_ACCESS_KEY") - len("/s3")
	dir := t.TempDir()
	for length-len(dir) > 200 {
		dir = filepath.Join(dir, strings.Repeat("a", 100))
	}
	dir = filepath.Join(dir, strings.Repeat("a", length-len(dir)-1))
	require.NoError(t, os.MkdirAll(dir, 0o700))

	require.ErrorIs(t, storeKey(dir), syscall.ENAMETOOLONG)
	require.ErrorIs(t, storeKey(dir), syscall.ENAMETOOLONG, "the second call finds no key to keep")
	left, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Empty(t, left)
}

func TestAWholeStoreKeyIsPrivateAndKept(t *testing.T) {
	dir := t.TempDir()
	first, err := Secrets(dir, "metrix", true)
	require.NoError(t, err)
	second, err := Secrets(dir, "metrix", true)
	require.NoError(t, err)
	require.Equal(t, first, second)
	require.FileExists(t, filepath.Join(dir, "s3", "AWS_SECRET_ACCESS_KEY"))
	info, err := os.Stat(filepath.Join(dir, "s3"))
	require.NoError(t, err)
	require.EqualValues(t, 0o700, info.Mode().Perm())
}
