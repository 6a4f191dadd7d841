package console

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const help = `One two three four five six seven eight nine ten
eleven twelve.

  onnx    the whole model, with its head and its
          normalisation
  tensors the state dict, which has every tensor by name

Examples:
  metrix train photos --out runs/photos --pattern 'a b c'

Flags:
      --checkpoint-every duration   time between two checkpoints
  -h, --help                        help
`

func TestHelpIsWrappedByItsParts(t *testing.T) {
	require.Equal(t, `One two three four five six seven eight nine
ten eleven twelve.

  onnx    the whole model, with its head and
          its normalisation
  tensors the state dict, which has every
          tensor by name

Examples:
  metrix train photos --out runs/photos \
      --pattern 'a b c'

Flags:
      --checkpoint-every duration
          time between two checkpoints
  -h, --help
          help`, strings.Join(wrapHelp(help, 46), "\n"))
}

// wordsOf splits a text at its white space, and drops the backslashes that continue a command.
func wordsOf(text string) []string { return strings.Fields(strings.ReplaceAll(text, `\`, " ")) }

func FuzzWrapHelp(f *testing.F) {
	f.Add(help)
	f.Fuzz(func(t *testing.T, text string) {
		require.Equal(t, wordsOf(text), wordsOf(strings.Join(wrapHelp(text, 20), "\n")), "no word is lost")
	})
}
