package watch

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/subtle"
	"net/http"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/message/usertext"
)

// Board serves the dashboard: the live page of the runs of some groups of coordinators. It remembers a bounded part of what those
// runs have published. A run publishes its whole history (its curves and scores so far) each time, so a late Follow misses none
// of it. A Board is safe for concurrent use. mu guards the fields from runs to continuation.
type Board struct {
	mu     sync.Mutex
	runs   []*entry      // what the board knows of each run, in the order in which it first saw them
	groups []*api.Client // the groups that the board follows now

	runsSeen int   // number of runs that the board has ever seen, which gives each entry its number
	clock    int64 // counts messages and newly seen runs, and so tells whether an entry is newer than a status

	warnings     []string      // the sentences given to Warn
	continuation *Continuation // how to continue the command that serves the board; nil on a coordinator
	ending       ending        // tells the open dashboards that their command has ended (finish.go)
}

// Follow shows the runs of a group until the returned function is called. The board then keeps what it knows of them.
func (b *Board) Follow(group *api.Client) (stop func() error, err error) {
	// news is the kind of a message, and data its content. receive stores it in the entry of its run.
	unsubscribe, err := group.Follow(func(news string, data []byte) { b.receive(group, news, data) })
	if err != nil {
		return nil, err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.groups = append(b.groups, group)
	return func() error {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.groups = slices.DeleteFunc(b.groups, func(g *api.Client) bool { return g == group })
		return unsubscribe()
	}, nil
}

// Warn adds a warning to the page. The warnings of workers come with their status instead.
func (b *Board) Warn(sentence string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !slices.Contains(b.warnings, sentence) {
		b.warnings = append(b.warnings, sentence)
	}
}

// ServeHTTP serves the page, and the images of sample neighbours at /neighbours/RUN/STEP, where RUN is a number.
func (b *Board) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", b.servePage)
	mux.HandleFunc("GET /neighbours/{run}/{step}", b.serveSheet)
	mux.ServeHTTP(w, r)
}

// Private returns a handler that serves the page only below a secret path, and that path. This keeps out other users of the
// machine, who can reach its ports.
func (b *Board) Private() (_ http.Handler, path string) {
	secret := "/" + rand.Text()
	prefix := secret + "/"
	below := http.StripPrefix(secret, b)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		given := r.URL.Path[:min(len(r.URL.Path), len(prefix))]
		if subtle.ConstantTimeCompare([]byte(given), []byte(prefix)) != 1 {
			http.Error(w, "Open the whole address that metrix train has printed.", http.StatusForbidden)
			return
		}
		below.ServeHTTP(w, r)
	}), prefix
}

// servePage serves the dashboard, with what the coordinators know at this moment.
func (b *Board) servePage(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("Cache-Control", "no-store")
	// hold delays the answer if the browser's tab is hidden. Such a tab asks again at once, since browsers slow down its timers.
	hold(r)
	// Once the command has ended, an open dashboard gets one last page: the run's report, or else the dashboard marked as ended.
	// visit also notes that a viewer is there, and serveLast that it has got its last page.
	ended, report := b.ending.visit(r)
	if report != nil {
		b.ending.serveLast(w, r, report)
		return
	}
	// The clock is read before the coordinators are asked, so that a run which appears meanwhile is not forgotten as removed.
	b.mu.Lock()
	askedAt := b.clock
	b.mu.Unlock()
	statuses := b.askCoordinators(r.Context())
	// Runs that their coordinators no longer have leave the board.
	b.forgetRemoved(statuses, askedAt)
	dashboard := b.buildPage(statuses)
	if ended {
		dashboard.Ended = true
		dashboard.Note = "The command has ended. Its output says how, and where the results are."
	}
	var html bytes.Buffer
	switch err := dashboard.Write(&html); {
	case err != nil:
		http.Error(w, err.Error(), http.StatusInternalServerError)
	case ended:
		b.ending.serveLast(w, r, html.Bytes())
	default:
		_, _ = w.Write(html.Bytes()) // The browser may have gone.
	}
}

