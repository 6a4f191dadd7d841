package command

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"regexp"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/cluster/launch"
	"github.com/metrixml/metrix/internal/message/console"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/results/rundir"
)

// printer writes messages and progress: to standard output, or to standard error where that is kept for
// one JSON object.
type printer struct {
	out     io.Writer
	console *console.Console // nil unless out is a terminal, where progress is drawn in place
	program string           // the name of a program that extends metrix, or empty

	brief  bool          // the terminal gets only warnings and events with a topic
	tagged bool          // lines end with their codes, for metrix job
	notes  *rundir.Notes // for the report; may be nil
	told   sync.Map      // the texts that a brief printer has shown

	inSweep bool // a brief printer gives each run one line
	noLive  bool // there is no live line, because several runs share the terminal
}

func newPrinter(cmd *cobra.Command, jsonOnly bool) *printer {
	out := cmd.OutOrStdout()
	if jsonOnly {
		out = cmd.ErrOrStderr()
	}
	p := printerTo(out)
	p.program = cmd.Root().Annotations[cobra.CommandDisplayNameAnnotation]
	return p
}

func printerTo(out io.Writer) *printer {
	if screen := console.Open(out); screen != nil {
		return &printer{out: screen, console: screen}
	}
	return &printer{out: out}
}

// briefly makes the printer brief on a terminal, unless the user has asked for all details.
func (p *printer) briefly(verbose bool) *printer {
	p.brief = p.console != nil && !verbose
	return p
}

// note is line for what a brief printer shows too, wrapped.
func (p *printer) note(format string, args ...any) {
	if !p.brief {
		p.line(format, args...)
		return
	}
	for line := range strings.Lines(strings.TrimSpace(fmt.Sprintf(format, args...))) {
		labelled(p.console, line)
	}
}

// fieldName matches the name that begins a line of printer.field, if it fits a terminal's margin.
var fieldName = regexp.MustCompile(`^[a-z]{1,9}$`)

// labelled shows a line of piped output on a terminal: wrapped, and with its prefix as the label.
func labelled(screen *console.Console, line string) {
	style, label, text := console.Plain, "", strings.Join(strings.Fields(line), " ")
	if rest, found := strings.CutPrefix(text, "Warning: "); found {
		style, label, text = console.Warning, "warning", usertext.Capital(rest)
	} else if rest, found := strings.CutPrefix(text, "Note: "); found {
		label, text = "note", usertext.Capital(rest)
	} else if name, _, found := strings.Cut(line, "  "); found && fieldName.MatchString(name) {
		label, text = name, strings.TrimPrefix(text, name+" ")
	}
	screen.Paragraph(style, label, text)
}

// line writes a detail.
func (p *printer) line(format string, args ...any) {
	if !p.brief {
		fmt.Fprintf(p.out, format+"\n", args...)
	}
}

// field writes a named value, also briefly.
func (p *printer) field(name, value string) {
	p.Tell(event.Event{Topic: name, Prefix: fmt.Sprintf("%-12s", name), Text: value})
}

// logResult ends a log with the result that a terminal ends with.
func (p *printer) logResult(text string) { p.line("result      %s", usertext.Line(text)) }

// Line, Tell and Progress implement local.Screen.
func (p *printer) Line(format string, args ...any) { p.line(format, args...) }

func (p *printer) Tell(e event.Event) {
	p.notes.Add(e)
	switch {
	case p.brief:
		p.tellBriefly(e)
	case p.tagged:
		if e.Kind != event.Detail {
			e.Code = cmp.Or(e.Code, event.SetupNote)
		}
		p.line("%s", e.Tagged())
	default:
		p.line("%s", e.Line())
	}
}

func (p *printer) Progress() (_ launch.Screen, end func()) { return p.progress(), p.clear }

// tellBriefly shows an event once, although the twin, the refit and the summary may repeat it.
func (p *printer) tellBriefly(e event.Event) {
	_, again := p.told.LoadOrStore(usertext.Sentence(e.Text), true)
	switch {
	case again:
	case e.Kind == event.Warning:
		p.console.Paragraph(console.Warning, "warning", usertext.Capital(e.Sentence()))
	case e.Topic != "":
		p.console.Paragraph(console.Plain, e.Topic, e.Text)
	}
}

// live sets the live line of a terminal, and clear removes it.
func (p *printer) live(s progress.Status, figures ...string) {
	if p.console != nil && !p.noLive {
		p.console.Live(s, figures...)
	}
}

func (p *printer) clear() {
	if p.console != nil {
		p.console.Clear()
	}
}

// next names the command that most people want after this one.
func (p *printer) next(args ...string) {
	if p.brief { // a command stays in one piece
		p.console.Lines(console.Plain, "next", p.command(args...))
		return
	}
	p.field("next", p.command(args...))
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

// warn writes what one should know, if there is anything, and keeps it from what a command prints for other programs.
func warn(cmd *cobra.Command, text string) {
	screen := console.Open(cmd.ErrOrStderr())
	switch {
	case text == "":
	case screen != nil:
		screen.Blank()
		for line := range strings.Lines(text) {
			labelled(screen, line)
		}
	default:
		fmt.Fprintln(cmd.ErrOrStderr(), text)
	}
}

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

// faults are the problems that the workers of a run report.
func faults(r *api.RunStatus) (all []string) {
	for _, m := range r.Members {
		if m.Progress.Fault != "" {
			all = append(all, m.Worker+": "+m.Progress.Fault)
		}
	}
	return all
}

// modelWarning is what the workers of a run say is wrong with its model or its network, or "". One that has just joined may not know yet.
func modelWarning(r *api.RunStatus) (text string) {
	for _, m := range r.Members {
		text = cmp.Or(text, m.Progress.Warning)
	}
	return text
}

// once returns note without repetitions, for the many recipes of a sweep.
func (p *printer) once() func(format string, args ...any) {
	said := map[string]bool{}
	return func(format string, args ...any) {
		if text := fmt.Sprintf(format, args...); !said[text] {
			said[text] = true
			p.note("%s", text)
		}
	}
}

// beside returns a printer for one of several goroutines, which writes whole lines behind a prefix.
func (p *printer) beside(screen *sync.Mutex, prefix string) *printer {
	return &printer{out: &prefixed{to: p.out, screen: screen, prefix: prefix}}
}

type prefixed struct {
	to           io.Writer
	screen       *sync.Mutex
	prefix, rest string
}

func (w *prefixed) Write(b []byte) (_ int, err error) {
	w.screen.Lock()
	defer w.screen.Unlock()
	lines := strings.Split(w.rest+string(b), "\n")
	w.rest = lines[len(lines)-1]
	for _, line := range lines[:len(lines)-1] {
		if err == nil && (line != "" || w.prefix == "") {
			_, err = fmt.Fprintln(w.to, w.prefix+line)
		}
	}
	return len(b), err
}
