package command

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/metrixml/metrix/internal/cluster/launch"
	"github.com/metrixml/metrix/internal/message/console"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/message/output"
	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/results/rundir"
)

// printer is where a command's output goes. There are three kinds of output: Show takes the lines of a report, Send takes the events
// that arise while the command works, and live takes its progress. Show comes from the Renderer, which is either that for pipes, with all
// details, or that for terminals, with a summary.
type printer struct {
	output.Renderer
	out     io.Writer        // out is what the renderer writes to: the console, if there is one.
	console *console.Console // console is nil unless out is a terminal, where progress is drawn in place.
	program string           // program is the name of a program that extends metrix, or empty.

	tagged bool          // tagged ends the lines of events with their codes, which metrix job reads in a pod's log.
	notes  *rundir.Notes // notes keeps the events for the run's report; it may be nil.
	noLive bool          // noLive suppresses the live line, because several runs share the terminal.
}

// newPrinter returns a printer to standard output. With toStderr it writes to standard error, so that standard output is kept for
// data, such as a JSON object. It shows all details until fitToScreen is called.
func newPrinter(cmd *cobra.Command, toStderr bool) *printer {
	out := cmd.OutOrStdout()
	if toStderr {
		out = cmd.ErrOrStderr()
	}
	p := printerTo(out)
	p.program = cmd.Root().Annotations[cobra.CommandDisplayNameAnnotation]
	return p
}

// printerTo returns a printer that writes all details, and also draws a live line if out is a terminal.
func printerTo(out io.Writer) *printer {
	screen := console.Open(out) // This is nil unless out is a terminal.
	if screen == nil {
		return logPrinter(out)
	}
	// The lines go through the console, which keeps them apart from the live line.
	p := logPrinter(screen)
	p.console = screen
	return p
}

// logPrinter returns a printer that writes all details, and no live line.
func logPrinter(out io.Writer) *printer { return &printer{Renderer: output.Pipe(out), out: out} }

// fitToScreen selects the renderer for terminals if the printer writes to one, unless the user has asked for all details. It
// changes p, and returns it.
func (p *printer) fitToScreen(verbose bool) *printer {
	if p.console != nil && !verbose {
		p.Renderer = output.Terminal(p.console)
	}
	return p
}

// Send shows an event, and keeps it for the run's report. It implements local.Screen.
func (p *printer) Send(e event.Event) {
	p.notes.Add(e)
	line := output.FromEvent(e)
	if p.tagged {
		// InPod gives a code to a remark or a warning that has none, and Tagged returns the event's line with its code at the end.
		line = output.Line{Text: e.InPod().Tagged()}
	}
	_ = p.Show(line) // The work goes on if nobody reads about it.
}

// events returns Send as a sink.
func (p *printer) events() event.Sink { return p.Send }

// Progress returns the display of one run's progress, and a function that removes its live line. It implements local.Screen.
func (p *printer) Progress() (_ launch.Screen, end func()) { return p.progress(), p.clear }

// live sets the live line of a terminal, which is the line of progress that is redrawn in place. The figures follow the progress
// bar, as far as they fit.
func (p *printer) live(s progress.Status, figures ...string) {
	if p.console != nil && !p.noLive {
		p.console.Live(s, figures...)
	}
}

// clear removes the live line.
func (p *printer) clear() {
	if p.console != nil {
		p.console.Clear()
	}
}

// next returns the line with the command that most people want after this one. args are its arguments, without the program's name.
func (p *printer) next(args ...string) output.Line {
	line := output.Field("next", p.command(args...))
	line.Verbatim = true
	return line
}

// command writes a call of this program as a shell takes it.
func (p *printer) command(args ...string) string {
	text := cmp.Or(p.program, "metrix")
	for _, arg := range args {
		text += " " + quote(arg)
	}
	return text
}

// quote writes an argument as a shell takes it.
func quote(word string) string { return usertext.Quote(word) }

// stderrEvents returns a sink on standard error, which keeps events apart from what a command prints for other programs. It drops
// events without a text.
func stderrEvents(cmd *cobra.Command) event.Sink {
	return func(e event.Event) {
		if e.Text == "" {
			return
		}
		const toStderr, verbose = true, false
		p := newPrinter(cmd, toStderr).fitToScreen(verbose)
		if p.console != nil {
			p.console.Blank() // Another printer may have drawn a live line.
		}
		p.Send(e)
	}
}

// inform writes a text to standard error, unless it is empty.
func inform(cmd *cobra.Command, text string) { stderrEvents(cmd).Send(event.Info(text)) }

// printJSON writes v as one indented JSON object.
func printJSON(w io.Writer, v any) error {
	enc := json.NewEncoder(w)
	enc.SetIndent("", "  ")
	return enc.Encode(v)
}

// show prints a report as one JSON object or as its own text.
func show(cmd *cobra.Command, asJSON bool, report fmt.Stringer) error {
	if asJSON {
		return printJSON(cmd.OutOrStdout(), report)
	}
	_, err := fmt.Fprint(cmd.OutOrStdout(), report)
	return err
}

// forGoroutine returns a printer for one of several goroutines, which writes whole lines behind a prefix. They all share outputLock.
// If p has the renderer for terminals, the result is p itself: that renderer leaves out the details that a prefix would tell apart.
func (p *printer) forGoroutine(outputLock *sync.Mutex, prefix string) *printer {
	if !p.Shows(output.Detail) {
		return p
	}
	return logPrinter(&prefixed{to: p.out, sharedLock: outputLock, prefix: prefix})
}

// prefixed writes whole lines behind a prefix, under a lock that all writers of the output share. It keeps back an unfinished line.
type prefixed struct {
	to                     io.Writer
	sharedLock             *sync.Mutex
	prefix, unfinishedLine string
}

// Write writes the lines that b completes. It leaves out empty lines, unless there is no prefix.
func (w *prefixed) Write(b []byte) (_ int, err error) {
	w.sharedLock.Lock()
	defer w.sharedLock.Unlock()
	lines := strings.Split(w.unfinishedLine+string(b), "\n")
	w.unfinishedLine = lines[len(lines)-1]
	for _, line := range lines[:len(lines)-1] {
		if err == nil && (line != "" || w.prefix == "") {
			_, err = fmt.Fprintln(w.to, w.prefix+line)
		}
	}
	return len(b), err
}
