package main

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/testenv"
)

func TestMain(m *testing.M) { os.Exit(testenv.Run(m)) }

func packageOf(t *testing.T, sources ...string) string {
	dir := t.TempDir()
	for i, source := range sources {
		require.NoError(t, os.WriteFile(filepath.Join(dir, fmt.Sprint(i, "_test.go")), []byte(source), 0o644))
	}
	return dir
}

func TestOnlyWhatTheRacePassRunsUnchangedIsSkipped(t *testing.T) {
	both := packageOf(t, `package p
		func TestSame() { harmless() }
		func FuzzSame() {}
		func harmless() { harmless() }
		func TestDirect() { testing.Short() }
		func TestLong() { testenv.Long(t) }
		func TestHelper() { outer() }
		func outer() { inner() }
		var inner = func() { testing.Short() }
		func TestMethod() { other.Call(&fake{}) }
		func (f *fake) Do() { inner() }
		func TestConstant() { print(tagged) }
		func TestImported() { print(enginetest.UnderRace) }
		func TestNamesake() {}`,
		"//go:build !race\n\npackage p\nconst tagged = false\nfunc TestTagged() {}")
	withMain := packageOf(t, "package p\nfunc TestMain() { testing.Short() }\nfunc TestAfterMain() {}")
	plain := packageOf(t, "package p\nfunc TestNamesake() {}\nfunc TestPlain() {}")

	names, err := skippableTests([]string{both, withMain}, []string{plain})
	require.NoError(t, err)
	require.Equal(t, []string{"FuzzSame", "TestSame"}, names)

	_, err = skippableTests([]string{packageOf(t, "package p\nfunc {")}, nil)
	require.ErrorContains(t, err, "0_test.go:2")
}
