package app

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/schollz/progressbar/v3"
	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/networks/hub"
	"github.com/metrixml/metrix/internal/progress"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/usertext"
)

// lineInterval is how often progress is written where it cannot be drawn in place.
const lineInterval = 5 * time.Second

// bar is the live line of one trial. Methods are called from one goroutine.
type bar struct {
	say     *printer
	bar     *progressbar.ProgressBar
	begin   time.Time
	last    time.Time
	first   int64 // step at which this process began, for the time left
	shown   int64 // step of the last line, which is not written again during an evaluation
	score   string
	fault   string
	warning string
	did     string // the last line of doing
}

func (p *printer) progress() *bar {
	return &bar{say: p, begin: time.Now(), first: -1, bar: newBar(p, -1, "starting workers")}
}

func newBar(p *printer, total int64, text string) *progressbar.ProgressBar {
	if !p.terminal {
		return progressbar.NewOptions64(total, progressbar.OptionSetVisibility(false)) // the package's silent bar draws all the same, in a goroutine
	}
	return progressbar.NewOptions64(total, progressbar.OptionSetWriter(usertext.Raw(p.out)), progressbar.OptionSetDescription(text),
		progressbar.OptionFullWidth(), progressbar.OptionShowCount(), progressbar.OptionSetPredictTime(true),
		progressbar.OptionThrottle(100*time.Millisecond), progressbar.OptionClearOnFinish())
}

// warn shows the warning of a run once.
func (b *bar) warn(s *api.RunStatus) {
	text := modelWarning(s)
	if text != "" && text != b.warning {
		b.warning = text
		b.Note("Warning: " + text)
	}
}

// Update shows what the coordinator knows. total is the number of steps of the run.
func (b *bar) Update(s *api.RunStatus, total int64) {
	if s == nil {
		return
	}
	step := int64(s.Step)
	if s.Last != nil && total > 1 { // the one step of a search has tables of its own
		score := fmt.Sprintf("R@1 %.1f%%", 100*s.Last.RecallAt1)
		var m rundir.Reported
		if json.Unmarshal(s.Last.Metrics, &m) == nil && m.SampledFrom > 0 {
			score += fmt.Sprintf(", standard error %.1f (%d of %d queries)", 100*m.StandardError(), m.Queries+m.Skipped, m.SampledFrom)
		}
		score += onImages(s.Last)
		if score != b.score {
			b.score = score
			b.Note(fmt.Sprintf("step %d: %s", s.Last.Step, score))
		}
	}
	if fault := strings.Join(faults(s), "; "); fault != b.fault {
		b.fault = fault
		if fault != "" {
			b.Note("FAULT: " + fault)
		}
	}
	b.warn(s)
	if len(s.Members) > 0 && s.Members[0].Progress.Doing != "" {
		b.doing(usertext.Line(s.Members[0].Progress.Doing))
		return
	}
	if resumed := s.Loss == 0 && s.ImagesPerSecond == 0; s.Phase != api.Running || step == 0 || total == 1 || resumed { // no loss is known yet
		return
	}
	if b.first < 0 {
		b.first, b.begin = step, time.Now()
	}
	text := fmt.Sprintf("loss %.4f", float64(s.Loss))
	if s.ImagesPerSecond > 0 { // known from the second step on
		text += fmt.Sprintf("  %.0f images/s", s.ImagesPerSecond)
	}
	if b.say.terminal {
		b.bar.ChangeMax64(total)
		b.bar.Describe(text)
		_ = b.bar.Set64(step)
		return
	}
	if step == b.shown || time.Since(b.last) < max(lineInterval, b.say.pause) {
		return
	}
	b.last, b.shown = time.Now(), step
	b.say.line("  step %d of %d  %s%s", step, total, text, b.left(step, total))
}

