// Package watch draws the dashboard, which coordinators and metrix train serve. The report of a run and the comparison of runs share its
// style and its parts. A page loads nothing from another host.
//
// The dashboard reads no files. Once a second, rank 0 publishes the run's history over NATS, downsampled to 400 points (package history), and
// it publishes sample neighbours after each evaluation. The page shows the latest message, so a lost one does not matter.
package watch

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"fmt"
	"html/template"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/results/history"
)

// Page is what a page shows of some runs. The templates (*.tmpl.html) read the exported fields of the types in this file, and call
// their exported methods, so some of these have no caller in Go.
type Page struct {
	Title string
	Note  string     // text below the title
	Keys  [][]string // recipe keys in which the runs differ, with their values
	Runs  []*Run     // the oldest first

	Earlier  [][]string // a table with a header, and a row for each run that is not in Runs
	Warnings []string

	Continuation *Continuation // how to continue the command that serves this dashboard; nil if no command does
	Ended        bool          // that command has ended, so the page stops refreshing
}

// Run is a run on a page. Only Name and History must be there.
type Run struct {
	Name     string
	History  history.Run
	Status   *api.RunStatus // the coordinators' status of the run; nil if they give none
	Ended    bool           // the Board, which serves the dashboard, no longer follows the run's coordinators
	Finished bool           // the run has done all of its steps
	// Losses are the workers that have left the run before its end, and Phases the seconds spent in each phase of a step.
	Losses     []Loss
	Phases     map[string]float64
	Facts      []string // lines of the card "Details"
	Recipe     string   // the text of the recipe, with all defaults
	Neighbours []Sample // the samples of its evaluations, the newest first

	TradeOff        [][]string // a table of similarity thresholds for answering "unknown"; the first row names the columns
	TradeOffCaption string
	TradeOffIsOpen  bool       // the table is shown expanded, because its caption has a warning
	Sizes           [][]string // scores by the size of the embedding, in the same form as TradeOff
	SizesCaption    string
}

// Sample has the sample neighbours of an evaluation, and the URL of their sheet of images. With an empty URL the sheet is embedded
// in the page. The sheet is one JPEG of square tiles, Side pixels wide, with a row for each query.
type Sample struct {
	// Neighbours provides the Sheet, its Width and Height in pixels, Side, and Rows, which describes each query.
	*history.Neighbours
	URL string
}

// Write writes the page as the dashboard. It writes nothing if the template fails.
func (p *Page) Write(w io.Writer) error {
	t, err := Templates()
	if err != nil {
		return err
	}
	var b bytes.Buffer
	if err := t.ExecuteTemplate(&b, "page.tmpl.html", p); err != nil {
		return err
	}
	_, err = w.Write(b.Bytes())
	return err
}

// Chart is a plot with a curve for each run.
type Chart struct {
	Title string
	SVG   template.HTML
}

// Charts returns the page's charts, without those that have no curve to show.
func (p *Page) Charts() (list []Chart) {
	const leastPoints = 3 // Two points are a comparison, not a curve.
	lastStep := int64(0)
	for _, r := range p.Runs {
		lastStep = max(lastStep, r.Step())
	}
	for _, chart := range []struct {
		title  string
		series func(*history.Run) (steps, values []float64)
	}{
		{"Loss, moving average", lossSeries},
		{"Recall@1 on the " + p.images() + " images, percent", recallSeries},
		{"Learning rate", pointSeries(func(point history.Point) float64 { return point.LearningRate })},
		{"Images per second", pointSeries(func(point history.Point) float64 { return point.ImagesPerSecond })},
	} {
		var curves []curve
		mostPoints := 0
		for i, r := range p.Runs {
			steps, values := chart.series(&r.History)
			if len(steps) > 0 {
				curves = append(curves, curve{i, steps, values}) // The run's index decides the curve's colour.
			}
			mostPoints = max(mostPoints, len(steps))
		}
		if mostPoints >= leastPoints {
			list = append(list, Chart{chart.title, draw(chart.title, lastStep, curves)})
		}
	}
	return list
}

// pointSeries returns a function that lists one field of a history's points, with their steps.
func pointSeries(field func(history.Point) float64) func(*history.Run) (steps, values []float64) {
	return func(h *history.Run) (steps, values []float64) {
		for _, point := range h.Points {
			steps = append(steps, float64(point.Step))
			values = append(values, field(point))
		}
		return steps, values
	}
}

