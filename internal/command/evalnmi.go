package command

import (
	"context"
	"fmt"
	"io"
	"strings"
	"sync"

	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/retrieval"
)

// NMI takes far longer than the other scores. So it is computed only when its line is printed, after the other scores.

// lazyNMI returns a function that clusters the rows on its first call.
func (o *evalOptions) lazyNMI(ctx context.Context, rows searchInput) func() (float64, error) {
	return sync.OnceValues(func() (float64, error) {
		passes := newClusteringProgress(ctx, rows.all.Len(), countClasses(rows.all))
		defer passes.end()
		return retrieval.NMI(ctx, rows.all, rows.seed, retrieval.Options{Threads: o.threads, Progress: passes.count})
	})
}

// clusteringProgress shows each pass of retrieval.NMI over the rows as a phase of its own. Drawing the centroids is slower than an
// iteration, and the number of iterations is not known, so only the time of one pass can be estimated.
type clusteringProgress struct {
	ctx  context.Context
	rows int

	mu         sync.Mutex
	iteration  int         // 0 while the centroids are drawn
	doneRows   int         // rows that the current pass has done
	phaseTotal int         // the total that the phase shows: the number of centroids in the first pass, and then that of the rows
	add        func(n int) // counts items of the phase
}

func newClusteringProgress(ctx context.Context, rows, centroids int) *clusteringProgress {
	return &clusteringProgress{ctx: ctx, rows: rows, phaseTotal: centroids, add: progress.Begin(ctx, "centroids drawn for NMI", centroids)}
}

// count records that n more rows are done, and begins the next phase once a pass has done all.
func (p *clusteringProgress) count(n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	shownBefore := p.phaseTotal * p.doneRows / p.rows
	p.doneRows += n
	p.add(p.phaseTotal*p.doneRows/p.rows - shownBefore)
	if p.doneRows < p.rows {
		return
	}
	p.iteration++
	p.doneRows = 0
	p.phaseTotal = p.rows
	p.add = progress.Begin(p.ctx, fmt.Sprintf("rows in k-means iteration %d (at most %d)", p.iteration, retrieval.NMIPasses-1), p.rows)
}

// end completes a phase that was cut short by an interruption.
func (p *clusteringProgress) end() {
	if p.doneRows > 0 {
		p.add(p.phaseTotal)
	}
}

// finishNMI computes the NMI, if that is asked for and has not been done.
func (s *scores) finishNMI() error {
	if s.computeNMI == nil {
		return nil
	}
	nmi, err := s.computeNMI()
	if err == nil {
		s.NMI = &nmi
	}
	return err
}

// finishForJSON is finishNMI for JSON output, which cannot be printed in parts. Before the slow clustering, it writes the recall
// as text to stderr.
func (s *scores) finishForJSON(stderr io.Writer) error {
	if s.computeNMI == nil {
		return nil
	}
	var recalls []string
	for _, r := range s.Metrics.Recall {
		recalls = append(recalls, fmt.Sprintf("R@%d %s", r.K, report.Percent(r.Value)))
	}
	fmt.Fprintf(stderr, "Recall in %%: %s. Clustering for NMI follows.\n", strings.Join(recalls, ", "))
	return s.finishNMI()
}
