package parallel

import (
	"context"
	"errors"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/testenv"
)

func TestMain(m *testing.M) { os.Exit(testenv.RunWithoutLeaks(m)) }

func TestEveryCallIsMadeOnce(t *testing.T) {
	for _, threads := range []int{0, 1, 2, 7} {
		calls := make([]int, 50)
		For(threads, len(calls), func(_, i int) { calls[i]++ })
		require.NoError(t, Each(t.Context(), threads, len(calls), func(i int) error { calls[i]++; return nil }))
		for _, n := range calls {
			require.Equal(t, 2, n)
		}
	}
}

func TestAnErrorOrTheEndOfTheContextStopsTheRest(t *testing.T) {
	broken, calls := errors.New("broken"), 0
	err := Each(t.Context(), 1, 50, func(i int) error {
		calls++
		if i == 3 {
			return broken
		}
		return nil
	})
	require.ErrorIs(t, err, broken)
	require.Equal(t, 4, calls)

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	require.ErrorIs(t, Each(ctx, 2, 50, func(int) error { t.Error("a call after the end"); return nil }), context.Canceled)
}
