package usertext

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestBytesHaveThreeDigitsAndNoExponent(t *testing.T) {
	for n, want := range map[int64]string{-1: "0 B", 0: "0 B", 999: "999 B", 1 << 20: "1.00 MiB", 1048051712: "1000 MiB", 80 << 30: "80.0 GiB"} {
		require.Equal(t, want, Bytes(n))
	}
}
