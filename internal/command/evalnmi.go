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
func (o *evalOptions) lazyNMI(ctx context.Context, rows scored) func() (float64, error) {
	return sync.OnceValues(func() (float64, error) {
		count, end := clusteringProgress(ctx, rows.all.Len(), countClasses(rows.all))
		defer end()
		return retrieval.NMI(ctx, rows.all, rows.seed, retrieval.Options{Threads: o.threads, Progress: count})
	})
}

// clusteringProgress shows each pass of retrieval.NMI as a phase of its own. Drawing the centroids is slower than an iteration, and the
// number of iterations is not known, so only the time of one pass can be estimated.
//
// count takes the number of further rows that are done, and each pass counts up to rows. The first pass is shown as a number of
// centroids, so its counts are scaled. end completes a phase that was cut short.
func clusteringProgress(ctx context.Context, rows, centroids int) (count func(n int), end func()) {
	var mu sync.Mutex
	pass, done, total := 0, 0, centroids
	add := progress.Begin(ctx, "centroids drawn for NMI", total)
	count = func(n int) {
		mu.Lock()
		defer mu.Unlock()
		add(total*(done+n)/rows - total*done/rows)
		done += n
		if done < rows {
			return
		}
		pass, done, total = pass+1, 0, rows
		add = progress.Begin(ctx, fmt.Sprintf("rows in k-means iteration %d (at most %d)", pass, retrieval.NMIPasses-1), total)
	}
	return count, func() {
		if done > 0 { // The clustering was interrupted within a pass.
			add(total)
		}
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
// as text to people.
func (s *scores) finishForJSON(people io.Writer) error {
	if s.computeNMI == nil {
		return nil
	}
	var recalls []string
	for _, r := range s.Metrics.Recall {
		recalls = append(recalls, fmt.Sprintf("R@%d %s", r.K, report.Percent(r.Value)))
	}
	fmt.Fprintf(people, "Recall in %%: %s. Clustering for NMI follows.\n", strings.Join(recalls, ", "))
	return s.finishNMI()
}
