package command

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/docs"
	"github.com/metrixml/metrix/internal/cli"
)

func askHelp(args ...string) (string, error) {
	var out strings.Builder
	root := NewMetrix()
	root.SetOut(&out)
	root.SetArgs(append([]string{"help"}, args...))
	cli.Prepare(root)
	err := root.Execute()
	return out.String(), err
}

func TestHelpPrintsAndListsEveryPage(t *testing.T) {
	list, err := askHelp("docs")
	require.NoError(t, err)
	files, err := filepath.Glob("../../docs/*/*.md")
	require.NoError(t, err)
	for _, file := range append(files, "../../docs/README.md") {
		want, err := os.ReadFile(file)
		require.NoError(t, err)
		page := strings.TrimPrefix(file, "../../")
		got, err := askHelp(page)
		require.NoError(t, err)
		require.Equal(t, string(want), got)
		require.Contains(t, list, "metrix help "+page+" ")
	}
}

// The messages of a release, and its users' notes, name its pages.
func TestHelpPrintsThePagesOfReleases(t *testing.T) {
	list, err := os.ReadFile("testdata/released-pages.txt")
	require.NoError(t, err)
	require.NotEmpty(t, list)
	for page := range strings.FieldsSeq(string(list)) {
		got, err := askHelp(page)
		require.NoError(t, err)
		require.True(t, strings.HasPrefix(got, "# "), "%s is no single page", page)
	}
}

func TestHelpLeadsToPages(t *testing.T) {
	for args, want := range map[string]string{
		"../guides/data.md#packs": "## Packs",
		"docs/guides/data":        "## Packs",
		"cluster.md":              "metrix help docs/guides/cluster.md",
		"train":                   "metrix help docs/",
		"recipe loss":             "metrix help docs/reference/losses.md",
	} {
		got, err := askHelp(strings.Fields(args)...)
		require.NoError(t, err)
		require.Contains(t, got, want, args)
	}
	_, err := askHelp("docs/../CHANGELOG.md")
	require.ErrorContains(t, err, "'metrix help docs' lists")
	require.Equal(t, cli.ExitUsage, cli.ExitCode(err))
}

func FuzzFindPages(f *testing.F) {
	for _, name := range []string{"docs", "../guides/data.md#packs", "docs/[", ""} {
		f.Add(name)
	}
	f.Fuzz(func(t *testing.T, name string) {
		for _, page := range findPages(name) {
			_, err := fs.ReadFile(docs.Pages(), page)
			require.NoError(t, err)
		}
	})
}
