package phrase

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestARemarkIsAddedOnce(t *testing.T) {
	err := fmt.Errorf("read: %w", WithRemarks(io.EOF, []string{"first", "second"}))
	err = WithRemarks(WithRemarks(err, []string{"second", "third"}), []string{"first", "third"})
	require.EqualError(t, err, "read: EOF; first; second; third")
	require.ErrorIs(t, err, io.EOF)
}

func TestClipKeepsCharactersWhole(t *testing.T) {
	require.Equal(t, strings.Repeat("é", 28)+"...", Clip(strings.Repeat("é", 40)))
}
