package app

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/progress"
	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/retrieval"
)

// scores are what embeddings are worth.
type scores struct {
	Metrics       retrieval.Metrics  `json:"metrics"`
	StandardError float64            `json:"recall_at_1_standard_error"`
	Known         *retrieval.Metrics `json:"known_classes,omitempty"`
	New           *retrieval.Metrics `json:"new_classes,omitempty"`
	NMI           *float64           `json:"nmi,omitempty"`
	SearchSeconds float64            `json:"search_seconds"`

	Reranked *scores `json:"reranked,omitempty"` // the scores above after k-reciprocal re-ranking

	// Threshold is that of the model, with its rates in searches here.
	Threshold *retrieval.OperatingPoint `json:"threshold,omitempty"`
	TARAtFAR  []tarAtFAR                `json:"tar_at_far,omitempty"`
}

// tarAtFAR has the operating points for a false accept rate, see retrieval.Verification.
type tarAtFAR struct {
	FAR      float64                  `json:"far"`
	Pairs    retrieval.OperatingPoint `json:"pairs"`
	Searches retrieval.OperatingPoint `json:"searches"`
}

// scored are rows to be scored.
type scored struct {
	queries, gallery, all retrieval.Rows
	known                 int      // of the queries, the first, are of the classes of the set's training split
	threshold             *float64 // of the model
	seed                  uint64   // draws the first centroids of NMI, which clusters all rows
}

// rank measures the retrieval metrics.
func (o *evalOptions) rank(ctx context.Context, rows scored, rerank bool) (s scores, err error) {
	start, opt := time.Now(), retrieval.Options{Threads: o.threads, MAP: o.mAP, Rerank: rerank}
	if rerank {
		opt.Progress = progress.Begin(ctx, "searches for re-ranking", 3*rows.queries.Len())
	} else {
		opt.Progress = progress.Begin(ctx, "queries ranked", rows.queries.Len())
	}
	results, err := retrieval.Evaluate(ctx, rows.queries, rows.gallery, 0, rows.queries.Len(), opt)
	if err != nil {
		return s, err
	}
	e := rundir.NewEvaluation(0, results, rows.queries, rows.known, o.recall)
	if e.Metrics.Queries == 0 {
		return s, cli.Usage(errors.New("there is nothing to score: no query has another image of its class to find; label at least two images of each class"))
	}
	return scores{Metrics: e.Metrics, StandardError: e.Metrics.StandardError(), Known: e.Known, New: e.New, SearchSeconds: time.Since(start).Seconds()}, nil
}

// measure fills the scores.
func (o *evalOptions) measure(ctx context.Context, rows scored) (s scores, err error) {
	if s, err = o.rank(ctx, rows, false); err != nil {
		return s, err
	}
	if o.rerank {
		s.Reranked = new(scores)
		if *s.Reranked, err = o.rank(ctx, rows, true); err != nil {
			return s, err
		}
	}
	opt := retrieval.Options{Threads: o.threads}
	if o.nmi {
		s.NMI = new(float64)
		most := retrieval.NMIPasses * rows.all.Len()
		opt.Progress = progress.Begin(ctx, "assignments of k-means at most", most)
		if *s.NMI, err = retrieval.NMI(ctx, rows.all, rows.seed, opt); err != nil {
			return s, err
		}
		opt.Progress(most)
	}
	fars := o.far
	if len(fars) == 0 && rows.threshold == nil {
		return s, nil
	} else if len(fars) == 0 {
		fars = []float64{0.001, 0.01, 0.1}
	}
	opt.Progress = progress.Begin(ctx, "queries verified", rows.queries.Len())
	v, err := retrieval.Verify(ctx, rows.queries, rows.gallery, opt)
	if err != nil {
		return s, err
	}
	if rows.threshold != nil {
		s.Threshold = new(v.Searches(*rows.threshold))
	}
	for _, far := range fars {
		s.TARAtFAR = append(s.TARAtFAR, tarAtFAR{far, v.PairsAt(far), v.SearchesAt(far)})
	}
	return s, nil
}

func (s scores) rows(title string) [][]string {
	return report.Rows(title, &rundir.Evaluation{Metrics: s.Metrics, Known: s.Known, New: s.New})
}

func (s scores) print(out io.Writer) error {
	table := append([][]string{report.Header(s.Metrics)}, s.rows("")...)
	if s.Reranked != nil {
		table = append(table, s.Reranked.rows("re-ranked")...)
	}
	if err := report.Print(out, report.Telling(table)); err != nil {
		return err
	}
	if s.NMI != nil {
		fmt.Fprintf(out, "NMI %.2f%%\n", 100**s.NMI)
	}
	if s.Metrics.Skipped > 0 {
		fmt.Fprintf(out, "%d embeddings were not used as queries, because no other one has their class\n", s.Metrics.Skipped)
	}
	if t := s.Threshold; t != nil {
		fmt.Fprintf(out, "the model's threshold for \"unknown\" is %.3f; in these searches it has %s\n", t.Threshold, rates(*t))
	}
	if len(s.TARAtFAR) > 0 {
		table = [][]string{{"FAR", "TAR of pairs", "threshold", "TAR of searches", "threshold"}}
		for _, p := range s.TARAtFAR {
			table = append(table, []string{
				fmt.Sprintf("%g", p.FAR), report.Percent(p.Pairs.TAR), fmt.Sprintf("%.3f", p.Pairs.Threshold), report.Percent(p.Searches.TAR), fmt.Sprintf("%.3f", p.Searches.Threshold),
			})
		}
		if err := report.Print(out, table); err != nil {
			return err
		}
	}
	fmt.Fprintf(out, "the search took %.1f s\n", s.SearchSeconds)
	return nil
}

func rates(p retrieval.OperatingPoint) string {
	return fmt.Sprintf("a TAR of %s %% at a FAR of %s %%", report.Percent(p.TAR), report.Percent(p.FAR))
}