// lossSeries returns the moving average of a run's loss.
func lossSeries(h *history.Run) (steps, losses []float64) {
	steps, losses = pointSeries(func(p history.Point) float64 { return p.Loss })(h)
	return steps, smooth(losses)
}

// recallSeries returns the Recall@1 of a run's evaluations, in percent.
func recallSeries(h *history.Run) (steps, percentages []float64) {
	for _, s := range h.Scores {
		steps = append(steps, float64(s.Step))
		percentages = append(percentages, 100*s.RecallAt1)
	}
	return steps, percentages
}

// Images says which images the run evaluates: test, validation or training images.
func (r *Run) Images() string { return cmp.Or(r.History.Images, "evaluated") }

// images joins the distinct Run.Images of all runs that have scores, as in "validation or test".
func (p *Page) images() string {
	var kinds []string
	for _, r := range p.Runs {
		if len(r.History.Scores) > 0 && !slices.Contains(kinds, r.Images()) {
			kinds = append(kinds, r.Images())
		}
	}
	return strings.Join(kinds, " or ")
}

// smooth returns the moving average of y over the last 10 points.
func smooth(y []float64) []float64 {
	const window = 10
	out, sum := make([]float64, len(y)), 0.0
	for i, v := range y {
		sum += v
		if i >= window {
			sum -= y[i-window]
		}
		out[i] = sum / float64(min(i+1, window))
	}
	return out
}

// Event is something that happened after a step.
type Event struct {
	Step int64
	Text string
}

// Events are the evaluations and the changes of workers, the last one first.
func (r *Run) Events() (list []Event) {
	for _, s := range r.History.Scores {
		list = append(list, Event{s.Step, fmt.Sprintf("evaluation: Recall@1 %.1f %%, MAP@R %.1f %% on the %s images", 100*s.RecallAt1, 100*s.MAPAtR, r.Images())})
	}
	for _, c := range r.History.Changes {
		list = append(list, Event{c.Step, fmt.Sprintf("generation %d with %d worker(s): %s", c.Generation, c.Workers, c.Reason)})
	}
	slices.SortStableFunc(list, func(a, b Event) int { return cmp.Compare(b.Step, a.Step) })
	return list
}

// Section is a run with its index in Page.Runs (Place), which decides its colour.
type Section struct {
	Place int
	*Run
}

// Sections are the runs, the newest first.
func (p *Page) Sections() (list []Section) {
	for i, r := range p.Runs {
		list = append(list, Section{i, r})
	}
	slices.Reverse(list)
	return list
}

// Step is the last step that the run's history or its status shows.
func (r *Run) Step() int64 {
	step := r.History.LastStep()
	if r.Status != nil {
		step = max(step, int64(r.Status.Step))
	}
	return step
}

// BeginsWorst reports whether a row is the first of the queries that were chosen because the model does worst on them.
func (s Sample) BeginsWorst(row int) bool {
	return s.Rows[row].Worst && (row == 0 || !s.Rows[row-1].Worst)
}

// SheetStyle returns the style that makes a sample's sheet the background of the tiles below an element. It sets two CSS
// variables: the URL, and the sheet's width as a percentage of a tile's.
func (s Sample) SheetStyle() template.CSS {
	url := s.URL
	if url == "" {
		url = "data:image/jpeg;base64," + base64.StdEncoding.EncodeToString(s.Sheet)
	}
	return template.CSS(fmt.Sprintf("--sheet:url(%s);--size:%d%%", url, 100*s.Width/max(s.Side, 1)))
}

// Place returns the style that positions the sheet for a tile; column 0 is the query.
func (s Sample) Place(row, column int) template.CSS {
	// A percentage in background-position is relative to the sheet's side minus the tile's, so the last tile is at 100 %.
	percent := func(tile, pixels int) float64 { return 100 * float64(tile*s.Side) / float64(max(pixels-s.Side, 1)) }
	return template.CSS(fmt.Sprintf("background-position:%.3f%% %.3f%%", percent(column, s.Width), percent(row, s.Height)))
}

// share is the part of a phase in the time of a step.
type share struct {
	Name    string
	Seconds float64
	Percent float64
}

// shares returns the phases of a step, sorted by name so that each keeps its colour. The templates call it.
func shares(seconds map[string]float64) (list []share) {
	total := 0.0
	for _, s := range seconds {
		total += s
	}
	for _, name := range slices.Sorted(maps.Keys(seconds)) {
		list = append(list, share{name, seconds[name], 100 * seconds[name] / max(total, 1e-9)})
	}
	return list
}