// serveSheet serves a sheet: the image of some queries and their neighbours that a run has published after an evaluation.
func (b *Board) serveSheet(w http.ResponseWriter, r *http.Request) {
	sheet, found := b.findSheet(r.PathValue("run"), r.PathValue("step"))
	if !found {
		http.NotFound(w, r)
		return
	}
	// The lock is free by now, so a browser that stops reading blocks no other.
	w.Header().Set("Content-Type", "image/jpeg")
	_, _ = w.Write(sheet) // the browser may have gone
}

// findSheet returns the JPEG of neighbours at a step of a run, given their numbers as text.
func (b *Board) findSheet(run, step string) (jpeg []byte, found bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	at := slices.IndexFunc(b.runs, func(e *entry) bool { return strconv.Itoa(e.number) == run })
	if at < 0 {
		return nil, false
	}
	for _, s := range b.runs[at].samples {
		if strconv.FormatInt(s.Step, 10) == step {
			return s.Sheet, true
		}
	}
	return nil, false
}

// askPatience is how long the page waits for a coordinator. If none answers, the page is shown without the workers.
const askPatience = time.Second

// askCoordinators returns what the coordinators of each group know now. A group that does not answer in time is left out.
func (b *Board) askCoordinators(ctx context.Context) map[*api.Client]api.Status {
	b.mu.Lock()
	groups := slices.Clone(b.groups)
	b.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, askPatience)
	defer cancel()
	statuses := map[*api.Client]api.Status{}
	for _, g := range groups {
		if s, err := g.Status(ctx); err == nil {
			statuses[g] = s
		}
	}
	return statuses
}

// buildPage builds the dashboard from the board's runs and from statuses, the status of each group that has answered.
func (b *Board) buildPage(statuses map[*api.Client]api.Status) *Page {
	b.mu.Lock()
	defer b.mu.Unlock()
	statusOf := map[*entry]*api.RunStatus{}
	// b.findOrCreate returns the entry of a run, and creates it if the run has published nothing. So the oldest run is looked up first.
	for group, s := range statuses {
		byAge := func(x, y api.RunStatus) int { return x.Created.Compare(y.Created) }
		for _, run := range slices.SortedStableFunc(slices.Values(s.Runs), byAge) {
			statusOf[b.findOrCreate(group, string(run.Run))] = &run
		}
	}
	p := &Page{Title: "Runs", Note: "No run has begun yet.", Warnings: slices.Clone(b.warnings), Continuation: b.continuation}
	// The nodes are the coordinators of a group. Those that do not answer, or report a fault, give a warning.
	for _, group := range b.groups {
		for _, text := range api.NodeWarnings(statuses[group].Nodes) {
			p.Warnings = append(p.Warnings, usertext.Sentence(text))
		}
	}
	runsWithID := map[string]int{}
	for _, e := range b.runs {
		runsWithID[e.id]++
	}
	for _, e := range b.runs {
		// A run has ended when the board no longer follows its group, and is finished when its last plan says so.
		// Losses are the workers that the run has lost, not values of the loss. Status is nil if no coordinator has reported the run.
		run := &Run{Name: e.id, History: e.history, Status: statusOf[e], Losses: e.lostWorkers, Ended: !slices.Contains(b.groups, e.group)}
		run.Finished = e.finished
		p.addWarnings(run.Status) // These are the warnings of the run's workers.
		// Runs of different groups may share an id, and are then named after their folders.
		if runsWithID[e.id] > 1 && e.history.Folder != "" {
			run.Name = filepath.Base(e.history.Folder)
		}
		// Each sample of neighbours gets the URL at which serveSheet serves its image.
		for _, s := range e.samples {
			run.Neighbours = append(run.Neighbours, Sample{s.Neighbours, "neighbours/" + strconv.Itoa(e.number) + "/" + strconv.FormatInt(s.Step, 10)})
		}
		p.Runs = append(p.Runs, run)
		p.Title, p.Note = run.Name, "" // The page is named after the newest run.
	}
	// Older runs that are not active move to a table.
	p.shorten()
	return p
}
