package engine

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func FuzzParseDescription(f *testing.F) {
	f.Add("onednn: fast CPU engine on oneDNN 2.6.3, avx2, f32")
	f.Add("none")
	f.Fuzz(func(t *testing.T, details string) {
		ParseDescription(details)
		require.Equal(t, Description{"xla", details}, ParseDescription("xla: "+details))
	})
}
