package command

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/message/output"
	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/models/hub"
	"github.com/metrixml/metrix/internal/results/scoring"
)

// A stage is a part of a run, such as its test. A phase is one counted piece of work, such as embedding some images. On a terminal, the
// printer has a console, and progress is drawn in the live line, which live sets and clear removes. Send writes a line that stays.

// Without a terminal, a phase gets its first line when it has lasted firstLine, and further ones every lineInterval.
const (
	firstLine    = 5 * time.Second
	lineInterval = time.Minute
)

// counter shows how much of some work is done: in place on a terminal, otherwise in a line now and then.
type counter struct {
	view  *printer
	what  string // what is counted, such as "images"
	stage string // stage of a run, which stays in the live line between two phases; may be empty

	mu         sync.Mutex // held by show and Line, which several goroutines may call
	counting   bool       // false between two phases
	began      time.Time  // the time of the first call of Count
	nextLineAt time.Time  // when the next line is due
}

// watch returns a context that carries c.show. Work that gets the context reports its phases to that function.
func (c *counter) watch(ctx context.Context) context.Context { return progress.With(ctx, c.show) }

// watching returns the context of a command, with a new counter that shows its phases on standard error.
func watching(cmd *cobra.Command) context.Context {
	return (&counter{view: newPrinter(cmd, true)}).watch(cmd.Context())
}

// Count shows work that does not report through a context. It reads c.what and c.began without the lock, so calls must not overlap.
func (c *counter) Count(done, total int) {
	if c.began.IsZero() {
		c.began = time.Now()
	}
	c.show(progress.Status{What: c.what, Done: done, Total: total, Elapsed: time.Since(c.began)})
}

// show displays the status of a phase. Phases are told apart by what they count (What).
func (c *counter) show(s progress.Status) {
	c.mu.Lock()
	defer c.mu.Unlock()
	// A new phase gets its first line when it has lasted firstLine.
	if !c.counting || s.What != c.what {
		c.what = s.What
		c.nextLineAt = time.Now().Add(firstLine - s.Elapsed)
	}
	c.counting = !s.Finished()
	s.Stage = c.stage
	switch {
	// A finished phase leaves only the stage in the live line, or nothing.
	case s.Finished() && c.stage != "":
		c.view.live(progress.Status{Stage: c.stage})
	case s.Finished():
		c.view.clear()
	// An unfinished phase is drawn on a terminal, and is otherwise written as a line if one is due.
	case c.view.console != nil:
		c.view.live(s)
	case time.Now().Compare(c.nextLineAt) >= 0:
		c.nextLineAt = time.Now().Add(lineInterval)
		c.view.Send(event.Event{Code: event.Progress, Prefix: "  ", Text: s.String()})
	}
}

// stage shows a stage of a run that this process does itself, until end is called. Work that gets the returned context reports its
// phases through it. Work without a context logs them instead. On a terminal, that would write across the live line, so stage also
// replaces the default logger by one that shows them.
func (p *printer) stage(ctx context.Context, name string) (_ context.Context, end func()) {
	c := &counter{view: p, stage: name}
	if p.console == nil {
		return c.watch(ctx), func() {}
	}
	p.live(progress.Status{Stage: name})
	oldLogger, oldFlags, oldWriter := slog.Default(), log.Flags(), log.Writer()
	// progress.Logged finds Show in the default logger, and calls it instead of logging. p.out keeps the log apart from the live line.
	slog.SetDefault(slog.New(progress.Display{Handler: slog.NewTextHandler(p.out, nil), Show: c.show}))
	return c.watch(ctx), func() {
		slog.SetDefault(oldLogger) // This alone would leave package log redirected.
		log.SetFlags(oldFlags)
		log.SetOutput(oldWriter)
		p.clear()
	}
}

// Line shows a message of the indexer, which may be a warning. It implements indexer.Progress. The message is a detail, so c.view must
// show all details, as it does without fitToScreen. usertext.Line, here and below, escapes the control characters in a text.
func (c *counter) Line(format string, args ...any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.view.events().Detailf("%s", usertext.Line(fmt.Sprintf(format, args...)))
}

// interrupted handles the error of a command that embeds images. If a signal has ended the command, it says how to resume.
func (c *counter) interrupted(err error) error {
	if errors.Is(err, context.Canceled) {
		c.Line("Interrupted; the embeddings so far are saved. Repeat the command to resume.")
		return cli.ErrInterrupted
	}
	return err
}

// fetching shows on standard error the progress of a pretrained model's download, and notes about the model. The writer of
// usertext escapes control characters.
func fetching() hub.Progress {
	return &download{counter: counter{view: printerTo(usertext.NewWriter(os.Stderr))}}
}

// download shows the progress of a model's files, one after another. file is the one that is being counted.
type download struct {
	counter
	file string
}

// Arrived shows that done of the total bytes of a file have been downloaded. It implements hub.Progress.
func (d *download) Arrived(file string, done, total int64) {
	const leastShownBytes = 1 << 20 // A smaller download ends before anybody could read its progress.
	if total < leastShownBytes {
		return
	}
	// Each file gets a new counter, so that its time starts at 0.
	if file != d.file {
		d.file, d.counter = file, counter{view: d.view, what: "MB"}
		if d.view.Shows(output.Summary) { // A summary, as on a terminal, lacks the detail below, so the count names the file.
			d.what = "MB of " + file + " downloaded"
		}
		d.view.events().Detailf("fetching %s, %d MB", file, total/1e6)
	}
	d.Count(int(done/1e6), int(total/1e6))
}

// Note shows a remark on the model. It implements hub.Progress.
func (d *download) Note(text string) {
	e := event.Note(usertext.Line(text))
	e.Topic = "model"
	d.view.Send(e)
}

// The rest of this file words the score in a run's status.

// rankOf returns the label of the score in a run's status: "best", or "last" for a run that selects no model.
func rankOf(s *api.Score) string {
	if s.Replaces { // The run delivers its latest model, whatever that scores.
		return "last"
	}
	return "best"
}

// scoreImagesPhrase names the images of a score, such as " on test images", with a leading space. It is empty for the score of an
// earlier release, whose metrics do not say.
func scoreImagesPhrase(s *api.Score) string {
	var reported scoring.Reported
	if json.Unmarshal(s.Metrics, &reported) != nil || reported.Images == "" {
		return ""
	}
	phrase := " on " + usertext.Line(reported.Images) + " images"
	if reported.SelectedOnTest {
		phrase += ", which select the model"
	}
	return phrase
}
