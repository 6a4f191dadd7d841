package progress

import (
	"bytes"
	"io"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAPhaseIsShownWithItsTimeLeftButNotTooOften(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var shown []string
		add := Begin(With(t.Context(), func(s Status) { shown = append(shown, s.String()) }), "images", 100)
		time.Sleep(20 * time.Second)
		add(25)
		add(1)
		time.Sleep(20 * time.Second)
		add(54)
		add(20)
		add(1)
		require.Equal(t, []string{"25 of 100 images, 1m0s left", "80 of 100 images, 10s left", "100 of 100 images"}, shown)
		Begin(t.Context(), "images that nobody watches", 1)(1)
	})
}

func TestOnlyALongReadIsLogged(t *testing.T) {
	var log bytes.Buffer
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(&log, nil)))
	synctest.Test(t, func(t *testing.T) {
		r := Reading(bytes.NewReader(make([]byte, 8<<20)), "index", 8<<20)
		for range 8 {
			time.Sleep(time.Second)
			_, err := io.CopyN(io.Discard, r, 1<<20)
			require.NoError(t, err)
		}
	})
	require.Equal(t, 1, strings.Count(log.String(), "\n"))
	require.Contains(t, log.String(), "4 of 8 MiB of index read, 5s left")
}

func TestAPartCountsInItsLargerPhase(t *testing.T) {
	done := 0
	part, end := Part(t.Context(), func(n int) { done += n }, 10)
	BeginShare(part, "images embedded", 40)(20)
	require.Equal(t, 5, done)
	Begin(part, "images read", 40)(4)
	require.Equal(t, 5, done, "a second phase takes nothing back")
	end()
	require.Equal(t, 10, done)
}

func TestAShortPhaseWithoutAContextIsNotDisplayed(t *testing.T) {
	defer slog.SetDefault(slog.Default())
	synctest.Test(t, func(t *testing.T) {
		var shown []int
		slog.SetDefault(slog.New(Display{Handler: slog.DiscardHandler, Show: func(s Status) { shown = append(shown, s.Done) }}))
		Logged("entries listed", 1)(1)
		add := Logged("entries listed", 3)
		add(1)
		time.Sleep(showInterval)
		add(1)
		add(1)
		require.Equal(t, []int{2, 3}, shown)
	})
}
