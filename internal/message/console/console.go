// Package console draws on a terminal: labelled paragraphs, and one live line below them.
//
// The live line shows progress, and is redrawn in place. It is drawn only when it is set, never by a timer, so it cannot
// reappear after it was cleared. It uses only carriage returns and spaces, which notebooks understand, too. Control characters
// in all texts are escaped.
package console

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"

	"github.com/charmbracelet/x/ansi"
	"golang.org/x/term"

	"github.com/metrixml/metrix/internal/message/usertext"
)

// Style is the look of a label, as ANSI parameters.
type Style string

// The styles.
const (
	Plain   Style = "1"
	Good    Style = "1;32"
	Busy    Style = "1;36"
	Warning Style = "1;33"
	Failure Style = "1;31"
)

// LabelWidth is the most columns that a label may have.
const LabelWidth = margin - 1

const (
	margin       = 10  // columns before the text of a paragraph
	assumedWidth = 100 // width of a terminal that does not report its size
	leastText    = 20  // least width to which a paragraph is wrapped, however narrow the terminal is
)

// Console is a terminal. Several goroutines may use it.
type Console struct {
	out    io.Writer
	width  func() int
	colour bool

	mu   sync.Mutex
	live string // the live line as it is drawn; the cursor is at its start
}

// file is an *os.File, or a wrapper of one.
type file interface {
	io.Writer
	Fd() uintptr
}

// Open returns nil unless w is a terminal. NO_COLOR turns colours off.
//
// Open MPI gives each task a pseudo-terminal, wherever the launcher's own output goes. That does not count as a terminal.
func Open(w io.Writer) *Console {
	f, ok := usertext.Raw(w).(file)
	if !ok || !term.IsTerminal(int(f.Fd())) || os.Getenv("OMPI_COMM_WORLD_SIZE") != "" {
		return nil
	}
	width := func() int {
		columns, _, _ := term.GetSize(int(f.Fd())) // 0 if there is an error
		return cmp.Or(columns, assumedWidth)
	}
	return &Console{out: f, width: width, colour: os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb"}
}

// Write writes whole lines in place of the live line.
func (c *Console) Write(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.clear()
	return usertext.NewWriter(c.out).Write(b)
}

// Paragraph writes a text beside a label, wrapped between words.
func (c *Console) Paragraph(style Style, label, text string) {
	c.Lines(style, label, wrap(usertext.Line(text), max(leastText, c.width()-margin-1))...)
}

// Lines writes lines beside a label as they are: a table, or a command to copy.
func (c *Console) Lines(style Style, label string, lines ...string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.clear()
	for _, line := range lines {
		fmt.Fprintln(c.out, c.paint(style, fmt.Sprintf("%*s", margin-1, label)), usertext.Line(line))
		label = ""
	}
}

// Clear removes the live line.
func (c *Console) Clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.clear()
}

// Blank empties the cursor's line, on which another Console may have drawn.
func (c *Console) Blank() { fmt.Fprint(c.out, "\r", strings.Repeat(" ", c.width()-1), "\r") }

func (c *Console) clear() {
	if c.live != "" {
		c.Blank()
		c.live = ""
	}
}

func (c *Console) paint(style Style, text string) string {
	if !c.colour || strings.TrimSpace(text) == "" {
		return text
	}
	return "\x1b[" + string(style) + "m" + text + "\x1b[0m"
}

// wrap breaks a text into lines at spaces. A word that is longer than width, such as a path, stays whole.
func wrap(text string, width int) (lines []string) {
	for word := range strings.SplitSeq(text, " ") {
		last := len(lines) - 1
		if last >= 0 && ansi.StringWidth(lines[last])+1+ansi.StringWidth(word) <= width {
			lines[last] += " " + word
		} else {
			lines = append(lines, word)
		}
	}
	return lines
}
