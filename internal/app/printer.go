package app

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/cluster/launch"
	"github.com/metrixml/metrix/internal/usertext"
)

// printer writes messages and progress: to standard output, or to standard error where that is kept for
// one JSON object.
type printer struct {
	out      io.Writer
	terminal bool          // progress is drawn in place
	pause    time.Duration // otherwise the least time between two lines of progress, if that is more than lineInterval
	program  string        // the name of a program that extends metrix, or empty
}

func newPrinter(cmd *cobra.Command, jsonOnly bool) *printer {
	p := &printer{out: cmd.OutOrStdout(), program: cmd.Root().Annotations[cobra.CommandDisplayNameAnnotation]}
	if jsonOnly {
		p.out = cmd.ErrOrStderr()
	}
	if f, ok := usertext.Raw(p.out).(*os.File); ok {
		p.terminal = term.IsTerminal(int(f.Fd()))
	}
	return p
}

func (p *printer) line(format string, args ...any) { fmt.Fprintf(p.out, format+"\n", args...) }

// Line and Progress implement local.Screen.
func (p *printer) Line(format string, args ...any) { p.line(format, args...) }

func (p *printer) Progress() (_ launch.Screen, end func()) {
	b := p.progress()
	return b, b.close
}

// next names the command that most people want after this one.
func (p *printer) next(args ...string) {
	for i, arg := range args {
		args[i] = quote(arg)
	}
	p.line("next        %s %s", cmp.Or(p.program, "metrix"), strings.Join(args, " "))
}

// quote writes an argument as a shell takes it.
func quote(word string) string { return usertext.Quote(word) }

// warn writes what one should know, if there is anything, and keeps it from what a command prints for other programs.
func warn(cmd *cobra.Command, text string) {
	if text != "" {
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

// once returns line without repetitions, for the many recipes of a sweep.
func (p *printer) once() func(format string, args ...any) {
	said := map[string]bool{}
	return func(format string, args ...any) {
		if text := fmt.Sprintf(format, args...); !said[text] {
			said[text] = true
			p.line("%s", text)
		}
	}
}

// beside returns a printer for one of several goroutines, which writes whole lines behind a prefix.
func (p *printer) beside(screen *sync.Mutex, prefix string) *printer {
	return &printer{out: &prefixed{to: p.out, screen: screen, prefix: prefix}, pause: time.Minute}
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
