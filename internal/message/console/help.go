package console

import (
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/charmbracelet/x/ansi"
)

const (
	// minDescriptionWidth is the least width beside a table's names. With less room, descriptions go below their names.
	minDescriptionWidth = 36
	// stackedIndent is the indentation of a description below its name, and of a command's continuation lines.
	stackedIndent = 4
)

var (
	// rowHead matches a table's row up to its description, which follows two spaces or more.
	rowHead = regexp.MustCompile(`^ *\S.*?  +`)
	// shellWord matches a word of a command, with the spaces inside its quotes.
	shellWord = regexp.MustCompile(`(?:'[^']*'|"[^"]*"|\S)+`)
)

// Help writes the help of a command, wrapped to the terminal.
func (c *Console) Help(text string) error {
	// The terminal's last column stays free. However narrow the terminal is, the text gets leastText columns.
	_, err := io.WriteString(c, strings.Join(wrapHelp(text, max(leastText, c.width()-1)), "\n")+"\n")
	return err
}

// wrapHelp fits a help text to a width. Empty lines separate its blocks. The blocks "Usage:" and "Examples:" hold commands. All
// others hold paragraphs and tables. A row of a table is a name, such as a flag, and its description.
func wrapHelp(text string, width int) (lines []string) {
	for i, block := range strings.Split(strings.TrimRight(text, "\n"), "\n\n") {
		if i > 0 {
			lines = append(lines, "")
		}
		blockLines := strings.Split(block, "\n")
		if blockLines[0] == "Usage:" || blockLines[0] == "Examples:" {
			lines = append(lines, wrapCommands(blockLines, width)...)
		} else {
			lines = append(lines, wrapEntries(entriesOf(blockLines), width)...)
		}
	}
	return lines
}

// entry is a paragraph or a row of a table. The row "  --out DIR   the output folder" has the head "  --out DIR   ".
type entry struct {
	head string // the indentation, and a row's name with the spaces after it
	text string // the paragraph or the row's description, joined into one line
}

// isRow reports whether the entry has a name, and so is a row of a table.
func (e entry) isRow() bool { return strings.TrimSpace(e.head) != "" }

// entriesOf joins the lines of each paragraph and of each row. Any other indented line is an entry by itself.
func entriesOf(lines []string) (entries []entry) {
	var previous entry
	for _, line := range lines {
		text := strings.TrimLeft(line, " ")
		indent := len(line) - len(text)
		// A line continues a row or an unindented paragraph if it is indented like that entry's text, unless it begins a row itself.
		mayContinue := previous.text != "" && (previous.isRow() || indent == 0)
		if mayContinue && indent == len(previous.head) && !rowHead.MatchString(line) {
			previous.text += " " + text
			entries[len(entries)-1] = previous
			continue
		}
		head := headOf(line, indent, previous)
		previous = entry{head, line[len(head):]}
		entries = append(entries, previous)
	}
	return entries
}

// headOf returns the head of the entry that a line begins, given the line's indentation and the entry before it.
func headOf(line string, indent int, previous entry) string {
	if head := rowHead.FindString(line); head != "" {
		return head
	}
	// The line may be a further row whose name fills its column, so that only one space precedes the description.
	descriptionColumn := len(previous.head)
	if previous.isRow() && indent < descriptionColumn && len(line) > descriptionColumn && line[descriptionColumn-1] == ' ' {
		return line[:descriptionColumn]
	}
	return line[:indent]
}

// wrapEntries wraps each text beside its head, or all descriptions below their names if they would get too little room.
func wrapEntries(entries []entry, width int) (lines []string) {
	stacked := slices.ContainsFunc(entries, func(e entry) bool {
		room := width - ansi.StringWidth(e.head)
		return e.isRow() && room < minDescriptionWidth && ansi.StringWidth(e.text) > room
	})
	for _, e := range entries {
		head := e.head
		if stacked && e.isRow() {
			name := strings.TrimRight(head, " ")
			lines = append(lines, name)
			head = strings.Repeat(" ", nameIndent(name)+stackedIndent)
		}
		indent := strings.Repeat(" ", ansi.StringWidth(head))
		for _, line := range wrap(e.text, width-len(indent)) {
			lines = append(lines, head+line)
			head = indent // Only the first line has the name.
		}
	}
	return lines
}

// nameIndent returns the column at which a row's name begins. For a flag, it is the column of the long form, such as
// --out in "-o, --out", or 0 if there is none.
func nameIndent(name string) int {
	text := strings.TrimLeft(name, " ")
	if strings.HasPrefix(text, "-") {
		return max(0, strings.Index(name, "--"))
	}
	return len(name) - len(text)
}

// wrapCommands continues long commands after a backslash, so that a shell still takes them. It leaves a line with a comment as it is.
func wrapCommands(commands []string, width int) (lines []string) {
	for i, command := range commands {
		if ansi.StringWidth(command) <= width || strings.Contains(command, "#") {
			lines = append(lines, command)
			continue
		}
		// The further lines of a command are indented, unless it is itself the continuation of the line before.
		moreIndent := stackedIndent
		if i > 0 && strings.HasSuffix(commands[i-1], continuation) {
			moreIndent = 0
		}
		lines = append(lines, breakCommand(command, width, moreIndent)...)
	}
	return lines
}

// continuation ends a line of a command that the next line continues.
const continuation = ` \`

// breakCommand breaks one line of a command between its words. Further lines are indented by moreIndent more than the first.
func breakCommand(command string, width, moreIndent int) (lines []string) {
	command, wasContinued := strings.CutSuffix(command, continuation)
	line := command[:len(command)-len(strings.TrimLeft(command, " "))] // the command's own indentation
	indent := line + strings.Repeat(" ", moreIndent)
	words := joinFlagValues(shellWord.FindAllString(command, -1), width-len(indent+continuation))
	for i, word := range words {
		switch {
		case i == 0:
			line += word
		case ansi.StringWidth(line+" "+word+continuation) <= width:
			line += " " + word
		default:
			lines = append(lines, line+continuation)
			line = indent + word
		}
	}
	if wasContinued { // The backslash that was cut off above goes to the last line.
		line += continuation
	}
	return append(lines, line)
}

// joinFlagValues joins each long flag with its value if both fit a width, so that no line break separates them.
func joinFlagValues(words []string, width int) (joined []string) {
	for i, word := range words {
		isValue := i > 0 && strings.HasPrefix(words[i-1], "--") && !strings.HasPrefix(word, "-")
		if isValue && ansi.StringWidth(words[i-1]+" "+word) <= width {
			joined[len(joined)-1] += " " + word
		} else {
			joined = append(joined, word)
		}
	}
	return joined
}
