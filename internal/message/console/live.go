package console

import (
	"fmt"
	"strings"

	"github.com/charmbracelet/x/ansi"

	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/message/usertext"
)

const (
	barCells = 12
	barFrom  = 80 // least terminal width for a progress bar; a narrower terminal needs the room for the text
)

// Live draws the live line: stage, progress bar, count and time left, followed by the figures that fit.
func (c *Console) Live(s progress.Status, figures ...string) {
	width := c.width() - 1 // some terminals wrap at the last column
	label, text := "", usertext.Line(s.String())
	if s.Stage != "" {
		label = ansi.Truncate(fmt.Sprintf("%*s ", margin-1, usertext.Line(s.Stage)), width, "")
	}
	if s.Total > 0 && width+1 >= barFrom {
		full := max(0, min(barCells, barCells*s.Done/s.Total))
		text = fmt.Sprintf("[%-*s] %s", barCells, strings.Repeat("=", full), text)
	}
	room := width - ansi.StringWidth(label)
	for _, figure := range figures {
		longer := strings.TrimSpace(text + "  " + usertext.Line(figure))
		if ansi.StringWidth(longer) <= room {
			text = longer
		}
	}
	text = ansi.Truncate(text, room, "")
	line := c.paint(Busy, label) + text + strings.Repeat(" ", room-ansi.StringWidth(text))

	c.mu.Lock()
	defer c.mu.Unlock()
	if line != c.live {
		c.live = line
		fmt.Fprint(c.out, "\r", line, "\r")
	}
}
