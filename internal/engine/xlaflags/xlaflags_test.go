package xlaflags

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/testenv"
)

func TestMain(m *testing.M) { os.Exit(testenv.Run(m)) }

func TestAFlagIsAddedToThoseThatXLAReads(t *testing.T) {
	file := filepath.Join(t.TempDir(), "flags")
	for contents, want := range map[string]string{
		"":                          "--new",
		"--a=1\n--b\n":              "--a=1\n--b --new",
		`--a='x y' --b="\" z" # ok`: `--a='x y' --b="\" z" --new`,
		"# --a\n":                   "--new",
	} {
		require.NoError(t, os.WriteFile(file, []byte(contents), 0o600))
		t.Setenv(Env, file)
		flags, err := Read()
		require.NoError(t, err)
		require.Equal(t, want, With(flags, "--new"))
	}
	t.Setenv(Env, " --a")
	flags, err := Read()
	require.NoError(t, err)
	require.Equal(t, "--a", flags)

	t.Setenv(Env, file+".missing")
	_, err = Read()
	require.ErrorContains(t, err, Env)
}

func FuzzFlags(f *testing.F) {
	f.Add("--a='x y'\n--b # c")
	f.Fuzz(func(t *testing.T, text string) {
		require.Contains(t, text, flagsIn(text))
		require.True(t, strings.HasPrefix(With(flagsIn(text), "--new"), "-"), "XLA would look for a file")
	})
}
