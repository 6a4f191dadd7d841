package command

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var decimal = regexp.MustCompile(`\b\d+\.\d+\b`)

// decimalsFrom returns the decimal numbers of a text from the first match of a pattern on.
func decimalsFrom(t *testing.T, pattern, text string) []string {
	t.Helper()
	at := regexp.MustCompile(pattern).FindStringIndex(text)
	require.NotNil(t, at, text)
	return decimal.FindAllString(text[at[0]:], -1)
}

func TestATerminalAndAPipeShowTheSameScores(t *testing.T) {
	trains(t)
	w := newWorkspace(t)
	inPipe := func(args ...string) string {
		cmd := program(t, "metrix", args...)
		cmd.Dir = w.dir
		out, err := cmd.Output()
		require.NoError(t, err, "%v: %s", args, out)
		return string(out)
	}
	options := []string{"--data", w.data, "--workers", "1", "--set", "train.steps=2", "--set", "data.protocol=both"}
	train := append([]string{"train", w.recipe, "--out", "run", "--resume=auto"}, options...)
	sweep := append([]string{"sweep", w.recipe, "--out", "sweep", "--seeds", "1"}, options...)
	inPipe(train...)
	inPipe("embed", "run", w.data, "--out", "index.npy")

	for _, c := range []struct {
		args []string
		all  bool // The terminal has every score of the pipe, and not only the main ones.
	}{
		{args: train},
		{args: sweep},
		{args: []string{"compare", "run"}},
		{args: []string{"eval", "run", w.data, "--nmi", "--geometry", "--rerank", "--far", "0.1"}, all: true},
		{args: []string{"eval", "--embeddings", "index.npy", "--split", "all"}, all: true},
		{args: []string{"eval", "run", w.data, "--index", "index.npy", "--split", "all", "--threshold", "0.9"}},
	} {
		piped := regexp.MustCompile(`the search took .*`).ReplaceAllString(inPipe(c.args...), "")
		_, lines := onTerminal(t, w.dir, c.args...)
		shown := decimalsFrom(t, `(?m)^ +scores `, strings.Join(lines, "\n"))
		require.NotEmpty(t, shown, c.args)
		require.Subset(t, decimalsFrom(t, `R@1`, piped), shown, "%v\n%s\n%s", c.args, piped, strings.Join(lines, "\n"))
		if c.all {
			require.Subset(t, shown, decimalsFrom(t, `R@1`, piped), c.args)
		}
	}
}