// doing shows long work beside the steps.
func (b *bar) doing(text string) {
	if b.say.terminal {
		b.bar.Describe(text)
	} else if time.Since(b.begin) >= lineInterval && time.Since(b.last) >= max(lineInterval, b.say.pause) && text != b.did {
		b.last, b.did = time.Now(), text
		b.say.line("  %s", text)
	}
}

// left estimates the time to the end from the steps of this process; it is empty before there are any.
func (b *bar) left(step, total int64) string {
	done := step - b.first
	if done <= 0 {
		return ""
	}
	per := time.Since(b.begin) / time.Duration(done)
	return fmt.Sprintf("  %v left", (per * time.Duration(total-step)).Round(time.Second))
}

// Note writes a line of its own above the live line.
func (b *bar) Note(text string) {
	if b.say.terminal {
		_ = b.bar.Clear()
	}
	b.say.line("  %s", text)
}

func (b *bar) close() {
	if b.say.terminal {
		_ = b.bar.Clear()
	}
}

// counter shows how much of some work is done: in place on a terminal, otherwise in a line now and then.
type counter struct {
	say  *printer
	what string // is counted, such as "images"

	mu          sync.Mutex
	bar         *progressbar.ProgressBar // nil between two phases
	began, last time.Time
}

// watch returns a context whose phases c shows.
func (c *counter) watch(ctx context.Context) context.Context { return progress.With(ctx, c.show) }

// watching is the context of a command, whose phases are shown on standard error.
func watching(cmd *cobra.Command) context.Context {
	return (&counter{say: newPrinter(cmd, true)}).watch(cmd.Context())
}

// Count shows work that does not report through a context.
func (c *counter) Count(done, total int) {
	if c.began.IsZero() {
		c.began = time.Now()
	}
	c.show(progress.Status{What: c.what, Done: done, Total: total, Elapsed: time.Since(c.began)})
}

func (c *counter) show(s progress.Status) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.bar == nil || s.What != c.what {
		c.what, c.bar, c.last = s.What, newBar(c.say, int64(s.Total), s.What), time.Now().Add(-s.Elapsed)
	}
	if _ = c.bar.Set(s.Done); s.Finished() {
		c.bar = nil
	} else if !c.say.terminal && time.Since(c.last) >= lineInterval {
		c.last = time.Now()
		c.say.line("  %v", s)
	}
}

// Line implements serve.Progress.
func (c *counter) Line(format string, args ...any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.bar != nil && c.say.terminal {
		_ = c.bar.Clear()
	}
	c.say.line("%s", usertext.Line(fmt.Sprintf(format, args...)))
}

// interrupted says how to go on if err is that of a command that a signal ended while it embedded images.
func (c *counter) interrupted(err error) error {
	if errors.Is(err, context.Canceled) {
		c.Line("Interrupted; the embeddings so far are saved. Repeat the command to resume.")
		return cli.ErrInterrupted
	}
	return err
}

// fetching shows on standard error how much of a pretrained model has arrived, and the notes on it.
func fetching() hub.Progress {
	return &download{counter: counter{say: &printer{out: usertext.NewWriter(os.Stderr), terminal: term.IsTerminal(int(os.Stderr.Fd()))}}}
}

type download struct {
	counter
	file string
}

// Arrived implements hub.Progress.
func (d *download) Arrived(file string, done, total int64) {
	if total < 1<<20 { // over before anybody has read it
		return
	}
	if file != d.file {
		d.file, d.counter = file, counter{say: d.say, what: "MB"}
		d.say.line("fetching %s, %d MB", file, total/1e6)
	}
	d.Count(int(done/1e6), int(total/1e6))
}

// Note implements hub.Progress.
func (d *download) Note(text string) { d.Line("Note: %s", text) }

// onImages says which images a score is of, after a space. It is empty for the score of an earlier release.
func onImages(s *api.Score) string {
	var m rundir.Reported
	if json.Unmarshal(s.Metrics, &m) != nil || m.Images == "" {
		return ""
	}
	return " on " + usertext.Line(m.Images) + " images"
}
