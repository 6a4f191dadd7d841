// Package ranking gives the results of retrieval.Evaluate, bit for bit, with most of the work on GPUs.
//
// A GPU adds products in another order than the host, so its similarities differ, by at most a margin. The host scores the matches of a
// query, and puts a window of that margin around each. The GPU counts the other rows above each window, which rank before the match
// however they are rounded. The host scores the rows in a window itself:
//
//	rows in a window      how the host finds them
//	up to two             the GPU names them with its counts
//	up to mostNear        in the GPU's similarities of that query, which it asks for afterwards
//	more                  it ranks that query itself; a collapsed model has only such queries
//
// The margin holds for products and sums in float32, and only a test on the GPU itself can confirm that it uses those. So in each search
// the host checks the similarities and the results of a fixed sample of queries on each GPU. If one is off, or a GPU fails, the host
// ranks all queries.
package ranking

import (
	"context"
	"errors"
	"log/slog"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/gpurank"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/retrieval"
)

// Ranker ranks the evaluations of a run, one at a time.
type Ranker struct {
	Devices []gpurank.Device // Without devices, the host ranks all queries.
	Wanted  gpurank.Place    // Wanted is where the user wants the ranking; the zero value means wherever it is fastest.
	Threads int
	Log     *slog.Logger

	failed     bool   // a device has failed; the next sample might miss its fault, so no device is used again
	lastLogged string // last message that was logged about where queries are ranked
}

// DevicesOf returns the accelerators of a replica that can rank.
func DevicesOf(r engine.Replica) (devices []gpurank.Device) {
	for _, a := range engine.Accelerators(r) {
		if d, ok := a.(gpurank.Device); ok {
			devices = append(devices, d)
		}
	}
	return devices
}

// Evaluate is like retrieval.Evaluate for the queries [lo, hi), and reports its progress as a phase. With withMAP, it also
// measures the average precision over the whole ranking.
func (r *Ranker) Evaluate(ctx context.Context, queries, gallery retrieval.Rows, lo, hi int, withMAP bool) ([]retrieval.Result, error) {
	// beginPhase starts the count of ranked queries at 0, which is needed again if the host takes over from the devices.
	beginPhase := func() retrieval.Options {
		return retrieval.Options{Threads: r.Threads, MAP: withMAP, Progress: progress.BeginShare(ctx, "queries ranked", hi-lo)}
	}
	if s := r.searchFor(queries, gallery, lo, hi); s != nil {
		s.opt = beginPhase()
		results, err := s.run(ctx, r.Devices)
		switch {
		case err == nil:
			r.logIfNew("the GPU ranks")
			return results, nil
		case ctx.Err() != nil:
			return nil, context.Cause(ctx)
		case errors.Is(err, gpurank.ErrNoRoom), errors.Is(err, errCrowded): // These are no faults, so the next evaluation tries again.
			r.logOnHost(err.Error())
		default:
			r.failed = true
			r.Log.Warn("the host ranks all queries of this and later evaluations, which is slower and gives the right scores, since "+err.Error(), event.GPUProblem.Attr(""))
		}
	}
	return retrieval.Evaluate(ctx, queries, gallery, lo, hi, beginPhase())
}

// searchFor returns the search for the devices, or nil if the host must rank. That includes all input that retrieval.Evaluate refuses.
func (r *Ranker) searchFor(queries, gallery retrieval.Rows, lo, hi int) *search {
	if len(r.Devices) == 0 || r.failed || lo < 0 || lo >= hi || hi > queries.Len() {
		return nil
	}
	if queries.Dim != gallery.Dim || !isComplete(queries) || !isComplete(gallery) {
		return nil
	}
	s := newSearch(queries, gallery, lo, hi)
	described := gpurank.Search{Shape: s.shape, Queries: queries.Len(), Episodes: queries.Episodes != nil && gallery.Episodes != nil, OnGPU: r.Devices[0].IsGPU()}
	if why := described.WhyOnHost(r.Wanted); why != "" {
		r.logOnHost(why)
		return nil
	}
	var bounded bool
	s.margin, bounded = marginOf(queries, gallery, r.Threads)
	if !bounded {
		r.logOnHost("the embeddings are far from unit length")
		return nil
	}
	return s
}

// isComplete reports whether all rows are whole, and have a label and an ID, and a group if any has one.
func isComplete(r retrieval.Rows) bool {
	n := r.Len()
	return n > 0 && len(r.X) == n*r.Dim && len(r.Labels) == n && len(r.IDs) == n && (r.Groups == nil || len(r.Groups) == n)
}

func (r *Ranker) logOnHost(why string) { r.logIfNew("the host ranks, since " + why) }

// logIfNew logs where queries are ranked, unless the message repeats the last one.
func (r *Ranker) logIfNew(message string) {
	if message != r.lastLogged {
		r.Log.Info(message)
	}
	r.lastLogged = message
}
