package console

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAPageIsWrappedWithItsCommandsButNoOtherCode(t *testing.T) {
	const page = "# Title\n\nOne two three\nfour five six seven.\n\n- a first item of a list\n- b\n\n```sh\nmetrix train photos --out runs/a\nls\n```\n```yaml\nmodel: {arch: conv4, dim: 64}\n```\n\n| key | a long cell of a table |\n"
	want := "# Title\n\nOne two three four\nfive six seven.\n\n- a first item of a\n  list\n- b\n\n```sh\nmetrix train \\\n    photos \\\n    --out runs/a\nls\n```\n```yaml\nmodel: {arch: conv4, dim: 64}\n```\n\n| key | a long cell\n  of a table |"
	require.Equal(t, want, strings.Join(wrapMarkdown(page, 20), "\n"))
}

func FuzzWrapMarkdown(f *testing.F) {
	f.Add("# a\n\n- b c\n```\nd\n```\n    e\n12. f")
	f.Fuzz(func(t *testing.T, page string) {
		require.Equal(t, wordsOf(page), wordsOf(strings.Join(wrapMarkdown(page, 20), "\n")), "no word is lost")
	})
}

func TestTranscriptsAreWrapped(t *testing.T) {
	const page = "```console\n$ metrix train photos --out runs/a\n  a   1.0\n  job photos: training on one pod\n```"
	const want = "```console\n$ metrix train photos \\\n    --out runs/a\n  a   1.0\n  job photos:\n    training on one pod\n```"
	require.Equal(t, want, strings.Join(wrapMarkdown(page, 24), "\n"))
}
