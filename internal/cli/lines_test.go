package cli

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/message/event"
)

func FuzzAPrintedErrorReadsBack(f *testing.F) {
	f.Add("metrix: a worker has failed")
	f.Fuzz(func(t *testing.T, text string) {
		var line strings.Builder
		cmd := &cobra.Command{Use: "metrix"}
		cmd.SetErr(&line)
		printError(cmd, event.Event{Text: text})
		require.Equal(t, "metrix: "+text+"\n", line.String())
		require.Equal(t, text+"\n", ErrorText("metrix", line.String()))
	})
}

func TestInfoRecordsAreRecognised(t *testing.T) {
	for _, level := range []slog.Level{slog.LevelInfo, slog.LevelWarn, slog.LevelError} {
		var line strings.Builder
		NewLogger(&line).Log(t.Context(), level, "ready")
		require.Equal(t, level == slog.LevelInfo, IsInfoRecord(line.String()), line.String())
	}
}
