package kube

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

const (
	devicePrompt = "To sign in, open the page and enter the code C0DE.\n"
	loggedError  = "E0102 03:04:05.678901   12 memcache.go:265] couldn't get the API groups: authentication has timed out\n"
)

// The clock is synctest's, so no time passes.
func TestOnlyAPromptIsShownAndAwaited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		ctx := ShowPrompts(t.Context(), &out)
		// hang is a call that says a text and then nothing, until its limit ends it.
		hang := func(text string) (took time.Duration, said string) {
			out.Reset()
			began := time.Now()
			over := make(chan struct{})
			s := newStderr(ctx, time.AfterFunc(queryTimeout, func() { close(over) }))
			_, err := s.Write([]byte(text))
			require.NoError(t, err)
			<-over
			return time.Since(began), s.end(false)
		}

		took, said := hang(loggedError + "Unable to connect to the server: no authentication\n")
		require.Equal(t, queryTimeout, took)
		require.Equal(t, "Unable to connect to the server: no authentication", said, "without a time, it is the same in every look")
		require.Empty(t, out.String())

		took, _ = hang(loggedError + devicePrompt)
		require.Equal(t, promptDelay+signInTimeout, took)
		require.Equal(t, devicePrompt, out.String())

		took, _ = hang(devicePrompt)
		require.Equal(t, queryTimeout, took, "the user is away")
		require.Equal(t, devicePrompt, out.String())

		newStderr(ctx, nil).end(true)
		took, _ = hang(devicePrompt)
		require.Equal(t, promptDelay+signInTimeout, took, "the user has signed in since")
	})
}
