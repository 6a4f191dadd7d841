package errprefix

import (
	"errors"
	"fmt"
	"io"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAnErrorGivesItsTextWithoutThePrefix(t *testing.T) {
	err := Dataset.Errorf("read %s: %w", "a.csv", io.EOF)
	require.EqualError(t, err, "dataset: read a.csv: EOF")
	require.ErrorIs(t, err, io.EOF)
	for want, wrapped := range map[string]error{
		"read a.csv: EOF":                err,
		"read a.csv: EOF; copy it again": fmt.Errorf("%w; copy it again", err),
		"read a.csv: EOF\nEOF":           errors.Join(err, io.EOF),
	} {
		require.True(t, Dataset.Begins(wrapped), want)
		require.Equal(t, want, Dataset.Without(wrapped))
	}
	for _, other := range []error{fmt.Errorf("pack: %w", err), errors.New("dataset: the name of a file"), Model.Errorf("unknown")} {
		require.False(t, Dataset.Begins(other), other)
		require.Equal(t, other.Error(), Dataset.Without(other))
	}
}
