package dryrun

import (
	"cmp"
	"fmt"
	"time"

	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/recipe"
)

// Search is the cost of the exact searches of evaluations, beside embedding the test images.
type Search struct {
	Queries     int     `json:"queries"`
	Sampled     int     `json:"queries_before_the_last"` // queries of every evaluation but the last
	Gallery     int     `json:"gallery"`
	CoreSeconds float64 `json:"estimated_core_seconds"` // CPU time of the searches of all stages

	forGPUs bool // GPUs would rank, which saves most of CoreSeconds
}

// pairSeconds is the processor time for a query and a gallery row, as measured on a core with AVX2.
func pairSeconds(dim int) float64 {
	const nanosecondsPerPair, nanosecondsPerDimension = 1, 0.025
	return (nanosecondsPerPair + nanosecondsPerDimension*float64(dim)) * 1e-9
}

// searchSeconds is the processor time to rank the given number of query-gallery pairs. A single worker whose queries are the gallery
// computes each similarity only once for both of its images.
func (d *Plan) searchSeconds(pairs int64, dim int) float64 {
	seconds := float64(pairs) * pairSeconds(dim)
	isOnlyWorker := d.Batch.Own == d.Batch.Shards // It owns all shards.
	// Data.queries is 0 if every test image is both a query and in the gallery. A sample of the queries is not the gallery.
	queriesAreGallery := d.Data.queries == 0 && d.Search.Sampled == d.Search.Queries
	if isOnlyWorker && queriesAreGallery {
		return seconds / 2
	}
	return seconds
}

// search counts the queries and the gallery of an evaluation. Without separate queries, each test image is searched among all.
func (d *Plan) search(r *recipe.Recipe) Search {
	s := Search{Queries: d.Data.Test.Images, Gallery: d.Data.Test.Images}
	if d.Data.queries > 0 {
		s.Queries = d.Data.queries
		// Only a head search counts its gallery separately. Otherwise the gallery is the rest of the test images.
		s.Gallery = cmp.Or(d.Data.gallery, d.Data.Test.Images-d.Data.queries)
	}
	s.Sampled = r.Eval.SampledQueries(s.Queries)
	return s
}

func (s Search) String() string {
	text := fmt.Sprintf("%d queries in a gallery of %d", s.Queries, s.Gallery)
	if s.Sampled < s.Queries {
		text += fmt.Sprintf(" at the end, and a sample of %d before (eval.queries)", s.Sampled)
	}
	if s.CoreSeconds < 1 {
		return text
	}
	text += fmt.Sprintf("; all searches take about %v of one core", time.Duration(s.CoreSeconds)*time.Second)
	if s.forGPUs {
		text += ", unless GPUs rank them"
	}
	return text
}

// costlyLoss names the keys that make a loss with many candidates cheaper.
func (d *Plan) costlyLoss(r *recipe.Recipe, form metrix.Form, dim int) (advice []string) {
	const manyClasses, manyCandidates, fewAnchors = 100_000, 4000, 16
	// The candidates are what each anchor is compared with: the rows of the batch, or the proxies that a step uses.
	candidates := int64(d.Batch.Rows)
	if form.Candidates == metrix.Proxy {
		candidates = d.sampledProxyParams / int64(dim)
	}
	shards := r.LossShards()
	hasSmallShards := d.Batch.Rows < fewAnchors*shards
	// Each worker needs one shard of the loss, and fused mixup needs one for each shard of the batch.
	if candidates >= manyCandidates && hasSmallShards && shards > r.Workers && !d.mixupPlacement(r).Fused {
		advice = append(advice, fmt.Sprintf("each of the %d shards of the loss sums gradients for %d candidates, which takes longer than the loss itself; "+
			"set loss.shards to %d", shards, candidates, r.Workers))
	}
	if d.Data.Train.Classes >= manyClasses && form.UsesProxies() && r.Loss.SampleRate == 0 {
		advice = append(advice, fmt.Sprintf("every step computes with the proxies of all %d classes; loss.sample_rate: 0.1 takes a tenth of them (Partial FC)", d.Data.Train.Classes))
	}
	return advice
}
