package dryrun

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestBytesText(t *testing.T) {
	for n, want := range map[int64]string{0: "0 B", 999: "999 B", 1000: "0.977 KiB", 1 << 20: "1 MiB", 5 << 40: "5 TiB"} {
		require.Equal(t, want, BytesText(n))
	}
}
