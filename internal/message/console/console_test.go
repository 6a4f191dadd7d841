package console

import (
	"strings"
	"testing"
	"time"

	"github.com/charmbracelet/x/ansi"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/message/progress"
)

func ofWidth(columns int) (*Console, *strings.Builder) {
	out := new(strings.Builder)
	return &Console{out: out, width: func() int { return columns }}, out
}

// A live line that wraps cannot be drawn over.
func TestTheLiveLineNeverWraps(t *testing.T) {
	s := progress.Status{Stage: progress.ReadingData, What: "entries of 写真\n\x1b[2J listed", Done: 1, Total: 4, Elapsed: time.Second}
	for columns := 1; columns <= 120; columns++ {
		c, out := ofWidth(columns)
		c.Live(s, "loss 0.5")
		require.Equal(t, columns-1, ansi.StringWidth(out.String()))
		require.False(t, strings.ContainsAny(out.String(), "\n\x1b"))
		if columns == 100 {
			require.Regexp(t, `^\rreading data \[=== {9}\] 1 of 4 .* 3s left  loss 0.5 +\r$`, out.String())
		}
	}
}

func TestAParagraphReplacesTheLiveLine(t *testing.T) {
	c, out := ofWidth(32)
	c.Live(progress.Status{Stage: progress.Training})
	out.Reset()
	c.Paragraph(Warning, "warning", "one two three four five /a/path/that/is/longer/than/a/line")
	c.Clear()
	require.Equal(t, "\r"+strings.Repeat(" ", 31)+"\r  warning one two three four\n          five\n          /a/path/that/is/longer/than/a/line\n", out.String())
}
