package console

import (
	"cmp"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"regexp"
	"strings"

	"github.com/charmbracelet/x/ansi"
)

// readableWidth is the most columns that a page takes, however wide the terminal is.
const readableWidth = 100

// Page shows Markdown, wrapped to the terminal, in the pager that PAGER names or else in less. Without a pager, it writes the text.
// It returns when the user has left the pager.
func (c *Console) Page(markdown string) error {
	width := max(leastText, min(readableWidth, c.width())-1) // The last column stays free; leastText is the narrowest width.
	text := strings.Join(wrapMarkdown(markdown, width), "\n") + "\n"
	command := strings.Fields(cmp.Or(os.Getenv("PAGER"), "less")) // empty if PAGER has only spaces
	if len(command) > 0 && os.Getenv("TERM") != "dumb" {
		pager := exec.Command(command[0], command[1:]...)
		pager.Stdin, pager.Stdout, pager.Stderr = strings.NewReader(text), c.out, os.Stderr
		// With FX, less exits at once if the text fits. The user's own LESS comes later in the list, and so prevails.
		pager.Env = append([]string{"LESS=FX"}, os.Environ()...)
		if pager.Start() == nil { // A pager that cannot start, such as a missing one, is no error.
			signal.Ignore(os.Interrupt) // the pager handles Ctrl-C
			defer signal.Reset(os.Interrupt)
			return pager.Wait()
		}
	}
	_, err := io.WriteString(c, text)
	return err
}

// blockStart matches what begins a line that does not continue a paragraph: a list item, a row of a table, or a heading.
var blockStart = regexp.MustCompile(`^ *(- |\d+\. |\| |#+ |\|-)`)

// wrapMarkdown fills the paragraphs of a page to a width. Further lines of a list item or a row are indented.
func wrapMarkdown(markdown string, width int) (lines []string) {
	var block string // the paragraph, item, row or heading that is being read, joined into one line
	// flush wraps the block, if there is one. Its marker, such as "- ", begins the first line, and is replaced by spaces in the others.
	flush := func() {
		if block == "" {
			return
		}
		marker := blockStart.FindString(block)
		indent := strings.Repeat(" ", ansi.StringWidth(marker))
		for _, line := range wrap(block[len(marker):], width-len(indent)) {
			lines = append(lines, marker+line)
			marker = indent
		}
		block = ""
	}
	var fence string  // the line that has opened a block of code; empty outside such a block
	var code []string // the lines of that block so far
	for line := range strings.SplitSeq(strings.TrimSuffix(markdown, "\n"), "\n") {
		isFence := strings.HasPrefix(strings.TrimSpace(line), "```")
		switch {
		// The line is within a block of code.
		case fence != "" && !isFence:
			code = append(code, line)
		// It closes that block.
		case fence != "":
			lines = append(lines, wrapCode(fence, code, width)...)
			lines = append(lines, line)
			fence, code = "", nil
		// It opens one.
		case isFence:
			flush()
			lines = append(lines, line)
			fence = line
		// An empty line stays as it is, and so does an indented one outside a paragraph.
		case line == "" || block == "" && strings.HasPrefix(line, "    "):
			flush()
			lines = append(lines, line)
		// The line begins a paragraph, an item, a row or a heading.
		case block == "" || blockStart.MatchString(line):
			flush()
			block = line
		// It continues one of those.
		default:
			block += " " + strings.TrimSpace(line)
		}
	}
	flush()
	// code is empty unless the last fence was never closed.
	return append(lines, code...)
}

// wrapCode wraps shell commands, their output and help texts. Other code stays as it is, because a line break could change its meaning.
// fence is the block's opening line. wrapCommands continues a long command after a backslash, so that a shell still takes it.
func wrapCode(fence string, code []string, width int) []string {
	switch fence {
	case "```sh":
		return wrapCommands(code, width)
	case "```console":
		return wrapTranscript(code, width)
	case "```help":
		return wrapHelp(strings.Join(code, "\n"), width)
	}
	return code
}

// wrapTranscript wraps commands, which follow a prompt, and their output. Further lines of output are indented by
// stackedIndent columns.
func wrapTranscript(transcript []string, width int) (lines []string) {
	for _, line := range transcript {
		switch {
		case ansi.StringWidth(line) <= width:
			lines = append(lines, line)
		case strings.HasPrefix(line, "$ "), strings.HasPrefix(line, "> "):
			lines = append(lines, wrapCommands([]string{line}, width)...)
		default:
			indent := ""
			for _, part := range wrap(line, width-stackedIndent) {
				lines = append(lines, indent+part)
				indent = strings.Repeat(" ", stackedIndent)
			}
		}
	}
	return lines
}
